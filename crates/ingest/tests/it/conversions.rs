//! Parquet and Arrow columns are converted where no value changes.

use std::sync::Arc;

use alluvium_types::{DataType, Schema, TimeUnit};
use arrow::array::{
    ArrayRef, FixedSizeListArray, Float32Array, Float64Array, Int32Builder, Int64Array, ListArray,
    MapBuilder, NullArray, RecordBatch, StringBuilder, TimestampNanosecondArray,
};
use arrow::datatypes::{DataType as Arrow, Float32Type, Int64Type};

use crate::formats::parquet_file;
use crate::{TestFile, field, show};

/// Returns the type and the values of a column as it is read, or the error.
fn read(column: ArrayRef, declared: Option<DataType>) -> String {
    let batch = RecordBatch::try_from_iter_with_nullable([("v", column, true)]).expect("a column");
    let schema =
        declared.map(|it| Schema { fields: vec![field("v", it, true)], key_columns: vec![] });
    let file = TestFile::new("a.parquet", parquet_file(&batch));
    let schema = schema.unwrap_or_else(|| {
        alluvium_ingest::infer_schema(&file.source(), &[]).expect("is inferred").schema
    });
    match file.read(Some(&schema)) {
        Ok(batches) => {
            let shown = show(&batches);
            let rows = shown.lines().filter(|line| line.starts_with('|')).skip(1);
            let rows: Vec<_> = rows.map(|row| row.trim_matches(['|', ' '])).collect();
            format!("{}: {}", schema.fields[0].data_type, rows.join("; "))
        }
        Err(error) => format!("refused at {}", error.place().0.expect("has a row")),
    }
}

#[test]
fn maps_half_floats_fixed_lists_and_nulls_get_a_type_that_keeps_them() {
    let mut maps = MapBuilder::new(None, StringBuilder::new(), Int32Builder::new());
    maps.keys().append_value("a");
    maps.values().append_value(1);
    maps.append(true).expect("a map");
    maps.append(false).expect("a NULL");
    let expected = "list<struct<key: utf8, value: int32>>: [{key: a, value: 1}]; ";
    assert_eq!(read(Arc::new(maps.finish()), None), expected);
    let halves = arrow::compute::cast(&Float32Array::from(vec![1.5]), &Arrow::Float16);
    assert_eq!(read(halves.expect("fits"), None), "float32: 1.5");
    let pairs =
        FixedSizeListArray::from_iter_primitive::<Int64Type, _, _>([Some([Some(1), None])], 2);
    assert_eq!(read(Arc::new(pairs), None), "list<int64>: [1, ]");
    let no_vector =
        FixedSizeListArray::from_iter_primitive::<Float32Type, _, _>([Some([Some(f32::NAN)])], 1);
    assert_eq!(read(Arc::new(no_vector), None), "list<float32>: [NaN]");
    assert_eq!(read(Arc::new(NullArray::new(1)), None), "utf8: ");
    assert_eq!(read(Arc::new(NullArray::new(1)), Some(DataType::Date32)), "date32: ");
}

#[test]
fn a_narrower_type_takes_a_column_unless_a_value_would_change() {
    let integers = |last| Arc::new(Int64Array::from(vec![1, last]));
    assert_eq!(read(integers(127), Some(DataType::Int8)), "int8: 1; 127");
    assert_eq!(read(integers(128), Some(DataType::Int8)), "refused at row 2");
    assert_eq!(read(integers(-1), Some(DataType::UInt64)), "refused at row 2");
    assert_eq!(read(integers((1 << 53) + 1), Some(DataType::Float64)), "refused at row 2");
    let doubles = |last| Arc::new(Float64Array::from(vec![1.0, last]));
    assert_eq!(read(doubles(2.0), Some(DataType::Int64)), "int64: 1; 2");
    assert_eq!(read(doubles(2.5), Some(DataType::Int64)), "refused at row 2");
    let seconds = || Some(DataType::Timestamp(TimeUnit::Second, None));
    let nanos = |value| TimestampNanosecondArray::from(vec![value]);
    assert_eq!(
        read(Arc::new(nanos(1_000_000_000)), seconds()),
        "timestamp(s): 1970-01-01T00:00:01"
    );
    assert_eq!(read(Arc::new(nanos(1)), seconds()), "refused at row 1");
    assert_eq!(read(Arc::new(nanos(0).with_timezone("+02:00")), seconds()), "refused at row 1");
    let lists = [vec![Some(1), Some(2)], vec![], vec![Some(300)]].map(Some);
    let lists = Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists));
    let bytes = DataType::List(Box::new(field("item", DataType::Int8, true)));
    assert_eq!(read(lists, Some(bytes)), "refused at row 3");
}

#[test]
fn a_footer_that_counts_no_rows_loses_none() {
    let column: ArrayRef = Arc::new(Int64Array::from_iter_values(0..61));
    let mut bytes = parquet_file(&RecordBatch::try_from_iter([("v", column)]).expect("a column"));
    // The file's count in Thrift's compact encoding, followed by the list of one row group.
    let count = bytes.windows(4).position(|it| it == [0x16, 2 * 61, 0x19, 0x1c]).expect("is there");
    bytes[count + 1] = 0;
    let batches = TestFile::new("a.parquet", bytes).read(None).expect("loads");
    assert_eq!(batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 61);
}
