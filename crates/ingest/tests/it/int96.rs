//! Parquet's INT96 timestamps load exactly, or are refused with their row and column.

use std::sync::Arc;

use alluvium_types::{DataType, TimeUnit};
use parquet::data_type::{Int96, Int96Type};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;

use crate::TestFile;
use crate::exact::{list_of, one_column, values};

/// The Julian days of 1970-01-01, 9999-12-31 and 1500-01-01.
const EPOCH: u32 = 2_440_588;
const LAST: u32 = 5_373_484;
const EARLY: u32 = 2_268_924;

const FLAT: &str = "optional int96 v;";
const LIST: &str = "optional group v (LIST) { repeated group list { optional int96 element; } }";

/// A row group: definition levels, repetition levels, and the day and nanoseconds of each value.
type Group<'a> = (&'a [i16], Option<&'a [i16]>, &'a [(u32, u32)]);

fn file(column: &str, groups: &[Group<'_>]) -> TestFile {
    let schema =
        Arc::new(parse_message_type(&format!("message m {{ {column} }}")).expect("schema"));
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).expect("writer");
    for &(definitions, repetitions, times) in groups {
        let times: Vec<Int96> =
            times.iter().map(|&(day, nanos)| vec![nanos, 0, day].into()).collect();
        let mut group = writer.next_row_group().expect("a row group");
        let mut column = group.next_column().expect("opens").expect("a column");
        let typed = column.typed::<Int96Type>();
        typed.write_batch(&times, Some(definitions), repetitions).expect("written");
        column.close().expect("closed");
        group.close().expect("closed");
    }
    TestFile::new("a.parquet", writer.into_inner().expect("finished"))
}

#[test]
fn dates_beyond_nanoseconds_are_read_as_microseconds_at_any_depth() {
    let times = [(LAST, 1_000), (EARLY, 0)];
    let flat = file(FLAT, &[(&[1, 0, 1], None, &times)]).read(None).expect("loads");
    assert_eq!(values(&flat), ["9999-12-31T00:00:00.000001", "NULL", "1500-01-01T00:00:00"]);
    let list = file(LIST, &[(&[3, 3], Some(&[0, 1]), &times)]).read(None).expect("loads");
    assert_eq!(values(&list), ["[9999-12-31T00:00:00.000001, 1500-01-01T00:00:00]"]);
    let nested = file("optional group v { optional int96 at; }", &[(&[2], None, &times[1..])]);
    assert_eq!(values(&nested.read(None).expect("loads")), ["{at: 1500-01-01T00:00:00}"]);
}

#[test]
fn nanoseconds_are_kept_when_every_value_fits() {
    let batches = file(FLAT, &[(&[1], None, &[(EPOCH, 1)])]).read(None).expect("loads");
    assert_eq!(values(&batches), ["1970-01-01T00:00:00.000000001"]);
}

#[test]
fn a_column_that_fits_no_unit_is_refused() {
    let file = file(FLAT, &[(&[1, 0], None, &[(LAST, 0)]), (&[1], None, &[(EPOCH, 1)])]);
    assert_eq!(
        file.read(None).expect_err("no unit").to_string(),
        "row 3, column \"v\": \"1970-01-01T00:00:00.000000001\" does not fit timestamp(us) exactly"
    );
}

#[test]
fn a_declared_unit_is_used_and_checked() {
    let file =
        file(LIST, &[(&[3, 3, 0, 3], Some(&[0, 1, 0, 0]), &[(EPOCH, 0), (EPOCH, 0), (LAST, 0)])]);
    let read = |unit| file.read(Some(&one_column(list_of(DataType::Timestamp(unit, None)), true)));
    assert_eq!(values(&read(TimeUnit::Second).expect("fits"))[2], "[9999-12-31T00:00:00]");
    assert_eq!(
        read(TimeUnit::Nanosecond).expect_err("out of range").to_string(),
        "row 3, column \"v\": \"9999-12-31T00:00:00\" does not fit timestamp(ns) exactly"
    );
}
