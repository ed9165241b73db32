//! Indexes and search through the command line and HTTP.

use std::process::Command;

use alluvium_client::{AttemptError, Connection, Options, v1};
use futures::TryStreamExt as _;
use serde_json::{Value, json};

use crate::support::{Lake, Ran, index_of, parse};

/// Creates `docs`: row `n` is at `[n, 1]`, and only rows 7 and 200 mention a delta.
fn load(lake: &Lake) -> u64 {
    let columns = ["--column", "id:int64", "--column", "body:utf8", "--column", "e:vector(2)"];
    lake.json(&[&["dataset", "register", "docs", "--key", "id"][..], &columns].concat());
    let row = |id: i32| {
        let body = if [7, 200].contains(&id) { "river delta" } else { "mountain lake" };
        format!("{}\n", json!({"id": id, "body": body, "e": [id, 1]}))
    };
    let file = lake.file("docs.ndjson", (0..300).map(row).collect::<String>());
    index_of(&lake.json(&["append", "docs", &file]))
}

#[track_caller]
fn ids(result: &Value) -> Vec<i64> {
    let rows = result["rows"].as_array().unwrap_or_else(|| panic!("no rows in {result}"));
    rows.iter().map(|row| row["id"].as_i64().expect("an id")).collect()
}

#[test]
fn the_command_line_optimizes_and_searches_with_and_without_a_server() {
    for lake in Lake::both() {
        let loaded = load(&lake).to_string();
        let script = "CREATE INDEX ON docs USING hnsw (e); CREATE INDEX ON docs USING fts (body); \
                      DELETE FROM docs WHERE id = 6";
        lake.run(&["sql", script]).ok();
        lake.json(&["optimize", "docs"]);
        let mut again = lake.json(&["optimize", "docs"]);
        again.as_object_mut().expect("a record").remove("index");
        let nothing = json!({"files_in": 0, "files_out": 0, "rows_hidden": 0, "segments_built": 0});
        assert_eq!(again, nothing);

        let search = |args: &[&str]| lake.json(&[&["search", "docs"], args].concat());
        let nearest = search(&["--vector", "[6.25,1]", "-k", "2"]);
        assert_eq!(nearest["columns"], json!(["id", "body", "_distance"]));
        assert_eq!(ids(&nearest), [7, 5]);
        assert_eq!(ids(&search(&["--vector", "[6.25,1]", "-k", "1", "--as-of", &loaded])), [6]);
        let words = search(&["delta", "--where", "id > 100", "--columns", "id"]);
        assert_eq!((ids(&words), &words["columns"]), (vec![200], &json!(["id", "_score"])));
        assert_eq!(ids(&search(&["delta", "--vector", "[199,1]", "-k", "1"])), [200]);

        let cases: [(&[&str], i32, &str); 3] = [
            (&["search", "docs", "--vector", "[1,"], 2, "USAGE"),
            (&["search", "docs", "--vector", "[1,2,3]"], 1, "INVALID_ARGUMENT"),
            (&["optimize", "none"], 1, "NOT_FOUND"),
        ];
        let with_vectors = lake.error(1, &["append", "docs", "docs.ndjson", "--embed", "body"]);
        assert!(with_vectors["message"].to_string().contains("embeddings"), "{with_vectors}");
        for (args, code, kind) in cases {
            assert_eq!(lake.error(code, args)["kind"], kind, "{args:?}");
        }
    }
}

/// Sends `request`, such as `GET stats/docs`, and returns the status and the body.
fn curl(lake: &Lake, request: &str, body: &Value, accept: &str) -> (u16, String) {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let url = &lake.server.as_ref().expect("a server runs").url;
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--noproxy", "*", "-w", "\n%{http_code}", "-X", method]);
    curl.args(["-H", &format!("Accept: {accept}"), &format!("{url}/vectors/lance/{path}")]);
    if !body.is_null() {
        curl.args(["--json", &body.to_string()]);
    }
    let printed = Ran::of(curl.output().expect("curl starts")).ok();
    let (body, status) = printed.rsplit_once('\n').expect("a status line");
    (status.parse().expect("a status"), body.to_owned())
}

#[track_caller]
fn send(lake: &Lake, request: &str, body: Value, expected: u16) -> Value {
    let (status, response) = curl(lake, request, &body, "application/json");
    assert_eq!(status, expected, "{request} {body}: {response}");
    parse(&response)
}

#[test]
fn http_indexes_searches_and_fetches() {
    let lake = Lake::served();
    load(&lake);
    let options = json!({"m": 8, "autotune": false});
    let hnsw = json!({"column": "e", "method": "hnsw", "metric": "l2", "options": options});
    send(&lake, "POST index/docs", hnsw, 201);
    let fts = json!({"column": "body", "method": "fts", "name": "By \"words\""});
    send(&lake, "POST index/docs", fts, 201);
    send(&lake, "POST optimize/docs", Value::Null, 200);
    assert_eq!(send(&lake, "POST optimize/docs", Value::Null, 200)["segments_built"], 0);
    let stats = send(&lake, "GET stats/docs", Value::Null, 200);
    assert_eq!((&stats["rows"], &stats["lance"]), (&json!(300), &json!(true)), "{stats}");
    let indexes = stats["indexes"].as_array().expect("a list").iter();
    let mut covered: Vec<_> =
        indexes.map(|index| (index["name"].as_str(), index["coverage"].clone())).collect();
    covered.sort_by_key(|(name, _)| *name);
    assert_eq!(covered, [(Some("By \"words\""), json!(1.0)), (Some("docs_e_idx"), json!(1.0))]);

    let row = json!({"id": 7, "body": "estuary", "e": [500.0, 1.0]});
    let written = index_of(&send(&lake, "POST append/docs?upsert=true", json!([row]), 200));
    for (search, expected) in [
        (json!({"vector": [490, 1], "k": 2, "local": true, "at_least": written}), vec![7, 299]),
        (json!({"vector": [490, 1], "k": 1, "filter": "id < 5", "exact": true}), vec![4]),
        (json!({"text": "delta"}), vec![200]),
        (json!({"text": "delta", "filter": "docs.id > 1"}), vec![200]),
        (json!({"text": "delta", "vector": [199, 1], "k": 1}), vec![200]),
    ] {
        assert_eq!(
            ids(&send(&lake, "POST search/docs", search.clone(), 200)),
            expected,
            "{search}"
        );
    }
    assert_eq!(send(&lake, "GET doc/docs?id=7", Value::Null, 200)["rows"], json!([row]));
    let csv = curl(&lake, "GET doc/docs?id=estuary&column=body", &Value::Null, "text/csv");
    assert!(csv.0 == 200 && csv.1.starts_with("id,body,e\n7,estuary,"), "{csv:?}");

    lake.json(&["sql", "CREATE TABLE other (id bigint)"]);
    let hnsw_with =
        |options| json!({"column": "e", "method": "hnsw", "name": "i", "options": options});
    for (request, body, status) in [
        ("GET doc/docs?id=300", Value::Null, 404),
        ("GET doc/docs?id=seven", Value::Null, 400),
        ("GET doc/docs", Value::Null, 400),
        ("GET stats/none", Value::Null, 404),
        ("POST search/docs", json!({}), 400),
        ("POST search/docs", json!({"vector": [1]}), 400),
        ("POST search/docs", json!({"vector": [1, 1], "k": 0}), 400),
        ("POST search/docs", json!({"vector": [1, 1], "metric": "taxicab"}), 400),
        ("POST search/none", json!({"vector": [1, 1]}), 404),
        ("POST index/docs", json!({"column": "body", "method": "hnsw"}), 400),
        ("POST index/docs", json!({"column": "e", "method": "gist"}), 400),
        ("POST index/docs", hnsw_with(json!({"colour": 1})), 400),
        ("POST index/docs", hnsw_with(json!({"m": "8') --"})), 400),
        ("POST append/docs?model=m", json!([row]), 400),
        ("POST append/docs?embed=body", json!([row]), 400),
        ("DELETE index/other?index=docs_e_idx", Value::Null, 404),
    ] {
        send(&lake, request, body, status);
    }
    send(&lake, "DELETE index/docs?index=By%20%22words%22", Value::Null, 200);
    let stats = send(&lake, "GET stats/docs", Value::Null, 200);
    let names: Vec<_> =
        stats["indexes"].as_array().expect("a list").iter().map(|it| &it["name"]).collect();
    assert_eq!((&stats["rows"], names), (&json!(300), vec![&json!("docs_e_idx")]));
}

#[tokio::test]
async fn grpc_fetches_a_document_or_reports_that_there_is_none() {
    let lake = Lake::served();
    load(&lake);
    let url = &lake.server.as_ref().expect("a server runs").url;
    let connection = Connection::open(url, &Options::named("test")).expect("a valid URL");
    let fetch = |id: &str| {
        let (name, id) = ("docs".to_owned(), id.to_owned());
        connection.get_document(v1::GetDocumentRequest { name, id, column: None, read: None })
    };
    let found = fetch("7").await.expect("the row exists").into_batches();
    let rows: Vec<_> = found.map_ok(|batch| batch.num_rows()).try_collect().await.expect("rows");
    assert_eq!(rows.iter().sum::<usize>(), 1);
    let Err(AttemptError::Status(status)) = fetch("300").await else { panic!("it has no row") };
    assert_eq!(status.code(), tonic::Code::NotFound);
}

#[test]
fn a_view_over_a_search_keeps_its_table_and_hides_later_columns() {
    let lake = Lake::served();
    let script = "CREATE TABLE notes (v TEXT); INSERT INTO notes VALUES ('public river'); \
        CREATE VIEW found AS SELECT * FROM text_search('notes', 'v', 'river'); \
        ALTER TABLE notes ADD COLUMN secret TEXT DEFAULT 'hidden'; \
        ALTER TABLE notes RENAME TO old; CREATE TABLE notes AS SELECT 'secret river' AS v";
    lake.run(&["sql", script]).ok();
    let rows = lake.rows("SELECT v, _score > 0 AS is_scored FROM found");
    assert_eq!(rows, json!([{"v": "public river", "is_scored": true}]));
    let refused = lake.run(&["sql", "ALTER TABLE old RENAME COLUMN v TO w"]);
    assert!(refused.err.contains("found"), "{refused:?}");
}
