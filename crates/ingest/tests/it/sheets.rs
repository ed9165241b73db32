//! The cells of a workbook keep their types.

use std::io::{Cursor, Write as _};

use alluvium_ingest::{DecimalMark, Input, Location, Options, Source, infer_schema_with, open};
use alluvium_types::{DataType, TimeUnit};

use crate::detection::{csv, loaded, with};
use crate::{TestFile, field, parcels, show};

/// Returns an `.xlsx` file. A cell is text, a number after `=`, a time after `@`, or a formula
/// without a result after `?`.
fn workbook(rows: &[&[&str]], properties: &str, styles: &str) -> Vec<u8> {
    let cell = |text: &&str| match text.split_at(1) {
        ("=", number) => format!("<c><v>{number}</v></c>"),
        ("?", formula) => format!("<c><f>{formula}</f><v/></c>"),
        ("@", days) => format!("<c s='1'><v>{days}</v></c>"),
        _ => format!("<c t='inlineStr'><is><t>{text}</t></is></c>"),
    };
    let rows = String::from_iter(
        rows.iter().map(|it| format!("<row>{}</row>", String::from_iter(it.iter().map(cell)))),
    );
    let link = |kind, target| {
        let base = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        let link = format!("<Relationship Id='a' Type='{base}/{kind}' Target='{target}'/>");
        format!("<Relationships>{link}</Relationships>")
    };
    let sheets = "<sheets><sheet name='One' sheetId='1' r:id='a'/></sheets>";
    let formats = "<cellXfs><xf numFmtId='0'/><xf numFmtId='21'/></cellXfs>";
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in [
        ("_rels/.rels", link("officeDocument", "xl/workbook.xml")),
        ("xl/_rels/workbook.xml.rels", link("worksheet", "worksheets/one.xml")),
        ("xl/workbook.xml", format!("<workbook><workbookPr {properties}/>{sheets}</workbook>")),
        ("xl/styles.xml", format!("<styleSheet>{formats}{styles}</styleSheet>")),
        ("xl/worksheets/one.xml", format!("<worksheet><sheetData>{rows}</sheetData></worksheet>")),
    ] {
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
