//! Large CSV files: types from a sample, and blocks that are converted in parallel.

use alluvium_ingest::{Location, Options, SAMPLE_BYTES, open_with};
use arrow::array::AsArray as _;
use arrow::datatypes::Int64Type;

use crate::detection::{load, with};
use crate::{TestFile, parcels};

/// Checks that sampling gives the batches of the whole file, or fails if the type `is_widened`.
fn check(early: &str, late: &str, is_widened: bool) {
    let row = format!("{},{early}\n", "x".repeat(16 * 1024));
    let file = TestFile::new(
        "a.csv",
        format!("k,v\n{}y,{late}\n", row.repeat(SAMPLE_BYTES / row.len() + 2)),
    );
    let whole = load(&file, &Options::default()).expect(late);
    let sampled = load(&file, &with(|it| it.sample_types_except = Some(Vec::new())));
    assert!(sampled.ok() == (!is_widened).then_some(whole), "{early} {late}");
}

#[test]
fn a_late_value_that_the_sampled_type_would_change_is_noticed() {
    for (early, late) in [
        ("1", "007"),
        ("1", "+7"),
        ("1", "7.0"),
        ("", "7"),
        ("true", "1"),
        ("0.5", "0.123456789012345678"),
        ("0.5", "01.5"),
        ("2021-01-02", "44000"),
        ("2021-01-02T03:04:05Z", "2021-01-02T03:04:05"),
    ] {
        check(early, late, true);
    }
}

#[test]
fn a_late_value_of_the_sampled_type_needs_no_second_pass() {
    for (early, late) in
        [("1", "NA"), ("0.5", "1e3"), ("", "word"), ("word", "7"), ("1.250", "\"1,5\"")]
    {
        check(early, late, false);
    }
}

/// Returns a file of `rows` long rows that end with `early`, and one that ends with `late`.
fn ending_with(rows: usize, early: &str, late: &str) -> TestFile {
    let row = format!("{};{early}\n", "x".repeat(SAMPLE_BYTES / 8));
    TestFile::new("a.csv", format!("city;weight;price\n{}y;{late}\n", row.repeat(rows)))
}

#[test]
fn a_late_value_of_a_column_outweighs_the_sample_of_another() {
    for (early, late) in [
        ("1.234;2,5", "1.5;2,5"),
        ("1.234;2,5", "7;2,5"),
        ("03/04/2025;25/12/2025", "12/25/2025;25/12/2025"),
    ] {
        let [small, large] = [2, 10].map(|rows| {
            let batches = load(&ending_with(rows, early, late), &with(|it| it.rejects_rows = true));
            batches.expect(late)[0].project(&[1, 2]).expect("columns").slice(rows - 1, 2)
        });
        assert_eq!(large, small);
    }
}

#[test]
fn a_null_marker_after_the_sample_is_reported() {
    let (file, mut table) = (ending_with(10, "1;2", "NA;2"), parcels());
    (table.fields[0].nullable, table.key_columns) = (true, Vec::new());
    let mut reader = open_with(&file.source().into(), &table, &Options::default()).expect("opens");
    assert!(reader.all(|batch| batch.is_ok()));
    assert!(reader.notes().iter().any(|note| note.starts_with("\"NA\" is NULL")));
}

#[test]
fn rows_and_bad_rows_keep_the_order_and_the_lines_of_the_file() {
    let is_bad = |id: &i64| id % 9_001 == 9_000;
    let row = |id| format!("{id},\"a\n\"\"b\",{}\r\n", if is_bad(&id) { "x" } else { "0.5" });
    let file = TestFile::new(
        "a.csv",
        format!("id,city,weight\n{}", String::from_iter((0..80_000).map(row))),
    );
    let mut reader =
        open_with(&file.source().into(), &parcels(), &with(|it| it.rejects_rows = true))
            .expect("opens");
    let ids = reader
        .by_ref()
        .flat_map(|it| it.expect("valid")["id"].as_primitive::<Int64Type>().values().to_vec());
    assert!(ids.eq((0..80_000).filter(|id| !is_bad(id))));
    let lines: Vec<_> =
        (0..80_000).filter(is_bad).map(|id| Location::Line(2 + 2 * id.unsigned_abs())).collect();
    assert_eq!(Vec::from_iter(reader.take_rejected().iter().map(|it| it.at)), lines);
    assert_eq!(file.read(Some(&parcels())).expect_err("has bad rows").place().0, Some(lines[0]));
}

#[test]
fn a_json_column_is_left_to_its_default_only_if_no_object_has_its_key() {
    let options = with(|it| it.defaulted = vec!["weight".to_owned()]);
    let has_weight = |text: String| {
        let file = TestFile::new("a.ndjson", text);
        let reader = open_with(&file.source().into(), &parcels(), &options).expect("opens");
        let batches: Vec<_> = reader.collect::<Result<_, _>>().expect("loads");
        batches[0].column_by_name("weight").is_some()
    };
    assert!(!has_weight(r#"{"id": 1, "city": {"weight": 2}}"#.to_owned()));
    assert!(has_weight(r#"{"id": 1, " w\u0065ight": 2}"#.to_owned()));
    let row = format!("{{\"id\": 1, \"city\": \"{}\"}}\n", "x".repeat(16 * 1024));
    assert!(has_weight(row.repeat(SAMPLE_BYTES / row.len() + 2) + r#"{"id": 2, "weight": 2}"#));
}
