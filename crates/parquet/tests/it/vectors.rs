//! Vector columns: deterministic bytes, bounded row groups and batches, and row hashes.

use std::sync::Arc;

use alluvium_parquet::canonical::{Rechunker, chunk_rows};
use alluvium_parquet::{
    Error, ParquetTableWriter, Projection, Recipe, read_file, row_hash_sum, row_hashes, verify,
};
use alluvium_stdx::Prng;
use arrow::array::{ArrayRef, AsArray as _, FixedSizeListArray, Float32Array, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::compute::concat_batches;
use arrow::datatypes::{DataType, Field, Float32Type};
use bytes::Bytes;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData};
use xxhash_rust::xxh3::xxh3_128;

fn column(elements: Float32Array, dimensions: i32, nulls: Option<NullBuffer>) -> RecordBatch {
    let element = Arc::new(Field::new("item", DataType::Float32, true));
    let vectors = FixedSizeListArray::new(element, dimensions, Arc::new(elements), nulls);
    let vectors: ArrayRef = Arc::new(vectors);
    RecordBatch::try_from_iter_with_nullable([("e", vectors, true)]).expect("one column")
}

/// Returns seeded vectors of which every seventh is NULL, with `filler` stored under those.
pub(crate) fn vectors(rows: usize, dimensions: u16, filler: Option<f32>) -> RecordBatch {
    let mut prng = Prng::from_seed(7);
    let is_valid = |row: usize| row % 7 != 3;
    let elements = (0..rows * usize::from(dimensions)).map(|at| {
        let [a, b, ..] = prng.next_u64().to_le_bytes();
        let value = f32::from(i16::from_le_bytes([a, b])) / 32_767.0;
        if is_valid(at / usize::from(dimensions)) { Some(value) } else { filler }
    });
    column(elements.collect(), i32::from(dimensions), Some((0..rows).map(is_valid).collect()))
}

fn write(batches: &[RecordBatch], writer_version: u16) -> Bytes {
    let recipe = Recipe { writer_version, ..Recipe::standard() };
    ParquetTableWriter::write_all(&batches[0].schema(), &recipe, batches).expect("writes").bytes
}

fn footer(file: &Bytes) -> Arc<ParquetMetaData> {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Required);
    let reader = ParquetRecordBatchReaderBuilder::try_new_with_options(file.clone(), options);
    Arc::clone(reader.expect("opens").metadata())
}

#[test]
fn the_bytes_depend_neither_on_batches_nor_on_what_is_under_nulls() {
    let rows = vectors(600, 2_000, Some(0.0));
    let file = write(std::slice::from_ref(&rows), 2);
    let other = vectors(600, 2_000, None);
    let pieces = [(0, 3), (3, 1), (4, 550), (554, 46)].map(|(at, rows)| other.slice(at, rows));
    assert!(write(&pieces, 2) == file);
    let hashes = [write(std::slice::from_ref(&rows), 1), file.clone()];
    let hashes = hashes.map(|file| format!("{:032x}", xxh3_128(&file)));
    assert_eq!(hashes, ["68e1c40d6d3cc223b998a24e19bd9237", "749414e9208bcc81ef68a7e6ab143e2a"]);

    let read = read_file(file.clone(), &Projection::All).expect("reads");
    assert_eq!(Vec::from_iter(read.iter().map(RecordBatch::num_rows)), [512, 88]);
    assert!(concat_batches(&rows.schema(), &read).expect("one schema") == rows);
    let sum = row_hash_sum(&other).expect("hashes");
    assert_eq!(verify(file.clone(), 600).expect("verifies").hash_sum, sum);

    let footer = footer(&file);
    let encodings = footer.row_group(0).column(0).page_encoding_stats_mask().expect("statistics");
    assert_eq!(Vec::from_iter(encodings.encodings().map(|used| used.to_string())), ["PLAIN"]);
    let pages = footer.offset_index().expect("an offset index")[0][0].page_locations();
    assert!(pages.iter().all(|page| page.compressed_page_size < 280 * 1024), "{pages:?}");
}

#[test]
fn row_groups_and_batches_of_the_largest_vectors_are_bounded() {
    let nulls = Some((0..1_100).map(|row| row % 500 == 0).collect());
    let rows = column(Float32Array::from(vec![0.0; 1_100 * 16_000]), 16_000, nulls);
    assert_eq!(chunk_rows(&rows.schema()), 64);
    let file = write(&[rows], 2);
    let footer = footer(&file);
    assert_eq!(Vec::from_iter(footer.row_groups().iter().map(|g| g.num_rows())), [1_024, 76]);
    let mut batches = alluvium_parquet::open(file, &Projection::All).expect("opens");
    let first = batches.next().expect("a batch").expect("decodes");
    assert_eq!((first.num_rows(), first.column(0).null_count()), (64, 63));
}

#[test]
fn chunks_have_zeros_under_null_vectors() {
    for filler in [None, Some(f32::NAN)] {
        let rows = vectors(4, 2, filler);
        let mut rechunker = Rechunker::new(rows.schema(), 10);
        rechunker.push(&rows, |_| Ok(())).expect("fits");
        let chunk = rechunker.finish().expect("joins").expect("rows");
        let under_null = chunk.column(0).as_fixed_size_list().value(3);
        assert_eq!(Vec::from_iter(under_null.as_primitive::<Float32Type>()), [Some(0.0); 2]);
    }
}

#[test]
fn the_row_hash_covers_every_element() {
    let nulls = Some(NullBuffer::from(vec![true, true, true, false]));
    let rows = column(vec![1.0, 2.0, 2.0, 1.0, 0.0, 0.0, 0.0, 0.0].into(), 2, nulls);
    let encoding = |values: [f32; 2]| {
        [&[1][..], &8_u64.to_le_bytes(), &values.map(f32::to_le_bytes).concat()].concat()
    };
    let expected = [encoding([1.0, 2.0]), encoding([2.0, 1.0]), encoding([0.0, 0.0]), vec![0]];
    let expected = expected.map(|bytes| xxh3_128(&bytes));
    assert_eq!(row_hashes(&rows).expect("hashes"), expected);
    assert_eq!(row_hashes(&rows.slice(1, 3)).expect("hashes"), expected[1..]);
    let hashed = row_hashes(&column(vec![Some(1.0), None].into(), 2, None));
    assert!(matches!(hashed, Err(Error::NullInRequired { .. })), "{hashed:?}");
}

/// polars refuses a fixed-size list in a file of a Delta table.
#[test]
fn version_5_has_plain_lists_for_other_readers_and_vectors_for_ours() {
    let rows = vectors(20, 3, Some(0.0));
    let file = write(std::slice::from_ref(&rows), 5);
    let other = ParquetRecordBatchReaderBuilder::try_new(file.clone()).expect("opens");
    assert_eq!(*other.schema().field(0).data_type(), DataType::new_list(DataType::Float32, true));
    assert_eq!(read_file(file.clone(), &Projection::All).expect("reads"), [rows]);
    assert_eq!(format!("{:032x}", xxh3_128(&file)), "b462703312ad0879d6fc291efe5210b5");
}
