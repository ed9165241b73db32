//! Golden hashes of all writer versions, for every physical type, encoding and codec.
//!
//! A changed hash means that members of different builds write different bytes. Keep the bytes, or
//! add a writer version.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_parquet::recipe::WRITER_VERSION_MAX;
use alluvium_parquet::{Codec, Recipe};
use alluvium_parquet::{
    ParquetTableWriter, TableWriter as _, row_groups, verify, verify_with_stats,
};
use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use bytes::Bytes;
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader};
use parquet::file::reader::{FileReader, SerializedFileReader};
use xxhash_rust::xxh3::xxh3_128;

use crate::encodings::{CODECS, ROWS, batch, column_types, columns, write};

/// For each writer version: one file per codec, a file of one row, and a dictionary overflow.
const HASHES: [[&str; 6]; WRITER_VERSION_MAX as usize] = [
    [
        "b37c15d4260aa66f19c7771964aced9a",
        "7bed05f29032b2f22ea04d2bb8a90552",
        "124e7a90ac75cc3637c72c7874a5280e",
        "1789e9160b12618e0a863aea4d866be5",
        "119cfe5ab5aa2d159baabdc5824a0990",
        "65ea83798e5bd6b7e1aaf62dd7d27660",
    ],
    [
        "255313bd04ffaf4c0670f517cddba3af",
        "78095d7ffb1018ac052a72a6fcf0ccc3",
        "0fd7860f316b8db00ccde529b92c7e08",
        "f6d80366249104219aa6d10fd029a677",
        "d26c85818b44f242fe1fa6a09ba7d44b",
        "3df31712e3a607dd6075a02706ed41c6",
    ],
    [
        "1516f055dbe2828cf11ef98e99018931",
        "060c8c721ff43a7d5cd424ccf100e99b",
        "cf2030244866e0bfc9179f798a27de88",
        "a4bd643f6464908e83fe21b6bcdfd651",
        "2dc31b968a797e36d8e9e412c7122938",
        "b5adbe66f3f7e0b80d713ada29f887df",
    ],
    [
        "14c346b139eb38102f6b0f7da09245bc",
        "63e4b5bd98ddca5f563b8ca871239361",
        "e3ffd0f2a6f4554d57daeb2ddf3320d7",
        "ff9d8501f8be35bbed3492a903cbbd2d",
        "e5dfac2e8e760dc6631562926c3016cd",
        "18fb7f8d580c6e7742c38cd8f8e381e0",
    ],
    [
        "8937b91c1371c3fd42558cb66768c236",
        "44400622815d38d69326b8f711dac3ac",
        "4b51d19152f9f77288b945ab34c690b7",
        "dfb4d1de47470ba80a66e210c239c79b",
        "187f961218aed2ae341a6a1a9472a2c3",
        "ade8b4e5dcf3653964e0e700fb4b26cf",
    ],
];
/// A file of writer version 3 with copied row groups.
const COPIED_HASH: &str = "a5543336ea3e18dd1b08dada00271946";

/// The encodings of a column chunk's data pages that all writer versions can choose. The
/// Parquet library does not use dictionaries for fixed-length values in version 1 pages.
const ENCODINGS: [&str; 17] = [
    "BOOLEAN PLAIN",
    "BYTE_ARRAY DELTA_LENGTH_BYTE_ARRAY",
    "BYTE_ARRAY PLAIN",
    "BYTE_ARRAY PLAIN+RLE_DICTIONARY",
    "BYTE_ARRAY RLE_DICTIONARY",
    "DOUBLE PLAIN",
    "DOUBLE RLE_DICTIONARY",
    "FIXED_LEN_BYTE_ARRAY PLAIN",
    "FLOAT PLAIN",
    "FLOAT RLE_DICTIONARY",
    "INT32 DELTA_BINARY_PACKED",
    "INT32 PLAIN",
    "INT32 RLE_DICTIONARY",
    "INT64 DELTA_BINARY_PACKED",
    "INT64 PLAIN",
    "INT64 PLAIN+RLE_DICTIONARY",
    "INT64 RLE_DICTIONARY",
];

/// Rows of a row group whose distinct 8-byte values exceed the dictionary limit.
const OVERFLOW_GROUP_ROWS: u32 = 140_000;

/// Returns two row groups: the first selects a dictionary, and the second overflows it.
fn dictionary_overflow() -> RecordBatch {
    let group = i64::from(OVERFLOW_GROUP_ROWS);
    let values = (0..2 * group).map(|row| if row < group { row % 3 } else { row });
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(values));
    let texts = cast(&numbers, &DataType::Utf8).expect("cast");
    batch(vec![("number".to_owned(), numbers), ("text".to_owned(), texts)])
}

fn files(writer_version: u16) -> Vec<Bytes> {
    let all = batch(column_types().iter().flat_map(|kind| columns(kind, ROWS)).collect());
    let recipe = |codec, row_group_rows| Recipe { writer_version, codec, row_group_rows };
    let mut files = Vec::from(CODECS.map(|codec| write(&all, &recipe(codec, 8_192))));
    let zstd = Codec::Zstd { level: 1 };
    files.push(write(&all.slice(0, 1), &recipe(zstd, 8_192)));
    files.push(write(&dictionary_overflow(), &recipe(zstd, OVERFLOW_GROUP_ROWS)));
    files
}

/// Returns the physical type and the data page encodings of each column chunk.
fn encodings(file: &Bytes) -> Vec<String> {
    let reader = SerializedFileReader::new(file.clone()).expect("open");
    let chunks = reader.metadata().row_groups().iter().flat_map(|group| group.columns());
    chunks
        .map(|chunk| {
            let used = chunk.page_encoding_stats_mask().expect("encoding statistics");
            let used: Vec<String> = used.encodings().map(|used| used.to_string()).collect();
            format!("{} {}", chunk.column_type(), used.join("+"))
        })
        .collect()
}

fn check(writer_version: u16, own_encodings: &[&str]) {
    let files = files(writer_version);
    let used: BTreeSet<String> = files.iter().flat_map(encodings).collect();
    assert_eq!(used, ENCODINGS.iter().chain(own_encodings).map(ToString::to_string).collect());
    let hashes: Vec<String> = files.iter().map(|file| format!("{:032x}", xxh3_128(file))).collect();
    assert_eq!(hashes, HASHES[usize::from(writer_version - 1)]);
}

#[test]
fn golden_hashes_cover_every_encoding_of_writer_version_1() {
    check(1, &["DOUBLE BYTE_STREAM_SPLIT", "FLOAT BYTE_STREAM_SPLIT"]);
}

#[test]
fn golden_hashes_cover_every_encoding_of_writer_version_2() {
    check(2, &[]);
}

#[test]
fn golden_hashes_cover_every_encoding_of_writer_version_3() {
    check(3, &[]);
}

#[test]
fn golden_hashes_cover_every_encoding_of_writer_version_4() {
    check(4, &[]);
}

#[test]
fn golden_hashes_cover_every_encoding_of_writer_version_5() {
    check(5, &[]);
}

#[test]
fn writer_version_4_chooses_an_encoding_by_the_first_2_mib() {
    // Random numbers favor the plain encoding, and the ascending ones after them the delta encoding.
    let random = |row: i64| xxhash_rust::xxh3::xxh3_64(&row.to_le_bytes()).cast_signed();
    let values = (0..600_000).map(|row| if row < 262_144 { random(row) } else { row });
    let rows = batch(vec![(
        "number".to_owned(),
        Arc::new(Int64Array::from_iter_values(values)) as ArrayRef,
    )]);
    let chosen = |writer_version| {
        let recipe = Recipe { writer_version, codec: Codec::Uncompressed, row_group_rows: 600_000 };
        encodings(&write(&rows, &recipe))
    };
    assert_eq!([3, 4].map(chosen), [["INT64 DELTA_BINARY_PACKED"], ["INT64 PLAIN"]]);
}

#[test]
fn writer_version_3_copies_row_groups_of_every_type_with_their_page_indexes() {
    let all = batch(column_types().iter().flat_map(|kind| columns(kind, 2_500)).collect());
    let recipe =
        |writer_version| Recipe { writer_version, row_group_rows: 1_024, ..Recipe::standard() };
    let writer = |version| ParquetTableWriter::new(&all.schema(), &recipe(version)).expect("opens");
    let input = write(&all, &recipe(3));
    let groups = row_groups(&input).expect("reads");
    let copyable =
        |version| groups.iter().map(|it| writer(version).can_copy(it)).collect::<Vec<_>>();
    assert_eq!((copyable(2), copyable(3)), (vec![false; 3], vec![true, true, false]));

    let mut output = Box::new(writer(3));
    let mut expected = Vec::new();
    for group in [&groups[0], &groups[2], &groups[1]] {
        let rows: Vec<_> = group.open().expect("opens").collect::<Result<_, _>>().expect("reads");
        match output.can_copy(group) {
            true => output.copy(group).expect("copies"),
            false => rows.iter().for_each(|batch| output.write(batch).expect("writes")),
        }
        expected.extend(rows);
    }
    let copied = output.finish().expect("finishes");
    let encoded =
        ParquetTableWriter::write_all(&all.schema(), &recipe(3), &expected).expect("writes");
    assert_eq!(copied.stats, []);
    assert_eq!(verify_with_stats(&copied.bytes, 2_500).expect("decodes").1, encoded.stats);
    let sums = |file: &Bytes| verify(file.clone(), 2_500).expect("decodes");
    assert_eq!(sums(&copied.bytes), sums(&input));
    let footer = |file: &Bytes| {
        let reader = ParquetMetaDataReader::new().with_page_index_policy(PageIndexPolicy::Required);
        reader.parse_and_finish(file).expect("has page indexes")
    };
    let (before, after) = (footer(&input), footer(&copied.bytes));
    let sizes: Vec<i64> = after.row_groups().iter().map(|group| group.num_rows()).collect();
    assert_eq!(sizes, [1_024, 452, 1_024]);
    let bounds = |footer: &ParquetMetaData, group: usize| {
        format!("{:?}", footer.column_index().expect("has bounds")[group])
    };
    assert_eq!(bounds(&after, 2), bounds(&before, 1));
    assert_eq!(format!("{:032x}", xxh3_128(&copied.bytes)), COPIED_HASH);
}
