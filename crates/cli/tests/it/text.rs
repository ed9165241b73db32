//! Output that loads back unchanged, and text that neither a terminal nor a spreadsheet runs.

use serde_json::json;

use crate::support::{Lake, Ran, program};

const COLUMNS: [&str; 9] = [
    "id:int64",
    "text:utf8",
    "bytes:binary",
    "real:float32",
    "money:decimal(38, 2)",
    "clock:time",
    "local:timestamp(s)",
    "instant:timestamp(us, Europe/Berlin)",
    "list:list<float64>",
];

const ROWS: &str = r#"{"id":1,"text":"","bytes":"","real":"NaN","list":[],"money":"-0.01"}
{"id":2}
{"id":3,"text":"a,\"b\"\r\n","bytes":"00ff","real":"-Infinity","list":[0.1,null,"Infinity"]}
{"id":4,"real":123456792,"clock":"23:59:59.000001","local":"+10000-01-01T00:00:00"}
{"id":5,"money":123456789012345678901234567890123456.78,"instant":"1800-01-01T00:00:00Z"}
{"id":6,"text":"=1+1","instant":"2024-10-27T01:30:00Z"}
"#;

fn register(lake: &Lake, name: &str, columns: &[&str]) {
    let mut words = vec!["dataset", "register", name];
    words.extend(columns.iter().flat_map(|column| ["--column", *column]));
    lake.json(&words);
}

fn with_rows() -> Lake {
    let lake = Lake::served();
    register(&lake, "t", &COLUMNS);
    lake.json(&["append", "t", &lake.file("t.jsonl", ROWS)]);
    lake
}

fn print(lake: &Lake, query: &str, format: &str) -> String {
    lake.run(&["sql", query, "-o", format]).ok()
}

fn read(lake: &Lake, name: &str) -> String {
    std::fs::read_to_string(lake.root().join(name)).expect("the export")
}

#[test]
fn csv_and_json_lines_load_back_unchanged() {
    let lake = with_rows();
    // An export is in UTC, so it shows an instant that the output changed.
    let exported = |table: &str| {
        let (query, path) = (format!("SELECT * FROM {table} ORDER BY id"), format!("{table}.out"));
        lake.json(&["export", "--sql", &query, &path, "--format", "jsonl"]);
        read(&lake, &path)
    };
    let expected = exported("t");
    lake.json(&["export", "t", "export.csv"]);
    let outputs = [
        ("from_csv", "csv", print(&lake, "SELECT * FROM t", "csv")),
        ("from_json", "jsonl", print(&lake, "SELECT * FROM t", "jsonl")),
        ("from_export", "csv", read(&lake, "export.csv")),
    ];
    for (table, extension, output) in outputs {
        register(&lake, table, &COLUMNS);
        lake.json(&["append", table, &lake.file(&format!("back.{extension}"), &output)]);
        // The result of a query has an empty field for the empty string too.
        let expected = match table {
            "from_csv" => expected.replace(":\"\"", ":null"),
            _ => expected.clone(),
        };
        assert_eq!(exported(table), expected, "{output}");
    }
}

#[test]
fn an_empty_string_beside_other_columns_is_an_empty_field() {
    let output = print(&with_rows(), "SELECT id, text, bytes FROM t WHERE id = 1", "csv");
    assert_eq!(output, "id,text,bytes\n1,,\n");
}

#[test]
fn null_and_the_empty_string_survive_csv_with_one_column() {
    let lake = with_rows();
    let output = print(&lake, "SELECT text FROM t WHERE id < 3 ORDER BY id", "csv");
    assert_eq!(output, "text\n\"\"\n\n");
    register(&lake, "u", &["text:utf8"]);
    lake.json(&["append", "u", &lake.file("u.csv", output)]);
    let rows = lake.rows("SELECT text FROM u ORDER BY text NULLS LAST");
    assert_eq!(rows, json!([{"text": ""}, {"text": null}]));
}

#[test]
fn json_keeps_nan_and_infinity_and_has_decimals_as_numbers() {
    let lake = with_rows();
    let rows = lake.rows("SELECT \"real\", list, money FROM t WHERE id IN (1, 3) ORDER BY id");
    let expected = json!([
        {"real": "NaN", "list": [], "money": -0.01},
        {"real": "-Infinity", "list": [0.1, null, "Infinity"], "money": null},
    ]);
    assert_eq!(rows, expected);
}

#[test]
fn tables_plans_and_errors_escape_control_characters() {
    let lake = with_rows();
    let table = print(&lake, "SELECT 'a\u{1b}[2J\nb\u{9b}' AS \"x\u{7}\"", "table");
    assert!(table.contains("a\\u001b[2J\\nb\\u009b") && table.contains("x\\u0007"), "{table}");
    let plan = print(&lake, "EXPLAIN SELECT id FROM t WHERE text = '\u{1b}[2J'", "table");
    let error = lake.run(&["sql", "SELECT CAST('\u{1b}[2J' AS int)", "-o", "table"]).err;
    for text in [plan, error] {
        assert!(text.contains("[2J") && !text.contains('\u{1b}'), "{text}");
    }
}

#[test]
fn formulas_are_escaped_on_request() {
    let lake = with_rows();
    let query = "SELECT text AS \"@a\", -id AS n, ' +1' AS b, 'x;=1' AS c FROM t WHERE id = 6";
    assert_eq!(print(&lake, query, "csv"), "@a,n,b,c\n=1+1,-6, +1,x;=1\n");
    let escaped = "\"'@a\",n,b,c\n\"'=1+1\",-6,\"' +1\",\"x;=1\"\n";
    assert_eq!(lake.run(&["sql", query, "-o", "csv", "--escape-formulas"]).ok(), escaped);
    lake.json(&["export", "--sql", query, "out.csv", "--escape-formulas"]);
    assert_eq!(read(&lake, "out.csv"), escaped);
}

#[test]
fn formulas_in_records_are_escaped_by_the_environment() {
    let lake = Lake::embedded();
    register(&lake, "t", &["=1+1:utf8"]);
    let mut show = program(lake.root());
    show.args(["dataset", "show", "t", "-o", "csv", "--data-dir", &lake.dir()]);
    let shown = Ran::of(show.env("ALLUVIUM_ESCAPE_FORMULAS", "true").output().expect("runs")).ok();
    assert!(shown.contains("\n\"'=1+1\",utf8,"), "{shown}");
}
