//! Vector columns from every format: accepted forms, located errors and bounded batches.

use std::sync::Arc;

use alluvium_ingest::{Error, infer_schema, infer_schema_with};
use alluvium_rows::vector;
use alluvium_types::{DataType, Schema};
use arrow::array::{ArrayRef, AsArray as _, ListArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType as Arrow, Float64Type};
use arrow::ipc::writer::FileWriter;
use parquet::arrow::ArrowWriter;

use crate::{TestFile, field};

fn table(dimensions: u16) -> Schema {
    let fields =
        vec![field("id", DataType::Int64, true), field("e", DataType::Vector(dimensions), true)];
    Schema { fields, key_columns: Vec::new() }
}

/// Returns the text of each vector of a file, for a `vector(2)` column.
fn load(file: &TestFile) -> Result<Vec<String>, Error> {
    let mut texts = Vec::new();
    for batch in file.read(Some(&table(2)))? {
        let column = vector::to_text(batch.column(1).as_fixed_size_list()).expect("vectors");
        texts.extend(column.iter().map(|text| text.unwrap_or("NULL").to_owned()));
    }
    Ok(texts)
}

fn doubles(rows: impl IntoIterator<Item = Option<Vec<f64>>>) -> ArrayRef {
    let rows = rows.into_iter().map(|row| row.map(|row| row.into_iter().map(Some)));
    Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>(rows))
}

/// Returns a Parquet file and an Arrow file with the column `e`.
fn columnar(column: ArrayRef) -> [TestFile; 2] {
    let batch = RecordBatch::try_from_iter_with_nullable([("e", column, true)]).expect("a column");
    let mut parquet = ArrowWriter::try_new(Vec::new(), batch.schema(), None).expect("schema");
    parquet.write(&batch).expect("rows");
    let mut arrow = FileWriter::try_new(Vec::new(), &batch.schema()).expect("schema");
    arrow.write(&batch).expect("rows");
    [
        TestFile::new("e.parquet", parquet.into_inner().expect("footer")),
        TestFile::new("e.arrow", arrow.into_inner().expect("footer")),
    ]
}

#[test]
fn text_files_take_the_forms_that_pgvector_postgresql_and_pandas_write() {
    let csv =
        "id,e\n1,\"[0.1,2]\"\n2,\"[0.1, 2.0]\"\n3,\"{0.1,2}\"\n4,\"[ 1.e-01\n  2.e+00]\"\n5,\n";
    let json = "{\"e\":[0.1,2]}\n{\"e\": [ 1e-1, 2.0 ]}\n{\"e\":\"[0.1,2]\"}\n\
                {\"e\":[0.10000000149011612,2]}\n{\"id\":5}\n";
    for file in [TestFile::new("e.csv", csv), TestFile::new("e.jsonl", json)] {
        assert_eq!(
            load(&file).expect("loads"),
            ["[0.1,2]", "[0.1,2]", "[0.1,2]", "[0.1,2]", "NULL"]
        );
    }
}

#[test]
fn a_bad_vector_in_a_text_file_is_refused_with_its_line() {
    for (value, reason) in [
        ("[1,2,3]", "expected 2 dimensions, not 3"),
        ("[]", "vector must have at least 1 dimension"),
        ("[1,null]", "NULL not allowed in vector (element 2)"),
        ("[1e39,1]", "value out of range for type vector (element 1)"),
        ("[[1,2]]", "invalid input syntax for type vector: element 1 is not a number"),
    ] {
        let csv = TestFile::new("e.csv", format!("id,e\n1,\"{value}\"\n"));
        let json = TestFile::new("e.jsonl", format!("{{}}\n{{\"e\":{value}}}\n"));
        for file in [csv, json] {
            let error = load(&file).expect_err(value);
            assert_eq!(error.to_string(), format!("line 2, column \"e\": {reason}"));
        }
    }
    for value in ["[0.1 ... 0.9]", "\"[np.float32(0.1), np.float32(0.9)]\""] {
        let error = load(&TestFile::new("e.csv", format!("e\n{value}\n"))).expect_err(value);
        assert!(error.hint().is_some_and(|hint| hint.contains("tolist")), "{error}");
    }
}

#[test]
fn columnar_files_are_converted_and_a_bad_row_is_counted_from_the_start_of_the_file() {
    for file in columnar(doubles([Some(vec![0.1, 2.0]), None])) {
        assert_eq!(load(&file).expect("loads"), ["[0.1,2]", "NULL"]);
    }
    let rows = (1..=9_000).map(|row| Some(vec![if row == 8_500 { f64::NAN } else { 1.0 }, 2.0]));
    for file in columnar(doubles(rows)) {
        let expected = "row 8500, column \"e\": NaN not allowed in vector (element 1)";
        assert_eq!(load(&file).expect_err("a NaN").to_string(), expected);
    }
}

#[test]
fn batches_of_large_vectors_are_short_even_if_all_are_null() {
    let [parquet, arrow] = columnar(doubles(vec![None; 140]));
    let csv = TestFile::new("e.csv", format!("id\n{}", "1\n".repeat(140)));
    for file in [parquet, arrow, csv, TestFile::new("e.jsonl", "{}\n".repeat(140))] {
        let batches = file.read(Some(&table(16_000))).expect("loads");
        assert_eq!(Vec::from_iter(batches.iter().map(RecordBatch::num_rows)), [131, 9]);
    }
}

#[test]
fn only_a_fixed_size_list_of_float32_is_inferred_and_other_columns_can_be_declared() {
    let files = |element| {
        let fixed = Arrow::new_fixed_size_list(element, 2, true);
        columnar(cast(&doubles([Some(vec![1.0, 2.0])]), &fixed).expect("cast"))
    };
    let declared = [field("e", DataType::Vector(2), true)];
    for file in files(Arrow::Float32) {
        assert_eq!(infer_schema(&file.source(), &[]).expect("infers").schema.fields, declared);
    }
    for file in files(Arrow::Float64) {
        let own = infer_schema(&file.source(), &[]).expect("infers").schema;
        assert_eq!(own.fields[0].data_type.to_string(), "list<float64>", "a vector would round");
        let inferred = infer_schema_with(&file.source(), &[], &declared).expect("declared");
        assert_eq!(inferred.schema.fields, declared);
    }
    let file = TestFile::new("e.csv", "id\n1\n");
    let error = infer_schema_with(&file.source(), &[], &declared).expect_err("no such column");
    assert_eq!(file.plain(&error.to_string()), "column \"e\" does not exist in e.csv");
}
