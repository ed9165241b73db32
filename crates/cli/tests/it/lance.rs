//! Lance tables, as pylance and LanceDB read them.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::{Lake, index_of, parse};

mod slow;

const CREATE: &str = "CREATE TABLE docs (id BIGINT PRIMARY KEY, body TEXT, embedding vector(2))";
const INSERT: &str =
    "INSERT INTO docs VALUES (1, 'one', '[1,0]'), (2, 'two', '[0,1]'), (3, NULL, '[0.5,0.5]')";
const ALL: &str = "SELECT * FROM docs ORDER BY id";
const DESCRIBE: &str =
    "SELECT lance_location, lance_index FROM system.datasets WHERE name = 'docs'";

/// `lance_reader.py`, which ends when its input is closed.
struct Reader {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Reader {
    fn start(configure: impl FnOnce(&mut Command)) -> Self {
        let python = std::env::var("ALLUVIUM_PYTHON").unwrap_or_else(|_| "python3".to_owned());
        let mut command = Command::new(python);
        command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/lance_reader.py"));
        configure(command.env_clear().stdin(Stdio::piped()).stdout(Stdio::piped()));
        let mut child = command.spawn().expect("it starts");
        let output = BufReader::new(child.stdout.take().expect("piped"));
        Self { child, output }
    }

    fn request(&mut self, request: &Value) -> Value {
        writeln!(self.child.stdin.as_mut().expect("piped"), "{request}").expect("it reads");
        let mut line = String::new();
        self.output.read_line(&mut line).expect("it responds");
        parse(&line)
    }

    fn read(&mut self, location: &str) -> Value {
        self.request(&json!({ "location": location }))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// Polls for up to a minute, until `check` succeeds.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "the test waits for another process")]
pub(crate) fn eventually<T>(mut check: impl FnMut() -> Result<T, String>) -> T {
    let mut last = String::new();
    for _ in 0..600 {
        match check() {
            Ok(found) => return found,
            Err(why) => last = why,
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("timed out: {last}");
}

/// Waits until a node reports a Lance version at or above `index`, and returns its location.
#[track_caller]
fn location_at(index: u64, query: impl Fn(&str) -> Value) -> String {
    eventually(|| {
        let row = query(DESCRIBE)[0].clone();
        let is_there = row["lance_index"].as_u64().is_some_and(|shown| index <= shown);
        let location = row["lance_location"].as_str().filter(|_| is_there);
        location.map(str::to_owned).ok_or_else(|| format!("index {index} is not in {row}"))
    })
}

#[test]
fn pylance_and_lancedb_read_the_live_rows_until_lance_is_turned_off() {
    let (mut lake, mut reader) = (Lake::served(), Reader::start(|_| {}));
    lake.json(&["sql", CREATE]);
    lake.json(&["sql", INSERT]);
    let enabled = index_of(&lake.json(&["sql", "ALTER TABLE docs SET (lance = 'on')"]));
    let location = location_at(enabled, |sql| lake.rows(sql));
    assert_eq!(reader.read(&location)["rows"], lake.rows(ALL));

    let deleted = index_of(&lake.json(&["sql", "DELETE FROM docs WHERE id = 1"]));
    location_at(deleted, |sql| lake.rows(sql));
    let found = reader.read(&location);
    assert_eq!(found["rows"], lake.rows(ALL));
    assert_eq!(found["index"], lake.rows(DESCRIBE)[0]["lance_index"]);
    let found = reader.request(&json!({ "location": location, "near": [1.0, 0.0] }));
    assert_eq!(found, json!({ "rows": lake.rows(ALL), "nearest": 3 }));
    let verified = lake.json(&["verify"]);
    assert_eq!((&verified["damage"], &verified["lance_tables"]), (&json!([]), &json!(1)));

    // Without a server, each command leaves the table up to date.
    assert_eq!(lake.server().terminate().0, Some(0));
    lake.json(&["sql", "ALTER TABLE docs RENAME COLUMN body TO title"]);
    assert_eq!(reader.read(&location)["rows"], lake.rows(ALL));
    assert_eq!(lake.json(&["verify"])["lance_tables"], 1);
    lake.json(&["sql", "ALTER TABLE docs SET (lance = 'off')"]);
    assert_eq!(objects(Path::new(&location)), Vec::<std::path::PathBuf>::new());
}

#[test]
fn a_renamed_table_takes_its_twins_and_indexes_to_the_new_name() {
    let (mut lake, mut reader) = (Lake::served(), Reader::start(|_| {}));
    for statement in [CREATE, INSERT, "CREATE INDEX by_body ON docs (body)"] {
        lake.json(&["sql", statement]);
    }
    lake.json(&["optimize", "docs"]);
    // Without a server, each command leaves the table up to date.
    assert_eq!(lake.server().terminate().0, Some(0));
    let location = || {
        let rows = lake.rows("SELECT lance_location FROM system.datasets");
        rows[0]["lance_location"].as_str().expect("a path").to_owned()
    };
    let files = |location: &str| -> Vec<_> {
        let parts = ["data", "_indices"].map(|part| objects(&Path::new(location).join(part)));
        parts
            .iter()
            .flatten()
            .map(|it| it.strip_prefix(location).expect("below").to_owned())
            .collect()
    };
    let (old, rows) = (location(), lake.rows(ALL));
    let before = files(&old);
    lake.json(&["sql", "ALTER TABLE docs RENAME TO papers"]);
    let new = location();
    assert_eq!(new, old.replace("docs.lance", "papers.lance"));
    assert_eq!((files(&new), Path::new(&old).exists()), (before, false));
    assert_eq!(reader.read(&new)["rows"], rows);
    assert_eq!(lake.json(&["verify"])["damage"], json!([]));
}

/// Returns the files below a directory, which need not exist.
pub(crate) fn objects(directory: &Path) -> Vec<std::path::PathBuf> {
    let paths = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path());
    let mut found: Vec<_> =
        paths.flat_map(|path| if path.is_dir() { objects(&path) } else { vec![path] }).collect();
    found.sort();
    found
}
