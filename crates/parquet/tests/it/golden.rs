//! Golden hashes of both writer versions, for every physical type, encoding and codec.
//!
//! A changed hash means that members of different builds write different bytes. Keep the bytes, or
//! add a writer version.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_parquet::recipe::WRITER_VERSION_MAX;
use alluvium_parquet::{Codec, Recipe};
use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use bytes::Bytes;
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
];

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
