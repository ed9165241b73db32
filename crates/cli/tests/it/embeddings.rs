//! Embeddings, profiles and the search request, with a mock Ollama server.

use std::process::Command;

use serde_json::{Value, json};

use self::mock::{Behavior, Mock};
use crate::support::{Lake, Ran, parse};

mod mock;
mod slow;

const CREATE: &str = "CREATE TABLE docs (id BIGINT PRIMARY KEY, embedding vector(3), body TEXT)";
const TEXTS: &str = "id,body\n1,aaa\n2,bbb\n3,\n4,a b o'clock\n";
const SEARCH: &str = "/vectors/lance/search/docs";
const APPEND: &str = "/vectors/lance/append/docs?embed=body";

/// Sends a request with curl, and returns the status and the body.
fn http(url: &str, method: &str, headers: &[&str], body: &Value) -> (u16, Value) {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--noproxy", "*", "--max-time", "120", "-X", method]);
    curl.args(["--write-out", "\n%{http_code}", url]);
    curl.args(headers.iter().flat_map(|header| ["-H", header]));
    if !body.is_null() {
        curl.args(["-H", "Content-Type: application/json", "-d", &body.to_string()]);
    }
    let output = Ran::of(curl.output().expect("curl starts")).ok();
    let (body, status) = output.rsplit_once('\n').expect("the status has its own line");
    (status.parse().expect("a status"), parse(body))
}

/// Returns one column of a result.
#[track_caller]
fn column(result: &Value, name: &str) -> Value {
    let rows = result["rows"].as_array().unwrap_or_else(|| panic!("no rows in {result}"));
    rows.iter().map(|row| row[name].clone()).collect()
}

/// A server with the empty table `docs`, and its Ollama.
struct Setup {
    lake: Lake,
    ollama: Mock,
}

impl Setup {
    fn new(timeout: &str) -> Self {
        let (mut lake, ollama) = (Lake::embedded(), Mock::start());
        lake.start_server_with(&["--ollama", &ollama.url, "--ollama-timeout", timeout]);
        lake.json(&["sql", CREATE]);
        Self { lake, ollama }
    }

    fn request(&self, method: &str, path: &str, headers: &[&str], body: &Value) -> (u16, Value) {
        let url = &self.lake.server.as_ref().expect("it runs").url;
        http(&format!("{url}{path}"), method, headers, body)
    }

    #[track_caller]
    fn post(&self, path: &str, body: &Value) -> Value {
        let (status, response) = self.request("POST", path, &[], body);
        assert_eq!(status, 200, "{path} {body}: {response}");
        response
    }

    /// Checks the status of a refused request, and a part of its message.
    #[track_caller]
    fn refuses(&self, path: &str, body: &Value, (status, words): (u16, &str)) {
        let (found, problem) = self.request("POST", path, &[], body);
        let detail = problem["detail"].as_str().unwrap_or_default();
        assert!(found == status && detail.contains(words), "{path} {body}: {found} {problem}");
        assert_ne!(problem["effect"], "unknown", "{problem}");
    }

    fn put(&self, name: &str, model: &str, more: &[&str]) {
        let put = ["profile", "put", name, "--tables", "docs", "--embedding-model", model];
        self.lake.json(&[&put, more].concat());
    }

    fn activate(&self, name: &str) -> Value {
        self.post(&format!("/vectors/profile/{name}/activate"), &Value::Null)
    }

    fn load(&self) {
        let file = self.lake.file("texts.csv", TEXTS);
        self.lake.json(&["append", "docs", &file, "--embed", "body", "--model", "small"]);
    }

    /// Returns the newest entry of the log.
    fn last_entry(&self) -> Value {
        self.lake.json(&["log", "tail", "--limit", "1"])
    }
}

#[test]
fn texts_are_embedded_and_found_with_and_without_a_server() {
    let Setup { mut lake, ollama } = Setup::new("1m");
    let file = lake.file("texts.csv", TEXTS);
    let embed = ["--embed", "body", "--model", "small"];
    lake.json(&[&["append", "docs", &file], &embed[..]].concat());
    assert_eq!(ollama.calls(), ["embed small texts=3 keep=null"]);
    let stored = lake.json(&["sql", "SELECT embedding::text AS e FROM docs ORDER BY id"]);
    assert_eq!(column(&stored, "e"), json!(["[3,0,1]", "[0,3,1]", null, "[1,1,1]"]));
    let found = lake.json(&["search", "docs", "bb", "--model", "small"]);
    assert_eq!(column(&found, "id"), json!([2, 4, 1]), "a row without a vector is no match");

    assert_eq!(lake.server().terminate().0, Some(0));
    let file = lake.file("more.csv", "id,body\n1,bb\n");
    let upsert = [&["upsert", "docs", &file], &embed[..]].concat();
    let message = lake.run(&upsert).err;
    assert!(message.contains("no Ollama server is configured"), "{message}");
    lake.json(&[&upsert[..], &["--ollama", &ollama.url]].concat());
    let found = lake.json(&["search", "docs", "bb", "--model", "small", "--ollama", &ollama.url]);
    assert_eq!(column(&found, "id"), json!([1, 2, 4]));
}

#[test]
fn embedded_rows_get_the_defaults_of_their_missing_columns() {
    let setup = Setup::new("1m");
    let create = "CREATE TABLE notes (id SERIAL, embedding vector(3), body TEXT, n INT DEFAULT 7)";
    setup.lake.json(&["sql", create]);
    let file = setup.lake.file("bodies.csv", "body\naaa\n");
    setup.lake.json(&["append", "notes", &file, "--embed", "body", "--model", "small"]);
    setup.post("/vectors/lance/append/notes?embed=body&model=small", &json!([{ "body": "bbb" }]));
    let stored = setup.lake.json(&["sql", "SELECT n, embedding::text AS e FROM notes ORDER BY id"]);
    assert_eq!(column(&stored, "n"), json!([7, 7]));
    assert_eq!(column(&stored, "e"), json!(["[3,0,1]", "[0,3,1]"]));
}

#[test]
fn a_search_chooses_its_mode_columns_and_metric() {
    let setup = Setup::new("1m");
    setup.load();
    let check = |request: Value, ids: &[i64], columns: &[&str]| {
        let found = setup.post(SEARCH, &request);
        assert_eq!(column(&found, "id"), json!(ids), "{request}");
        let mut names: Vec<_> = found["rows"][0].as_object().expect("a row").keys().collect();
        names.sort();
        assert_eq!(names, columns, "{request}");
    };
    let (distance, score) = (["_distance", "body", "id"], ["_score", "body", "id"]);
    let near = json!([1, 0, 0.3]);
    check(json!({ "vector": near }), &[1, 4, 2], &distance);
    check(json!({ "vector": near, "metric": "l2", "k": 2 }), &[4, 1], &distance);
    check(json!({ "vector": near, "filter": "id = 2 OR id = 4 -- even" }), &[4, 2], &distance);
    check(json!({ "vector": near, "k": 1, "columns": ["id"] }), &[1], &["_distance", "id"]);
    check(json!({ "text": "o'clock" }), &[4], &score);
    check(json!({ "text": "bbb", "vector": near, "k": 1 }), &[2], &score);
    check(json!({ "text": "bbb", "mode": "hybrid", "model": "small", "k": 1 }), &[2], &score);
    setup.lake.json(&["sql", "CREATE INDEX ON docs USING hnsw (embedding vector_l2_ops)"]);
    check(json!({ "vector": near }), &[4, 1, 2], &distance);
    setup.put("p", "small", &[]);
    setup.activate("p");
    check(json!({ "text": "bbb" }), &[2, 4, 1], &distance);
    check(json!({ "text": "bbb", "mode": "text" }), &[2], &score);
}

#[test]
fn invalid_requests_are_refused_before_ollama_is_called() {
    let setup = Setup::new("1m");
    setup.lake.json(&["sql", "ALTER TABLE docs ADD COLUMN title TEXT"]);
    for (request, words) in [
        (json!({}), "specify a vector or a text"),
        (json!({ "vector": [1, 2] }), "expected 3 dimensions, not 2"),
        (json!({ "text": "a", "model": "small", "k": 0 }), "k must be from 1 to 10000"),
        (json!({ "text": " ", "model": "small" }), "the text is empty"),
        (json!({ "text": "a", "mode": "vector" }), "no embedding model"),
        (json!({ "text": "a" }), "several text columns (body, title)"),
        (json!({ "text": "a", "text_column": "id" }), "not a text column"),
        (json!({ "text": "a", "model": "small", "columns": ["\"id"] }), "does not exist"),
        (json!({ "text": "a", "model": "small", "filter": "true) OR (true" }), "syntax error"),
        (json!({ "text": "a", "model": "small", "filter": "id IN (SELECT 1)" }), "subqueries"),
    ] {
        setup.refuses(SEARCH, &request, (400, words));
    }
    let append = format!("{APPEND}&model=small");
    setup.refuses(&append, &json!([{ "id": null, "body": "a" }]), (400, "id"));
    setup.refuses(&append, &json!([{ "id": 1, "embedding": [1, 2, 3] }]), (400, "embedding"));
    setup.refuses(&format!("{append}&into=id"), &json!([{ "id": 1 }]), (400, "not a vector"));
    assert_eq!(setup.ollama.calls(), [""; 0]);
}

#[test]
fn activation_unloads_before_it_preloads_and_skips_equal_models() {
    let setup = Setup::new("1m");
    setup.put("one", "small", &["--generation-model", "chat"]);
    setup.put("two", "large", &["--generation-model", "chat"]);
    setup.put("three", "large:latest", &["--generation-model", "chat"]);
    let models = |state: Value| {
        json!(["unloaded", "preloaded", "models_in_memory"].map(|list| state[list].clone()))
    };

    let state = models(setup.activate("one"));
    assert_eq!(state, json!([[], ["small", "chat"], ["chat:latest", "small:latest"]]));
    let calls = ["embed small texts=0 keep=-1", "generate chat texts=0 keep=-1", "ps"];
    assert_eq!(setup.ollama.calls(), calls);

    let state = models(setup.lake.json(&["profile", "activate", "two"]));
    assert_eq!(state, json!([["small"], ["large"], ["chat:latest", "large:latest"]]));
    let calls = ["generate small texts=0 keep=0", "ps", "ps", "embed large texts=0 keep=-1", "ps"];
    assert_eq!(setup.ollama.calls(), calls);

    assert_eq!(models(setup.activate("three")), json!([[], [], ["chat:latest", "large:latest"]]));
    setup.post(SEARCH, &json!({ "text": "a" }));
    assert_eq!(setup.ollama.calls(), ["ps", "embed large:latest texts=1 keep=-1"]);

    let state = models(setup.lake.json(&["profile", "deactivate"]));
    assert_eq!(state, json!([["large:latest", "chat"], [], []]));
}

#[test]
fn an_active_profile_refuses_other_tables_buckets_and_models() {
    let setup = Setup::new("1m");
    setup.load();
    setup.lake.json(&["sql", "CREATE VIEW other AS SELECT * FROM docs"]);
    setup.lake.json(&["sql", &CREATE.replace("docs", "notes")]);
    setup.put("here", "small", &["--in-bucket", "local"]);
    setup.put("there", "small", &["--in-bucket", "cold"]);
    setup.activate("here");
    setup.ollama.calls();

    let (near, row) = (json!({ "vector": [1, 0, 0] }), json!([{ "id": 9, "body": "a" }]));
    let outside = (403, "is not in profile \"here\"");
    setup.refuses("/vectors/lance/search/other", &near, outside);
    setup.refuses("/vectors/lance/append/notes?embed=body", &row, outside);
    assert_eq!(setup.request("GET", "/vectors/lance/doc/notes?id=1", &[], &Value::Null).0, 403);
    setup.refuses(SEARCH, &json!({ "text": "a", "model": "large" }), (403, "model \"small\""));
    assert_eq!(setup.ollama.calls(), [""; 0]);
    assert_eq!(column(&setup.post(SEARCH, &near), "id"), json!([1, 4, 2]));
    assert_eq!(setup.lake.rows("SELECT count(*) AS n FROM other"), json!([{ "n": 4 }]));

    setup.activate("there");
    setup.refuses(SEARCH, &near, (403, "only bucket \"cold\""));
    setup.post("/vectors/profile/deactivate", &Value::Null);
    assert_eq!(column(&setup.post("/vectors/lance/search/other", &near), "id"), json!([1, 4, 2]));
}

#[test]
fn a_failure_of_ollama_writes_nothing() {
    let setup = Setup::new("2s");
    setup.put("one", "small", &[]);
    setup.put("two", "large", &[]);
    setup.put("absent", "missing", &[]);
    let rows: Value = (0..100).map(|id| json!({ "id": id, "body": "a" })).collect();
    let before = setup.last_entry();
    setup.refuses(&format!("{APPEND}&model=wide"), &rows, (400, "\"wide\" returns 4 dimensions"));
    setup.refuses(&format!("{APPEND}&model=missing"), &rows, (404, "no model \"missing\""));
    setup.refuses("/vectors/profile/absent/activate", &Value::Null, (404, "no model \"missing\""));
    assert_eq!(setup.last_entry(), before);

    setup.activate("one");
    let before = setup.last_entry();
    for (behavior, words) in [
        (Behavior::Down, format!("cannot reach Ollama at {}", setup.ollama.url).as_str()),
        (Behavior::Slow, "did not respond within 2000 ms"),
        (Behavior::Busy(u32::MAX), "server busy"),
        (Behavior::FailsAfter(2), "out of memory"),
        (Behavior::Body("<html>"), "invalid response"),
        (Behavior::Body(r#"{"embeddings": [[1, 2, 3]]}"#), "invalid response"),
    ] {
        setup.ollama.set(behavior);
        setup.refuses(APPEND, &rows, (503, words));
        setup.refuses("/vectors/profile/two/activate", &Value::Null, (503, words));
    }
    setup.ollama.set(Behavior::Down);
    setup.refuses(SEARCH, &json!({ "text": "a" }), (503, "cannot reach Ollama"));
    assert_eq!(setup.last_entry(), before);

    assert_eq!(setup.lake.json(&["profile", "active"])["profile"], "one");
    let state = setup.lake.json(&["profile", "deactivate"]);
    assert!(state["ollama_error"].to_string().contains(&setup.ollama.url), "{state}");
    assert_eq!(setup.lake.json(&["profile", "active"])["profile"], Value::Null);
}

#[test]
fn a_retry_returns_the_first_result_without_embedding_again() {
    let setup = Setup::new("1m");
    let (_, opened) = setup.request("POST", "/sessions", &[], &Value::Null);
    let session = format!("Alluvium-Session: {}/1", opened["session"]);
    let (path, row) = (format!("{APPEND}&model=small"), json!([{ "id": 1, "body": "a" }]));
    let first = setup.request("POST", &path, &[&session], &row);
    assert_eq!(first.0, 200, "{first:?}");
    assert_eq!(setup.request("POST", &path, &[&session], &row), first);
    assert_eq!(setup.ollama.calls(), ["embed small texts=1 keep=null"]);
    assert_eq!(setup.lake.rows("SELECT id FROM docs"), json!([{ "id": 1 }]));
}

#[test]
fn the_active_models_are_loaded_after_a_failed_activation_and_after_a_restart() {
    let setup = Setup::new("1m");
    setup.put("good", "small", &[]);
    setup.put("bad", "large", &["--generation-model", "missing"]);
    setup.activate("good");
    setup.refuses("/vectors/profile/bad/activate", &Value::Null, (404, "no model \"missing\""));
    let expected = json!(["small:latest"]);
    assert_eq!(setup.lake.json(&["profile", "active"])["models_in_memory"], expected);
    setup.ollama.restart();
    assert_eq!(setup.activate("good")["models_in_memory"], expected);
}

#[test]
fn an_append_waits_for_a_busy_server_and_names_a_text_that_is_too_long() {
    let setup = Setup::new("1m");
    let append = format!("{APPEND}&model=small");
    setup.ollama.set(Behavior::Busy(2));
    setup.post(&append, &json!([{ "id": 1, "body": "a" }]));
    let rows = json!([{ "id": 2, "body": "b" }, { "id": 3, "body": "silt ".repeat(30) }]);
    setup.refuses(&append, &rows, (400, "150 characters that begins with \"silt silt"));
    assert_eq!(setup.lake.rows("SELECT id FROM docs"), json!([{ "id": 1 }]));
}

#[test]
fn the_options_of_a_profile_reach_ollama_whether_it_is_active_or_named() {
    let setup = Setup::new("1m");
    let flags =
        "--truncate false --dimensions 3 --num-ctx 512 --query-prefix q: --document-prefix d:";
    setup.put("tuned", "small", &Vec::from_iter(flags.split(' ')));
    let listed = setup.lake.json(&["profile", "list"]);
    assert_eq!((&listed[0]["num_ctx"], &listed[0]["query_prefix"]), (&json!(512), &json!("q:")));
    setup.activate("tuned");
    setup.post(APPEND, &json!([{ "id": 1, "body": "a" }, { "id": 2, "body": "b" }]));
    assert_eq!(setup.ollama.last_body()["input"], json!(["d:a", "d:b"]));
    setup.post("/vectors/profile/deactivate", &Value::Null);
    let (search, text) = ("/vectors/profile/tuned/search", json!({ "text": "bb" }));
    assert_eq!(column(&setup.post(search, &text), "body"), json!(["b", "a"]));
    let expected = json!({
        "model": "small",
        "input": ["q:bb"],
        "truncate": false,
        "dimensions": 3,
        "options": { "num_ctx": 512 },
    });
    assert_eq!(setup.ollama.last_body(), expected);
    setup.refuses("/vectors/profile/absent/search", &text, (404, "does not exist"));
    setup.put("other", "large", &[]);
    setup.activate("other");
    setup.refuses(search, &text, (403, "embeds with model \"large\""));
}

#[test]
fn models_are_loaded_by_name_and_an_activation_creates_its_bucket() {
    let setup = Setup::new("1m");
    setup.put("own", "small", &["--in-bucket", "shelf", "--bucket-url", "memory://"]);
    for _ in 0..2 {
        setup.activate("own");
    }
    setup.lake.json(&["sql", "CREATE TABLE kept (n INT) WITH (bucket = 'shelf')"]);
    assert_eq!(setup.post("/admin/preload", &json!({ "model": "chat" }))["vram_bytes"], 1_200);
    setup.refuses("/admin/preload", &json!({ "model": "missing" }), (404, "no model"));
    setup.post("/admin/unload", &json!({ "model": "small" }));
    let (_, loaded) = setup.request("GET", "/admin/vram", &[], &Value::Null);
    assert_eq!(
        loaded["models"],
        json!([{ "name": "chat:latest", "bytes": 900, "vram_bytes": 600 }])
    );
}
