//! The cells of a workbook keep their types.

use std::io::{Cursor, Write as _};

use alluvium_ingest::{DecimalMark, Input, Location, Options, Source, infer_schema_with, open};
use alluvium_types::{DataType, TimeUnit};

use crate::detection::{csv, loaded, with};
use crate::{TestFile, field, parcels, show};

/// Returns an `.xlsx` file. A cell is text, a number after `=`, a time after `@`, or a formula
/// without a result after `?`.
fn workbook(rows: &[&[&str]], properties: &str, styles: &str) -> Vec<u8> {
    of_sheets(&[("One", rows)], properties, styles)
}

fn of_sheets(sheets: &[(&str, &[&[&str]])], properties: &str, styles: &str) -> Vec<u8> {
    let cell = |text: &&str| match text.split_at(1) {
        ("=", number) => format!("<c><v>{number}</v></c>"),
        ("?", formula) => format!("<c><f>{formula}</f><v/></c>"),
        ("@", days) => format!("<c s='1'><v>{days}</v></c>"),
        _ => format!("<c t='inlineStr'><is><t>{text}</t></is></c>"),
    };
    let link = |id: &str, kind: &str, target: &str| {
        let base = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        format!("<Relationship Id='{id}' Type='{base}/{kind}' Target='{target}'/>")
    };
    let (mut parts, mut list, mut links) = (Vec::new(), String::new(), String::new());
    for (n, (name, rows)) in sheets.iter().enumerate() {
        let row = |it: &&[&str]| format!("<row>{}</row>", String::from_iter(it.iter().map(cell)));
        let rows = String::from_iter(rows.iter().map(row));
        let xml = format!("<worksheet><sheetData>{rows}</sheetData></worksheet>");
        parts.push((format!("xl/worksheets/{n}.xml"), xml));
        list += &format!("<sheet name='{name}' sheetId='{n}' r:id='a{n}'/>");
        links += &link(&format!("a{n}"), "worksheet", &format!("worksheets/{n}.xml"));
    }
    let all = |links| format!("<Relationships>{links}</Relationships>");
    let book = format!("<workbook><workbookPr {properties}/><sheets>{list}</sheets></workbook>");
    let formats = "<cellXfs><xf numFmtId='0'/><xf numFmtId='21'/></cellXfs>";
    let common = [
        ("_rels/.rels", all(link("a", "officeDocument", "xl/workbook.xml"))),
        ("xl/_rels/workbook.xml.rels", all(links)),
        ("xl/workbook.xml", book),
        ("xl/styles.xml", format!("<styleSheet>{formats}{styles}</styleSheet>")),
    ];
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in common.map(|(name, xml)| (name.to_owned(), xml)).into_iter().chain(parts) {
        archive.start_file(name, zip::write::SimpleFileOptions::default()).expect("starts");
        archive.write_all(xml.replace('\'', "\"").as_bytes()).expect("writes");
    }
    archive.finish().expect("finishes").into_inner()
}

#[test]
fn text_stays_text_and_a_number_has_no_local_spelling() {
    let rows: [&[&str]; 3] = [
        &["a", "b", "c", "d", "e"],
        &["2.50", "=2.375", "=2.375", "@0.25", "=1e30"],
        &["3E2", "7,5", "NA", "@0.5", "=1"],
    ];
    for options in [
        Options::default(),
        with(|it| (it.decimal, it.separator) = (Some(DecimalMark::Comma), ";".parse().ok())),
    ] {
        let shown = loaded("a.xlsx", workbook(&rows, "", ""), &options).replace(' ', "");
        assert!(shown.starts_with("Utf8Utf8Float64Time64(µs)Float64"), "{shown}");
        assert!(
            shown.contains("|2.50|2.375|2.375|06:00:00|1e30|\n|3E2|7,5||12:00:00|1.0|"),
            "{shown}"
        );
    }
}

#[test]
fn declared_columns_convert_text_cells_and_serials_and_errors_name_the_row() {
    let rows: [&[&str]; 4] = [
        &["id", "city", "weight", "sent"],
        &["=1", "a\nb", "=2.375", "=36526"],
        &["2", "c", "7,5"],
        &["x"],
    ];
    let read = |rows, properties| {
        TestFile::new("a.xlsx", workbook(rows, properties, "")).read(Some(&parcels()))
    };
    for (properties, day) in [("", "2000-01-01"), ("date1904='1'", "2004-01-02")] {
        let shown = show(&read(&rows[..3], properties).expect("loads"));
        assert!(["| 2.375 ", "| 7.5 ", day].iter().all(|it| shown.contains(it)), "{shown}");
    }
    assert_eq!(read(&rows, "").expect_err("has no id").place().0, Some(Location::Line(4)));
}

#[test]
fn a_workbook_in_a_request_may_not_expand_without_limit() {
    let open = |styles: &str| {
        let input = Input::Received(workbook(&[&["id"], &["=1"]], "", styles).into());
        open(&Source { input, format: None }, Some(&parcels()))
    };
    assert_eq!(open("").expect("opens").count(), 1);
    assert!(open(&" ".repeat(1 << 20)).expect_err("is too large").to_string().contains("expands"));
}

#[test]
fn a_formula_without_a_result_is_refused() {
    let file = TestFile::new("a.xlsx", workbook(&[&["id"], &["=1"], &["?A2+1"]], "", ""));
    let error = file.read(Some(&parcels())).expect_err("has no value").to_string();
    assert!(error.contains("row 3, column 1 has no saved result"), "{error}");
}

#[test]
fn an_early_date_is_no_time_and_a_long_time_is_no_date() {
    let dates = workbook(&[&["day"], &["@36526"], &["@-29"], &["@1"]], "", "");
    let expected = csv("day\n2000-01-01\n1899-12-01\n1900-01-01\n");
    assert_eq!(loaded("a.xlsx", dates, &Options::default()), expected);
    let file = TestFile::new("a.xlsx", workbook(&[&["hours"], &["@0.5"], &["@1.25"]], "", ""));
    let error = file.read(None).expect_err("is ambiguous").to_string();
    assert!(error.contains("row 3, column \"hours\" has times both"), "{error}");
    let cut = crate::detection::load(&file, &with(|it| it.skip_footer = Some(1))).expect("loads");
    assert!(cut[0].num_rows() == 1 && show(&cut).contains("12:00:00"));
    let declared = [field("hours", DataType::Duration(TimeUnit::Millisecond), true)];
    let schema = infer_schema_with(&file.source(), &[], &declared).expect("declared").schema;
    let rows = |file: &TestFile| file.read(Some(&schema)).expect("loads");
    assert_eq!(rows(&file), rows(&TestFile::new("a.csv", "hours\n12:00:00\n30:00:00\n")));
    let whole_day = workbook(&[&["hours"], &["@0"], &["@1"]], "", "");
    TestFile::new("a.xlsx", whole_day).read(None).expect_err("is ambiguous");
}

#[test]
fn a_cover_before_a_table_is_not_taken_for_the_data() {
    let read = |sheets: &[_]| loaded("a.xlsx", of_sheets(sheets, "", ""), &Options::default());
    let table: (_, &[&[&str]]) = ("Data", &[&["fruit", "kg"], &["fig", "=4"]]);
    let covers: [(_, &[&[&str]]); 4] = [
        ("One", &[&["Sales"]]),
        ("One", &[&["Sales report"], &["All figures are in thousands of euros."]]),
        ("One", &[&["Sales"], &["Author:", "Ann"], &["Year:", "=2024"]]),
        ("Cover", &[&["Sales"], &["Author", "Ann"]]),
    ];
    for cover in covers {
        assert_eq!(read(&[cover, table]), read(&[table]), "{cover:?}");
    }
    let list: (_, &[&[&str]]) = ("One", &[&["review"], &["It was better than I had hoped."]]);
    assert_eq!(read(&[list, table]), read(&[list]));
    assert!(read(&[covers[1], list]).contains("Sales report"));
}
