//! CSV and JSON values load exactly, or are refused with their line and column.

use alluvium_ingest::{Location, SAMPLE_BYTES, infer_schema};
use alluvium_types::{DataType, Schema, TimeUnit};
use arrow::array::RecordBatch;
use arrow::util::display::{ArrayFormatter, FormatOptions};

use crate::{TestFile, field};

pub(crate) fn one_column(data_type: DataType, nullable: bool) -> Schema {
    Schema { fields: vec![field("v", data_type, nullable)], key_columns: Vec::new() }
}

pub(crate) fn list_of(data_type: DataType) -> DataType {
    DataType::List(Box::new(field("item", data_type, true)))
}

/// Returns the values of the last column.
pub(crate) fn values(batches: &[RecordBatch]) -> Vec<String> {
    let options = FormatOptions::new().with_null("NULL");
    let mut values = Vec::new();
    for batch in batches {
        let column = batch.columns().last().expect("a column");
        let texts = ArrayFormatter::try_new(column, &options).expect("printable");
        values.extend((0..batch.num_rows()).map(|row| texts.value(row).to_string()));
    }
    values
}

/// Returns the inferred type and the values of the last column.
fn inferred(name: &'static str, content: &str) -> (String, Vec<String>) {
    let file = TestFile::new(name, content);
    let schema = infer_schema(&file.source(), &[]).expect("inferred").schema;
    let data_type = schema.fields.last().expect("a column").data_type.to_string();
    (data_type, values(&file.read(Some(&schema)).expect("loads")))
}

/// Loads a value from line 2 of a CSV file and of a JSON file; `None` expects a refusal.
#[track_caller]
fn check_declared(data_type: &DataType, text: &str, expected: Option<&str>) {
    let is_float = matches!(data_type, DataType::Float32 | DataType::Float64);
    let json = if is_float { text.to_owned() } else { format!("{text:?}") };
    let files = [
        TestFile::new("a.csv", format!("v\n{text}\n")),
        TestFile::new("a.jsonl", format!("\n{{\"v\":{json}}}\n")),
    ];
    for file in files {
        let read = file.read(Some(&one_column(data_type.clone(), true)));
        match expected {
            Some(expected) => assert_eq!(values(&read.expect(text)), [expected], "{}", file.name),
            None => {
                let error = read.expect_err(text);
                assert_eq!(error.place(), (Some(Location::Line(2)), Some("v")), "{error}");
            }
        }
    }
}

#[test]
fn a_csv_column_stays_text_when_another_type_would_change_a_value() {
    let columns = [
        ["12345", "00742"],
        ["1.5", "01.5"],
        ["-007", "1"],
        ["+4930123", "1"],
        ["0.5", "9007199254740993"],
        ["1", "99999999999999999999"],
        ["1e5", "1e999"],
        ["2024-03-01", "2024-02-30"],
        ["2024-03-01 10:00:00", "2024-03-01 10:00:00+02:00"],
        ["2024-03-01 10:00:00.1234567", "9999-12-31 00:00:00"],
    ];
    for [first, second] in columns {
        let (data_type, values) = inferred("a.csv", &format!("v\n{first}\n{second}\n"));
        assert_eq!(data_type, "utf8", "{first}, {second}");
        assert_eq!(values, [first, second]);
    }
    assert_eq!(inferred("a.csv", "v\n0\n-10\n").0, "int64");
    assert_eq!(inferred("a.csv", "v\n0.5\n3\nNaN\n1.000000000000000056e-01\n").0, "float64");
}

#[test]
fn a_leading_zero_after_the_sample_is_kept() {
    let filler = "1234567,9876543\n".repeat(SAMPLE_BYTES / 15);
    let (data_type, values) = inferred("a.csv", &format!("n,v\n{filler}1,00742\n"));
    assert_eq!((data_type.as_str(), values.last().map(String::as_str)), ("utf8", Some("00742")));
}

#[test]
fn a_local_time_after_a_sample_of_instants_is_not_taken_for_utc() {
    let filler = "2024-03-01T10:00:00+02:00\n".repeat(SAMPLE_BYTES / 25);
    assert_eq!(inferred("a.csv", &format!("v\n{filler}2024-03-01T10:00:00\n")).0, "utf8");
}

#[test]
fn inference_keeps_digits_that_a_double_would_lose() {
    let json = |first: &str, second: &str| format!("{{\"v\":{first}}}\n{{\"v\":{second}}}\n");
    let columns = [
        ("uint64", ["1", "18446744073709551614"]),
        ("decimal128(38, 0)", ["-1", "18446744073709551614"]),
        ("decimal128(38, 0)", ["1", "123456789012345678901234567890"]),
        ("decimal128(38, 2)", ["0.25", "12345678901234567.89"]),
        ("list<uint64>", ["[1]", "[18446744073709551614]"]),
    ];
    for (expected, [first, second]) in columns {
        let (data_type, values) = inferred("a.jsonl", &json(first, second));
        assert_eq!(data_type, expected);
        assert_eq!(values, [first, second]);
    }
    assert_eq!(inferred("a.csv", "v\n12345678901234567.89\n").1, ["12345678901234567.89"]);
    assert_eq!(inferred("a.jsonl", &json("\"NaN\"", "0.5")).1, ["NaN", "0.5"]);
    assert_eq!(inferred("a.jsonl", &json("0.5", "9007199254740993")).0, "utf8");
}

#[test]
fn doubles_that_were_printed_with_all_their_digits_stay_doubles() {
    for number in ["0.66666666666666667", "0.00012345678901234567", "5.000000000000000001e-01"] {
        assert_eq!(inferred("a.csv", &format!("v\n{number}\n1e-30\n")).0, "float64");
        assert_eq!(inferred("a.jsonl", &format!("{{\"v\":{number}}}\n")).0, "float64");
    }
}

#[test]
fn timestamps_with_offsets_are_inferred_as_instants() {
    let text = "v\n2024-03-01 01:15:00+05:30\n2024-03-01T10:00:00.5Z\n";
    let file = TestFile::new("a.csv", text);
    let schema = infer_schema(&file.source(), &[]).expect("inferred").schema;
    let expected = DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".to_owned()));
    assert_eq!(schema.fields[0].data_type, expected);
    let in_utc = DataType::Timestamp(TimeUnit::Millisecond, Some("+00:00".to_owned()));
    let batches = file.read(Some(&one_column(in_utc, true))).expect("loads");
    assert_eq!(values(&batches), ["2024-02-29T19:45:00Z", "2024-03-01T10:00:00.500Z"]);
}

#[test]
fn a_declared_decimal_is_exact() {
    let cents = DataType::Decimal128(6, 2);
    for text in ["-", ".", "+", "-.", "e5", "1e", "1.2.3", "1.001", "1e-3", "10000", "1e4", "NaN"] {
        check_declared(&cents, text, None);
    }
    for (text, expected) in [("1.1000", "1.10"), ("-.5", "-0.50"), ("1.2345e2", "123.45")] {
        check_declared(&cents, text, Some(expected));
    }
    let schema = one_column(DataType::Decimal128(38, 20), true);
    let file = TestFile::new("a.jsonl", "{\"v\":0.10000000000000000001}\n");
    assert_eq!(values(&file.read(Some(&schema)).expect("fits")), ["0.10000000000000000001"]);
    file.read(Some(&one_column(cents, true))).expect_err("a double would hide the last digit");
}

#[test]
fn a_declared_float_neither_overflows_nor_changes_an_integer() {
    for text in ["1e39", "-1e39", "1e-50", "16777217"] {
        check_declared(&DataType::Float32, text, None);
    }
    for text in ["1e309", "1e-400", "9007199254740993", "9007199254740993.0"] {
        check_declared(&DataType::Float64, text, None);
    }
    check_declared(&DataType::Float32, "0.1", Some("0.1"));
    check_declared(&DataType::Float32, "123456790.0", Some("123456790.0"));
    check_declared(&DataType::Float64, "9007199254740994", Some("9007199254740994.0"));
    check_declared(&DataType::Float64, "0e-400", Some("0.0"));
}

#[test]
fn declared_dates_and_times_lose_nothing() {
    for text in ["2024-03-01T22:00:00-08:00", "2024-03-01 00:00:01", "2024-03-01T00:00:00+01:00"] {
        check_declared(&DataType::Date32, text, None);
    }
    check_declared(&DataType::Date32, "2024-03-01 00:00:00", Some("2024-03-01"));
    for text in ["1230", "-5", "23:59:60", "24:00:00", "10:00:00.0000001", "10:00:00+02:00"] {
        check_declared(&DataType::Time64Microsecond, text, None);
    }
    let seconds = DataType::Timestamp(TimeUnit::Second, None);
    for text in ["2024-03-01T10:00:00+02:00", "2016-12-31T23:59:60", "2024-03-01T10:00:00.5"] {
        check_declared(&seconds, text, None);
    }
    check_declared(&seconds, "2024-03-01T10:00:00.000Z", Some("2024-03-01T10:00:00"));
    for text in ["+10000-02-29T01:02:03", "-0044-03-15T12:00:00"] {
        check_declared(&seconds, text, Some(text));
    }
    check_declared(&DataType::Timestamp(TimeUnit::Nanosecond, None), "9999-12-31T00:00:00", None);
}

#[test]
fn binary_values_are_hexadecimal() {
    check_declared(&DataType::Binary, "C0ffee", Some("c0ffee"));
    check_declared(&DataType::FixedSizeBinary(2), "\\x00fe", Some("00fe"));
    for text in ["abc", "text", "+1"] {
        check_declared(&DataType::Binary, text, None);
    }
    check_declared(&DataType::FixedSizeBinary(2), "ab", None);
}

#[test]
fn nested_values_follow_the_same_rules_in_json_and_csv() {
    let schema = one_column(list_of(DataType::Float32), true);
    let read = |name, text: &str| TestFile::new(name, text).read(Some(&schema));
    let batches = read("a.csv", "v\n\"[1.5,null,\"\"NaN\"\"]\"\n[]\n\n").expect("JSON fields");
    assert_eq!(values(&batches), ["[1.5, NULL, NaN]", "[]", "NULL"]);
    for (name, text) in [("a.csv", "v\n[1e-60]\n"), ("a.jsonl", "{}\n{\"v\":[16777217]}\n")] {
        let error = read(name, text).expect_err("does not fit");
        assert_eq!(error.place(), (Some(Location::Line(2)), Some("v")));
    }
}

#[test]
fn a_blank_line_is_null_in_a_file_with_one_column() {
    for end in ["\n", "\r\n", "\r"] {
        let text = ["v", "", "5", "", "7", "", ""].join(end);
        assert_eq!(inferred("a.csv", &text).1, ["NULL", "5", "NULL", "7", "NULL"], "{end:?}");
        assert_eq!(inferred("a.csv", &["n,v", "", "1,2", "", ""].join(end)).1, ["2"]);
    }
    let keys = one_column(DataType::Utf8, false);
    let trailing = TestFile::new("a.csv", "v\na\n\n\n").read(Some(&keys));
    assert_eq!(values(&trailing.expect("loads")), ["a"]);
    let error = TestFile::new("a.csv", "v\na\n\nb\n").read(Some(&keys)).expect_err("a NULL");
    assert_eq!(error.place(), (Some(Location::Line(3)), Some("v")));
}

#[test]
fn a_quoted_empty_field_is_the_empty_string_in_a_text_column() {
    assert_eq!(inferred("a.csv", "n,v\n1,\"\"\n2,\n3,x\n").1, ["", "NULL", "x"]);
    assert_eq!(inferred("a.csv", "n,v\n1,\"\"\n2,5\n").1, ["NULL", "5"]);
}

#[test]
fn a_quote_that_is_not_closed_is_refused_where_it_opens() {
    let refused = |text: &str| TestFile::new("a.csv", text).read(None).expect_err(text).to_string();
    let unclosed = "line 3, column \"v\": the opening quote is never closed";
    assert_eq!(refused("n,v\n1,a\n2,\"b\n3,c\n"), unclosed);
    assert_eq!(refused("n,v\r\n1,a\r\n2,\"b\"\""), unclosed);
    assert_eq!(
        refused("n,v\n1,\"a\n2,\"b\"\n"),
        "line 2, column \"v\": text follows the closing quote on line 3"
    );
    assert_eq!(
        refused("n,\"v\n1,a\n"),
        "line 1, column \"number 2\": the opening quote is never closed"
    );
    assert_eq!(inferred("a.csv", "n,v\n1,5\" disk\n").1, ["5\" disk"]);
}

#[test]
fn line_numbers_count_blank_lines_and_every_kind_of_line_end() {
    for end in ["\n", "\r\n", "\r"] {
        let file = TestFile::new("a.csv", ["n,v", "1,2", "", "3", ""].join(end));
        let error = file.read(None).expect_err("a short record");
        assert_eq!(error.to_string(), "line 4: found 1 fields, but the header has 2", "{end:?}");
    }
}
