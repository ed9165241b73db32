//! Text files as people save them give the rows of the clean file, or name what is ambiguous.

use std::io::Write as _;

use alluvium_ingest::{
    DateOrder, DecimalMark, Error, Options, SAMPLE_BYTES, infer_table, open_with,
};
use alluvium_types::{DataType, Schema, TimeUnit};
use arrow::array::RecordBatch;

use crate::{TestFile, field, show};

const CLEAN: &str = "id,city,price,day\n1,Köln,1234.5,2024-03-04\n2,,,2024-12-25\n";

/// Infers the columns and then loads the file, as two separate commands would.
pub(crate) fn load(file: &TestFile, options: &Options) -> Result<Vec<RecordBatch>, Error> {
    let file = file.source().into();
    let schema = infer_table(std::slice::from_ref(&file), &[], &[], options)?.schema;
    open_with(&file, &schema, options)?.collect()
}

/// Returns the types and the values.
pub(crate) fn loaded(name: &'static str, content: impl AsRef<[u8]>, options: &Options) -> String {
    let text = String::from_utf8_lossy(content.as_ref()).into_owned();
    let batches = load(&TestFile::new(name, content), options).expect(&text);
    let schema = batches[0].schema();
    let types: Vec<_> = schema.fields().iter().map(|it| it.data_type().to_string()).collect();
    format!("{}\n{}", types.join(" "), show(&batches))
}

pub(crate) fn with(set: impl FnOnce(&mut Options)) -> Options {
    let mut options = Options::default();
    set(&mut options);
    options
}

pub(crate) fn csv(content: impl AsRef<[u8]>) -> String {
    loaded("a.csv", content, &Options::default())
}

pub(crate) fn refused(content: impl AsRef<[u8]>) -> String {
    let file = TestFile::new("a.csv", content);
    let error = load(&file, &Options::default()).expect_err("is refused");
    file.plain(&format!("{error}; {}", error.hint().unwrap_or_default()))
}

#[test]
fn separators_titles_empty_rows_and_local_spellings_give_the_clean_rows() {
    assert!(csv(CLEAN).starts_with("Int64 Utf8 Float64 Date32"));
    for variant in [
        CLEAN.replace(',', ";"),
        CLEAN.replace(',', "\t").replace('\n', "\r\n"),
        CLEAN.replace(',', "|").replace('\n', "\r"),
        format!("sep=;\n{}", CLEAN.replace(',', ";")),
        format!("Prices\n{CLEAN}"),
        format!("\"Prices\" of March, 2024\nby Ann, Bob, Cy, Di and Ed, too\n\n{CLEAN}"),
        format!("Prices,,,\n,,,\n{CLEAN},,,\n \n,,,\n"),
        format!("# one\n# two\n{CLEAN}"),
        CLEAN.replace('\n', ",,\n"),
        CLEAN.lines().map(|line| format!(",{line}\n")).collect(),
        CLEAN.replace("id,city", " id , city").replace(",1234.5", ", 1234.5 "),
        CLEAN.replace(',', ", ").replace("Köln", "\"Köln\""),
        CLEAN.replace("2,,,", "2,,NA,"),
        CLEAN.replace("2,,,", "2,NULL,NULL,"),
        CLEAN
            .replace("2,,,", "2,NA,NA,")
            .replace("Köln", "\"Köln\"")
            .replace("id,city,price,day", r#""id","city","price","day""#),
        CLEAN.replace("2,,,", "2,\\N,\\N,"),
        CLEAN.replace("1234.5", "\"1,234.5\""),
        "id;city;price;day\n1;Köln;1.234,5;04.03.2024\n2;;;25.12.2024\n".to_owned(),
        "id,city,price,day\n1,Köln,\"1234,5\",4/3/2024\n2,,,25/12/2024\n".to_owned(),
        "id,city,price,day\n1,Köln,1234.5,3/4/2024\n2,,,12/25/2024\n".to_owned(),
        "id,city,price,day\n1,Köln,1234.5,Mar 4 2024\n2,,,25-Dec-2024\n".to_owned(),
    ] {
        assert_eq!(csv(&variant), csv(CLEAN), "{variant}");
    }
}

#[test]
fn encodings_and_compressions_give_the_clean_rows() {
    let units = || format!("\u{feff}{CLEAN}").encode_utf16().collect::<Vec<_>>().into_iter();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(CLEAN.as_bytes()).expect("compresses");
    let gzip = gzip.finish().expect("finishes");
    for variant in [
        units().flat_map(u16::to_le_bytes).collect(),
        units().flat_map(u16::to_be_bytes).collect(),
        units().skip(1).flat_map(u16::to_le_bytes).collect(),
        encoding_rs::WINDOWS_1252.encode(CLEAN).0.into_owned(),
        zstd::encode_all(CLEAN.as_bytes(), 1).expect("compresses"),
        gzip.clone(),
    ] {
        assert_eq!(csv(variant), csv(CLEAN));
    }
    let error = load(&TestFile::new("a.csv.gz", &gzip[..gzip.len() - 3]), &Options::default());
    assert_eq!(error.expect_err("is cut").kind(), alluvium_types::ErrorKind::InvalidArgument);
}

#[test]
fn an_encoding_that_is_not_western_must_be_named() {
    let cyrillic = encoding_rs::WINDOWS_1251.encode("id,city\n1,Москва\n").0;
    assert!(
        refused(&cyrillic).ends_with("not valid UTF-8; name the file's encoding with --encoding")
    );
    let mut options = Options::default();
    options.encoding = "windows-1251".parse().ok();
    assert_eq!(loaded("a.csv", cyrillic, &options), csv("id,city\n1,Москва\n"));
}

#[test]
fn an_ambiguous_file_is_refused_with_the_flag_that_settles_it() {
    let (dates, numbers) = ("id,day\n1,01/01/2025\n2,03/04/2025\n", "id;n\n1;1,234\n");
    assert_eq!(
        refused(dates),
        "line 3, column \"day\": the date \"03/04/2025\" is ambiguous: day or month first; \
         use --date-order dmy or --date-order mdy"
    );
    assert!(refused(numbers).ends_with("use --decimal comma or --decimal point"));
    assert!(refused("a,b;c\n1,2;3\n").ends_with("',' or ';'; use --separator"));
    let mut options = Options::default();
    (options.date_order, options.decimal) = (Some(DateOrder::MonthFirst), Some(DecimalMark::Point));
    assert_eq!(loaded("a.csv", dates, &options), csv("id,day\n1,2025-01-01\n2,2025-03-04\n"));
    assert_eq!(loaded("a.csv", numbers, &options), csv("id,n\n1,1234\n"));
}

#[test]
fn what_only_resembles_a_local_spelling_keeps_its_text() {
    for values in [
        ["NA", "DE"],
        ["192.168.100.200", "172.100.100.100"],
        ["\"1,234\"", "\"100,200\""],
        ["13/01/2024", "01/13/2024"],
    ] {
        let [first, second] = values;
        let result = csv(format!("id,v\n1,{first}\n2,{second}\n"));
        assert!(
            result.starts_with("Int64 Utf8") && result.contains(first.trim_matches('"')),
            "{result}"
        );
    }
    // A short header is not a title, and neither is the name of the only column.
    assert!(refused("id,city\n1,a,x\n2,b,y\n").starts_with("line 2: found 3 fields"));
    assert!(refused("name\nSmith, John\nDoe, Jane\n").starts_with("line 2: found 2 fields"));
    assert_eq!(csv(",id\n0,7\n"), csv("column_1,id\n0,7\n"));
    assert_eq!(csv("id,ID\n1,2\n"), csv("id,ID_2\n1,2\n"));
}

#[test]
fn values_beyond_the_sample_decide_types_and_spellings() {
    let last_row = |early: &str, late: &[u8]| {
        let rows = early.repeat(SAMPLE_BYTES / early.len() + 1);
        let file = TestFile::new("a.csv", [b"a;b\n", rows.as_bytes(), late].concat());
        let batches = load(&file, &Options::default()).expect("loads");
        let last = batches.last().expect("has rows");
        let shown = show(&[batches[0].slice(0, 1), last.slice(last.num_rows() - 1, 1)]);
        shown.lines().skip(3).take(2).flat_map(str::split_whitespace).collect::<String>()
    };
    assert_eq!(last_row("1;0000000000000000\n", b"x;K\xf6ln\n"), "|1|0000000000000000||x|Köln|");
    assert_eq!(last_row("7;03/04/2025\n", b"7,5;30/04/2025\n"), "|7.0|2025-04-03||7.5|2025-04-30|");
}

#[test]
fn json_loads_as_lines_arrays_and_indented_objects_with_any_mix_of_kinds() {
    let json = |text: &str| loaded("a.json", text, &Options::default());
    let expected = json("{\"a\":\"Up\",\"b\":null}\n{\"a\":\"{\\\"n\\\": 1}\"}\n");
    assert!(expected.starts_with("Utf8 Utf8"));
    assert_eq!(json("\u{feff} [{\"a\":\"Up\",\"b\":null},\n{\"A\":{\"n\": 1}}]"), expected);
    assert_eq!(json("{\n \"a\": \"Up\",\n \"b\": null\n}\n{\n \"a\": {\"n\": 1}\n}"), expected);
}

#[test]
fn a_word_that_marks_null_among_numbers_stays_a_word_in_text() {
    let text = "code,n\nNA,1\nNone,NA\nZA,None\n";
    assert_eq!(csv(text), csv("code,n\n\"NA\",1\n\"None\",\nZA,\n"));
    let listed = with(|it| it.nulls = Some(vec!["NA".into(), "None".into()]));
    assert_eq!(loaded("a.csv", text, &listed), csv("code,n\n,1\nNULL,NULL\nZA,\n"));
}

#[test]
fn a_given_date_order_applies_to_dates_with_points() {
    let options = with(|it| it.date_order = Some(DateOrder::MonthFirst));
    assert_eq!(
        loaded("a.csv", "d\n05.06.2021\n12.31.2021\n", &options),
        csv("d\n2021-05-06\n2021-12-31\n")
    );
}

#[test]
fn a_point_that_may_group_thousands_is_ambiguous() {
    for text in ["k;n\na;4.500\nb;12\n", "k,n\na,4.500\nb,12\n", "k\tn\na\t4.501\nb\t12\n"] {
        assert!(refused(text).ends_with("use --decimal comma or --decimal point"), "{text}");
        let table = Schema {
            fields: vec![field("k", DataType::Utf8, true), field("n", DataType::Float64, true)],
            key_columns: Vec::new(),
        };
        let read = TestFile::new("a.csv", text).read(Some(&table));
        assert!(matches!(read, Err(Error::AmbiguousNumber { .. })), "{text}");
        assert!(
            loaded("a.csv", text, &with(|it| it.decimal = Some(DecimalMark::Comma)))
                .contains("| 450")
        );
    }
    for text in ["k;n\na;4.500\nb;0.125\n", "k,n\na,4.500\nb,1.250\n", "k,n\na,4.501\nb,12\n"] {
        assert!(csv(text).contains("| 4.5"), "{text}");
    }
}

#[test]
fn other_latin_code_pages_are_not_taken_for_windows_1252() {
    use encoding_rs::{
        ISO_8859_2, MACINTOSH, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252, WINDOWS_1254,
    };
    let file = |word| format!("id,word\n1,{word}\n");
    for (encoding, words) in [
        (WINDOWS_1250, "Poznań Białystok Michał Plzeň Přerov Győr Petrović Česko Braşov Bacău"),
        (ISO_8859_2, "Śląsk Košice"),
        (WINDOWS_1254, "Muğla İzmir"),
        (WINDOWS_1251, "Уфа да"),
        (MACINTOSH, "Zürich Köln"),
    ] {
        for word in words.split(' ') {
            let read =
                load(&TestFile::new("a.csv", encoding.encode(&file(word)).0), &Options::default());
            assert!(read.expect_err(word).hint().is_some_and(|hint| hint.contains("--encoding")));
        }
    }
    for word in
        "Genève España São Tromsø Næstved Größe più août cœur £5 (£m) poème m³ 1º l’été “so” Bjørn"
            .split(' ')
    {
        assert_eq!(csv(WINDOWS_1252.encode(&file(word)).0), csv(file(word)));
    }
}

#[test]
fn a_declared_date_takes_the_serials_of_a_spreadsheet() {
    let read = |data_type, text: &str| {
        let table = Schema { fields: vec![field("d", data_type, true)], key_columns: Vec::new() };
        TestFile::new("a.csv", format!("d\n{text}\n")).read(Some(&table)).map(|it| show(&it))
    };
    assert!(read(DataType::Date32, "36526").expect("a date").contains("2000-01-01"));
    let time = read(DataType::Timestamp(TimeUnit::Second, None), "36526.35417");
    assert!(time.expect("a time").contains("2000-01-01T08:30:00 "));
    for text in ["2024", "36526.5", "946684800"] {
        read(DataType::Date32, text).expect_err(text);
    }
}

#[test]
fn json_may_have_bare_nan_and_infinity() {
    let json = |text: &str| loaded("a.json", text, &Options::default());
    assert_eq!(
        json(r#"{"a":NaN,"b":"\" NaN","c":-Infinity}"#),
        csv("a,b,c\nNaN,\"\"\" NaN\",-inf\n")
    );
    assert!(json(r#"[{"a":[1,Infinity]}]"#).contains("[1.0, inf]"));
    for text in [r#"{"a":1NaN}"#, r#"{"a":NaN1}"#, r#"{"a":Nan}"#] {
        load(&TestFile::new("a.json", text), &Options::default()).expect_err(text);
    }
}

#[test]
fn commas_in_the_header_do_not_make_decimal_commas_separators() {
    for text in [
        "Length, m\tMass, kg\n1,5\t4,50\n",
        "Name, first;Sum, EUR\nMeier, Anna;4,50\n",
        "Name, first;Sum, EUR\nMeier, Anna;4,50 €\n",
        "Length, m\tMass, kg\n1,5\t4,50\nend\n",
    ] {
        assert!(refused(text).starts_with("the separator of a.csv is ambiguous"), "{text}");
    }
}

#[test]
fn a_year_of_two_digits_needs_a_given_order() {
    let text = "day,n\n03/04/69,1\n5 Mar 70,2\n";
    let given = with(|it| it.date_order = Some(DateOrder::DayFirst));
    assert_eq!(loaded("a.csv", text, &given), csv("day,n\n2069-04-03,1\n1970-03-05,2\n"));
    assert!(csv(text).starts_with("Utf8 Int64"));
    assert!(loaded("a.csv", "version,n\n1.2.10,1\n", &given).starts_with("Utf8 Int64"));
}

#[test]
fn a_declared_number_takes_currency_signs_brackets_and_spaced_thousands() {
    let fields = vec![field("v", DataType::Decimal128(10, 2), true)];
    let schema = Schema { fields, key_columns: Vec::new() };
    let read = |text: &str| {
        let file = TestFile::new("a.csv", format!("v\n\"{text}\"\n"));
        file.read(Some(&schema)).map(|it| show(&it)).ok()
    };
    for (text, plain) in [
        ("$1,234.50", "1234.5"),
        ("1.234,50 €", "1234.5"),
        ("(12.50)", "-12.5"),
        ("($12.50)", "-12.5"),
        ("$ (12.50)", "-12.5"),
        ("-£5", "-5"),
        ("1 234 567", "1234567"),
        ("1'234", "1234"),
    ] {
        assert_eq!(read(text), Some(read(plain).expect(plain)), "{text}");
    }
    for text in ["$1,234", "(-5)", "$5€", "12 34", "(5", "$", "()", "5%"] {
        assert_eq!(read(text), None, "{text}");
    }
    assert!(csv("v,w\n$5,1 234\n").starts_with("Utf8 Utf8"));
}

#[test]
fn quotes_mean_text_only_beside_unquoted_numbers() {
    for (text, types) in [
        ("v,n\n\"1.10\",1\n\"1.1\",2\n", "Utf8 Int64"),
        ("v,n\n\"1.10\",\"1\"\n", "Float64 Int64"),
        ("v,n\n\"1.10\",1\n1.5,2\n", "Float64 Int64"),
        ("v,n\n\"1,234.50\",1\n\"4.5\",2\n", "Float64 Int64"),
        ("v,n\n\"2024-05-01\",1\n", "Date32 Int64"),
    ] {
        assert!(csv(text).starts_with(types), "{text}: {}", csv(text));
    }
}

#[test]
fn a_decimal_comma_makes_no_two_texts_equal() {
    let lists = "v;n\n4,20;1\n4,2;2\n";
    assert!(csv(lists).starts_with("Utf8 Int64"));
    assert!(csv("v;n\n4,20;1\n4,5;2\n").starts_with("Float64 Int64"));
    let comma = with(|it| it.decimal = Some(DecimalMark::Comma));
    assert!(loaded("a.csv", lists, &comma).starts_with("Float64 Int64"));
}

#[test]
fn json_that_no_struct_can_hold_is_kept_as_json() {
    for value in [r#"{"a":1,"A":2}"#, r#"{"":1}"#, r#"[{"a":[{"b":[{"c":[{"d":[1]}]}]}]}]"#] {
        let shown = loaded("a.jsonl", format!("{{\"v\":{value}}}\n"), &Options::default());
        assert!(shown.starts_with("Utf8\n") && shown.contains(value), "{shown}");
    }
}
