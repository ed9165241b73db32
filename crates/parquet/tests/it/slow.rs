//! Spark 4.0 reads the files of writer version 2. Runs in `cargo xtask test --all` only.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use alluvium_parquet::Recipe;
use arrow::array::{ArrayRef, Int64Array};

use crate::encodings::{CODECS, ColumnType, ROWS, batch, column_types, columns, write};

/// For each column type, the type that Spark infers if it reads all values correctly.
const EXPECTED: &str = "\
binary: binary
bool: boolean
date32: date
decimal18: decimal(18,2)
decimal38: decimal(38,10)
decimal9: decimal(9,2)
fixed_binary: binary
float32: float
float64: double
float64_version_1: unsupported encoding
int16: smallint
int32: int
int64: bigint
int8: tinyint
large_binary: binary
large_utf8: string
list: array<double>
struct: struct<x:double>
time_us: unsupported type
timestamp_ms: timestamp_ntz
timestamp_ns: unsupported type
timestamp_s: bigint
timestamp_us: timestamp_ntz
timestamptz_ms: timestamp
timestamptz_ns: unsupported type
timestamptz_s: bigint
timestamptz_us: timestamp
uint16: int
uint32: bigint
uint64: decimal(20,0)
uint8: smallint
utf8: string
vector: array<float>
";

/// Writes a table of one column type: a file per codec and a file of one row, with unique IDs.
fn write_table(directory: &Path, column_type: &ColumnType, writer_version: u16) {
    std::fs::create_dir(directory).expect("directory");
    let files = CODECS.map(|codec| (codec, ROWS)).into_iter().chain([(CODECS[0], 1)]);
    for ((codec, rows), file) in files.zip(0_i64..) {
        let ids = Int64Array::from_iter_values((file * 10_000..).take(rows).collect::<Vec<_>>());
        let mut columns = columns(column_type, rows);
        columns.push(("id".to_owned(), Arc::new(ids) as ArrayRef));
        let bytes = write(&batch(columns), &Recipe { writer_version, codec, ..Recipe::standard() });
        let path = directory.join(format!("{file}.parquet"));
        alluvium_stdx::durable::write(&path, &bytes).expect("write");
    }
}

fn write_vectors(directory: &Path) {
    std::fs::create_dir(directory).expect("directory");
    let vectors = Arc::clone(crate::vectors::vectors(30_000, 32, None).column(0));
    let ids: ArrayRef = Arc::new(Int64Array::from_iter_values(0..30_000));
    let rows = batch(vec![("e".to_owned(), vectors), ("id".to_owned(), ids)]);
    let bytes = write(&rows, &Recipe { writer_version: 3, ..Recipe::standard() });
    alluvium_stdx::durable::write(&directory.join("0.parquet"), &bytes).expect("write");
}

#[test]
fn spark_reads_writer_version_2_for_every_type_that_it_supports() {
    let (tables, scratch) = (tempfile::tempdir(), tempfile::tempdir());
    let (tables, scratch) = (tables.expect("directory"), scratch.expect("directory"));
    for column_type in column_types() {
        write_table(&tables.path().join(column_type.0), &column_type, 2);
        if column_type.0 == "float64" {
            write_table(&tables.path().join("float64_version_1"), &column_type, 1);
        }
    }
    write_vectors(&tables.path().join("vector"));
    let interpreter = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let mut python = Command::new(interpreter);
    python.args(["-c", include_str!("spark.py")]).arg(tables.path()).current_dir(scratch.path());
    let output = python.output().expect("Python; `cargo xtask test --all` installs it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(String::from_utf8_lossy(&output.stdout), EXPECTED);
}
