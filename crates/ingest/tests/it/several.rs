//! Folders, patterns and partitions, and rows that are set aside.

use std::path::Path;
use std::sync::Arc;

use alluvium_ingest::{Options, find_files, infer_table, open_with};
use arrow::array::{ArrayRef, Int64Array, RecordBatch};

use crate::formats::parquet_file;
use crate::{TestFile, parcels, show};

#[expect(clippy::disallowed_methods, reason = "a test's file need not survive a power cut")]
fn write(root: &Path, name: &str, content: impl AsRef<[u8]>) {
    let path = root.join(name);
    std::fs::create_dir_all(path.parent().expect("is in a folder")).expect("creates");
    std::fs::write(path, content).expect("writes");
}

#[test]
fn the_files_of_a_folder_share_their_columns_and_get_their_partitions() {
    let dir = tempfile::tempdir().expect("temporary directory");
    write(dir.path(), "year=2024/city=K%C3%B6ln/a.csv", "id,n\n1,2\n");
    write(
        dir.path(),
        "year=2025/city=__HIVE_DEFAULT_PARTITION__/b.jsonl",
        r#"{"ID":2,"n":2.5,"x":true}"#,
    );
    for ignored in ["_SUCCESS", ".a.csv.crc", "README.md", "_temporary/c.csv"] {
        write(dir.path(), ignored, "id\n9\n");
    }
    let files = find_files(&[dir.path().to_owned(), dir.path().join("*/*/a.csv")]).expect("finds");
    let options = Options::default();
    let schema = infer_table(&files, &[], &[], &options).expect("infers").schema;
    let readers = files.iter().map(|file| open_with(file, &schema, &options).expect("opens"));
    let batches: Vec<_> = readers.flatten().collect::<Result<_, _>>().expect("reads");
    let expected = "\
+----+-----+------+------+------+
| id | n   | x    | year | city |
+----+-----+------+------+------+
| 1  | 2.0 |      | 2024 | Köln |
| 2  | 2.5 | true | 2025 |      |
+----+-----+------+------+------+";
    assert_eq!(show(&batches), expected);

    let error = find_files(&[dir.path().join("*.parquet")]).expect_err("matches nothing");
    assert!(error.to_string().starts_with("no CSV, JSON, Parquet, Arrow or Excel files found"));
    write(dir.path(), "_delta_log/0.json", "{}");
    let error = find_files(&[dir.path().to_owned()]).expect_err("may have deleted rows");
    assert!(error.to_string().contains("is a Delta Lake table"));
}

#[test]
fn bad_rows_are_set_aside_with_their_lines_in_every_format() {
    let ids: ArrayRef = Arc::new(Int64Array::from(vec![Some(1), None, None, Some(4)]));
    let parquet = parquet_file(&RecordBatch::try_from_iter([("id", ids)]).expect("a column"));
    let json = "{\"id\":1}\n{\"id\":2,\"weight\":\"x\"}\n{\n{\"id\":4}\n";
    let mut options = Options::default();
    options.rejects_rows = true;
    for (name, content, lines, text) in [
        ("a.csv", &b"id,weight\n1,\n2,\"x\"\n3\n4,\n"[..], [3, 4], Some("2,\"x\"")),
        ("a.jsonl", json.as_bytes(), [2, 3], Some("{\"id\":2,\"weight\":\"x\"}")),
        ("a.parquet", &parquet, [2, 3], None),
    ] {
        let file = TestFile::new(name, content);
        let mut reader = open_with(&file.source().into(), &parcels(), &options).expect("opens");
        let batch = reader.next().expect("a batch").expect("is read");
        assert_eq!(**batch.column(0), Int64Array::from(vec![1, 4]), "{name}");
        let rejected = reader.take_rejected();
        assert_eq!(rejected.iter().map(|row| row.at.number()).collect::<Vec<_>>(), lines);
        assert_eq!(rejected[0].text.as_deref(), text);
    }
    // One stray comma must not turn 1.250 into 1250, with the other rows rejected.
    let mixed = TestFile::new("a.csv", "id;weight\n1;1,5\n2;2.5\n3;1.250\n");
    let mut reader = open_with(&mixed.source().into(), &parcels(), &options).expect("opens");
    reader.next().expect("a batch").expect_err("the column has both marks");
    let unclosed = TestFile::new("a.csv", "id,city\n1,\"a\n2,b\n");
    let mut reader = open_with(&unclosed.source().into(), &parcels(), &options).expect("opens");
    reader.next().expect("a batch").expect_err("a stray quote swallows other rows");
}

#[test]
fn objects_are_selected_as_files_are() {
    let keys = [
        "a/1.csv",
        "a/_tmp/2.csv",
        "a/b/3.csv",
        "a/notes.txt",
        "ab/4.csv",
        "d/_delta_log/0.json",
        "d/5.parquet",
    ];
    let find = |wanted| {
        alluvium_ingest::find_objects("s3://b", wanted, keys)
            .map(|found| Vec::from_iter(found.into_iter().map(|(key, _)| key)).join(" "))
    };
    for (wanted, found) in [
        ("a", "a/1.csv a/b/3.csv"),
        ("a*/?.csv", "a/1.csv ab/4.csv"),
        ("a/**/*.csv", "a/1.csv a/b/3.csv"),
        ("a/_tmp", "a/_tmp/2.csv"),
        ("a/notes.txt", "a/notes.txt"),
    ] {
        assert_eq!(find(wanted).expect(wanted), found);
    }
    assert!(
        find("d").expect_err("has deleted rows").to_string().starts_with("s3://b/d is a Delta")
    );
    find("a/*.json").expect_err("has no files");
}
