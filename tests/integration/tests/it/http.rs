//! A node behind its port, asked by HTTP.

use std::future::poll_fn;

use arrow::array::RecordBatch;
use arrow::ipc::reader::StreamReader;
use futures::TryStreamExt as _;
use serde_json::{Value, json};
use tonic::body::Body;
use tonic::codegen::Service as _;
use tonic::codegen::http::{Request, Response};
use tonic::transport::Channel;

use crate::http_client::{Http, Reply};
use crate::server::{arrow_stream, with_address, with_channel};
use crate::support::{Lake, batch, expect};

pub(crate) const T: &str = "/catalog/datasets/by-name/t";
pub(crate) const ROWS: &str = "/catalog/datasets/by-name/t/rows";

/// The formats of an answer.
const FORMATS: [&str; 5] = [
    "application/json",
    "application/x-ndjson",
    "text/csv",
    "application/vnd.apache.arrow.stream",
    "application/vnd.apache.parquet",
];

/// A question whose answer is more than a batch.
const MANY: &str = "SELECT value FROM generate_series(1, 100000)";

/// Serves a lake while `test` talks to it.
pub(crate) async fn with_http(lake: &Lake, test: impl AsyncFnOnce(Http)) {
    with_address(lake, async |address| Box::pin(test(Http(address))).await).await;
}

async fn sql(http: Http, sql: &str) -> Value {
    http.post("/query/sql", &json!({ "sql": sql })).await.document()["rows"].take()
}

async fn send(http: Http, path: &str, media_type: &str, body: impl AsRef<[u8]>) -> Reply {
    http.send("POST", path, &[("content-type", media_type)], body.as_ref()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_answers_with_the_rows_that_it_asks_for() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let insert = "INSERT INTO t VALUES ('a', 1), ('b', 2) RETURNING value, upper(key) AS key";
        let done = http.post("/query/execute", &json!({ "sql": insert })).await.document();
        let rows = json!([{ "value": 1, "key": "A" }, { "value": 2, "key": "B" }]);
        assert_eq!((&done["count"], &done["rows"]), (&json!(2), &rows));
        // One object has no place for two of them, which is said before anything is gone.
        let twice = json!({ "sql": "DELETE FROM t RETURNING key, key" });
        assert_eq!(http.post("/query/execute", &twice).await.status, 400);
        // Neither is there a text for a year that no calendar has.
        let late = "arrow_cast(9223372036854775807, 'Timestamp(Microsecond, None)') AS x";
        let late = json!({ "sql": format!("INSERT INTO t VALUES ('c', 3) RETURNING {late}") });
        assert_eq!(http.post("/query/execute", &late).await.status, 400);
        assert_eq!(sql(http, "SELECT count(*) AS n FROM t").await, json!([{ "n": 2 }]));
        let exact =
            "DELETE FROM t WHERE key = 'a' RETURNING CAST('23.308445025757262' AS DOUBLE) AS x";
        let done = http.post("/query/execute", &json!({ "sql": exact })).await;
        assert!(done.text().contains(r#""rows":[{"x":23.308445025757262}]"#), "{}", done.text());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dataset_is_registered_filled_asked_and_dropped_by_http() {
    let lake = Lake::new().await;
    with_http(&lake, async |http| {
        let wanted = json!({
            "name": "flights",
            "columns": [
                { "name": "origin", "type": "utf8" },
                { "name": "delay", "type": "int64" },
            ],
            "key_columns": ["origin"],
        });
        let first = http.post("/catalog/datasets", &wanted).await;
        let path = "/catalog/datasets/by-name/flights";
        assert_eq!((first.status, first.header("location")), (201, Some(path)));
        let again = http.post("/catalog/datasets", &wanted).await;
        assert_eq!((again.status, again.document()["existing"].as_bool()), (200, Some(true)));

        let rows = json!([{ "origin": "ATL", "delay": 5 }, { "origin": "SFO", "delay": null }]);
        let written = http.post(&format!("{path}/rows"), &rows).await;
        let index = written.document()["index"].as_u64().expect("an index");
        assert_eq!(written.header("alluvium-index"), Some(index.to_string().as_str()));
        assert_eq!(written.document()["rows"], 2);

        let query = json!({ "sql": "SELECT * FROM flights ORDER BY 1" });
        let answer = http.post("/query/sql", &query).await;
        assert_eq!(answer.header("alluvium-index"), Some(index.to_string().as_str()));
        let columns =
            json!([{ "name": "origin", "type": "utf8" }, { "name": "delay", "type": "int64" }]);
        assert_eq!(answer.document(), json!({ "index": index, "columns": columns, "rows": rows }));

        let found = http.get(path).await.document();
        assert_eq!((&found["delta_rows"], &found["changed_at"]), (&json!(2), &json!(index)));
        assert_eq!(found["columns"][0]["nullable"], false, "a key column, though nobody said it");
        let listed = http.get("/catalog/datasets").await.document();
        assert_eq!(listed["datasets"], json!([found]));

        assert_eq!(http.send("DELETE", path, &[], b"").await.status, 200);
        let gone = http.get(path).await.problem(404);
        assert_eq!(gone["kind"], "NOT_FOUND");
        let past = http.get(&format!("/catalog/datasets?as_of={index}")).await;
        assert_eq!(
            past.document()["datasets"].as_array().map(Vec::len),
            Some(0),
            "its past is gone, too"
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_go_in_and_come_out_in_every_format() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let bodies: [(&str, Vec<u8>); 4] = [
            ("application/json", br#"[{"key":"a","value":1}]"#.to_vec()),
            ("application/x-ndjson", b"{\"key\":\"b\",\"value\":2}\n".to_vec()),
            ("text/csv; charset=utf-8", b"value,key\n3,c\n".to_vec()),
            ("application/vnd.apache.arrow.stream", arrow_stream(&batch(&[("d", 4)])).to_vec()),
        ];
        for (media_type, body) in bodies {
            assert_eq!(
                send(http, ROWS, media_type, body).await.document()["rows"],
                1,
                "{media_type}"
            );
        }
        let ask = async |accept: &str| {
            let query = json!({ "sql": "SELECT key, value FROM t ORDER BY key" });
            let reply = http.post_with("/query/sql", &[("accept", accept)], &query).await;
            assert_eq!((reply.status, reply.header("content-type")), (200, Some(accept)));
            assert!(reply.is_whole);
            reply
        };
        let json = ask("application/json").await.document();
        assert_eq!(json["rows"][3], json!({ "key": "d", "value": 4 }));
        let lines = ask("application/x-ndjson").await;
        assert_eq!(lines.text().lines().count(), 4);
        assert_eq!(ask("text/csv").await.text(), "key,value\na,1\nb,2\nc,3\nd,4\n");
        let arrow = ask("application/vnd.apache.arrow.stream").await.body;
        let batches = StreamReader::try_new(arrow.as_slice(), None).expect("a stream");
        let batches: Vec<RecordBatch> = batches.collect::<Result<_, _>>().expect("whole");
        assert_eq!(batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 4);
        let parquet = ask("application/vnd.apache.parquet").await.body;
        assert!(parquet.starts_with(b"PAR1") && parquet.ends_with(b"PAR1"));
        let upsert = format!("{ROWS}?upsert=true");
        let again = send(http, &upsert, "application/vnd.apache.parquet", &parquet).await;
        assert_eq!(again.document()["rows"], 4);
        assert_eq!(ask("text/csv").await.text(), "key,value\na,1\nb,2\nc,3\nd,4\n");
        let cut = &parquet[..parquet.len() - 1];
        send(http, ROWS, "application/vnd.apache.parquet", cut).await.problem(400);
        let query = json!({ "sql": "SELECT 1" });
        let refused = http.post_with("/query/sql", &[("accept", "image/png")], &query);
        assert!(
            refused.await.problem(406)["hint"]
                .as_str()
                .is_some_and(|hint| hint.contains("text/csv"))
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_goes_out_goes_in_again_and_no_digit_is_lost() {
    let lake = Lake::new().await;
    with_http(&lake, async |http| {
        let columns = json!([
            { "name": "big", "type": "int64" },
            { "name": "money", "type": "decimal(38, 2)" },
            { "name": "ratio", "type": "float64" },
            { "name": "at", "type": "timestamp(us, UTC)" },
            { "name": "bytes", "type": "binary" },
            { "name": "places", "type": { "list": { "name": "item", "type": { "struct": [
                { "name": "x", "type": "uint64", "nullable": false },
            ] } } } },
        ]);
        let wanted = json!({ "name": "exact", "columns": columns });
        http.post("/catalog/datasets", &wanted).await.document();
        let rows = json!([{
            "big": "9223372036854775807",
            "money": "123456789012345678901234567890123456.78",
            "ratio": "-Infinity",
            "at": "2026-01-02T03:04:05.000006Z",
            "bytes": "00ff",
            "places": [{ "x": "18446744073709551615" }, null],
        }, {
            "big": 1, "money": "0.10", "ratio": 0.1, "at": "1969-12-31T23:59:59Z", "bytes": "", "places": [],
        }]);
        let path = "/catalog/datasets/by-name/exact/rows";
        http.post(path, &rows).await.document();
        assert_eq!(sql(http, "SELECT * FROM exact ORDER BY big DESC").await, rows);

        // What the catalog says of the columns makes the same dataset.
        let found = http.get("/catalog/datasets/by-name/exact").await.document();
        let same = json!({ "name": "exact", "columns": found["columns"] });
        assert_eq!(http.post("/catalog/datasets", &same).await.document()["existing"], true);
    })
    .await;
}

/// Sends rows that are wrong, and returns what is said of them.
async fn refused(http: Http, media_type: &str, body: &str) -> (Value, Value, Value, String) {
    let mut problem = send(http, ROWS, media_type, body).await.problem(400);
    assert_eq!(problem["kind"], "INVALID_ARGUMENT");
    let place = if problem["line"].is_null() { "row" } else { "line" };
    let detail = problem["detail"].as_str().expect("words").to_owned();
    (json!(place), problem[place].take(), problem["column"].take(), detail)
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_are_wrong_are_refused_by_row_and_column_and_none_is_appended() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let good = r#"{"key":"a","value":1}"#;
        let (json, lines, csv) = ("application/json", "application/x-ndjson", "text/csv");
        let cases = [
            (json, format!("[{good},{{\"key\":\"b\",\"value\":\"2\"}}]"), "row", 2, "value"),
            (json, format!("[{good},{{\"key\":\"b\",\"value\":1.5}}]"), "row", 2, "value"),
            (
                json,
                format!("[{good}, {{\"key\":\"b\",\"value\":1,\"value\":2}}]"),
                "row",
                2,
                "value",
            ),
            (json, format!("[{good},\n{{\"key\":\"b\",\"value\":undefined}}]"), "row", 2, ""),
            (json, format!("[{good},{{\"key\":\"b\",\"value\":1,\"more\":1}}]"), "row", 2, ""),
            (json, format!("[{good},{{\"key\":null,\"value\":1}}]"), "row", 2, "key"),
            (json, format!("[{good},7]"), "row", 2, ""),
            (json, format!("[{good},]"), "row", 2, ""),
            (lines, format!("{good}\n\n{{\"key\":\"b\"}}\n"), "line", 3, "value"),
            (csv, "key,value\na,1\nb,two\n".to_owned(), "line", 3, "value"),
            (csv, "key,value\na,1\nb\n".to_owned(), "line", 3, ""),
        ];
        for (media_type, body, place, number, column) in cases {
            let found = refused(http, media_type, &body).await;
            let column = if column.is_empty() { Value::Null } else { json!(column) };
            assert_eq!(
                (&found.0, &found.1, &found.2),
                (&json!(place), &json!(number), &column),
                "{body}: {}",
                found.3
            );
        }
        for body in ["", "[", &format!("[{good}"), &format!("[{good}] 1"), good, "[]", "\u{feff}[]"]
        {
            refused(http, json, body).await;
        }
        let twice = "key,key\na,b\n";
        assert_eq!(refused(http, csv, twice).await.2, "key");
        let whole = arrow_stream(&batch(&[("a", 1)]));
        let cut =
            send(http, ROWS, "application/vnd.apache.arrow.stream", &whole[..whole.len() - 9])
                .await;
        cut.problem(400);
        send(http, ROWS, "text/plain", good).await.problem(415);
        send(http, ROWS, json, format!("[{good}]")).await.document();
    })
    .await;
    assert_eq!(lake.rows().await, expect(&[("a", 1)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_by_http_says_its_kind_and_what_can_be_done() {
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1)]).await;
    with_http(&lake, async |http| {
        let missing = http.get("/catalog/datasets/by-name/T").await.problem(404);
        assert_eq!(missing["type"], "urn:alluvium:error:NOT_FOUND");
        assert_eq!(missing["detail"], "table \"T\" does not exist");
        assert_eq!(missing["hint"], "did you mean \"t\"?");
        let other = json!({ "name": "t", "columns": [{ "name": "x", "type": "int8" }] });
        assert_eq!(http.post("/catalog/datasets", &other).await.problem(409)["kind"], "CONFLICT");
        let syntax = http.post("/query/sql", &json!({ "sql": "SELEC 1" })).await;
        assert_eq!(syntax.problem(400)["kind"], "INVALID_ARGUMENT");
        let past = http.post("/query/sql", &json!({ "sql": "SELECT 1", "as_of": 1_000_000 })).await;
        let past = past.problem(410);
        assert_eq!((&past["kind"], &past["cause"]), (&json!("OUT_OF_RANGE"), &json!("index")));
        assert_eq!(past["index"], lake.node.applied().0);

        let stale = [("if-match", "\"1\"")];
        let unchanged = http.send("DELETE", T, &stale, b"").await.problem(412);
        let changed_at = http.get(T).await.document()["changed_at"].take();
        assert_eq!(
            (&unchanged["kind"], &unchanged["index"]),
            (&json!("PRECONDITION"), &changed_at)
        );
        let new = [("if-none-match", "*")];
        let wanted = json!({ "name": "t", "columns": [{ "name": "x", "type": "int8" }] });
        http.post_with("/catalog/datasets", &new, &wanted).await.problem(412);

        // It waits for an index that never comes.
        let late = [("alluvium-timeout-ms", "300")];
        let never = json!({ "sql": "SELECT 1", "at_least": 1_000_000 });
        let late = http.post_with("/query/sql", &late, &never).await;
        assert_eq!(late.header("retry-after"), Some("1"));
        let late = late.problem(504);
        assert_eq!((&late["kind"], &late["retry_after_ms"]), (&json!("DEADLINE"), &json!(250)));
    })
    .await;
    assert_eq!(lake.rows().await, expect(&[("a", 1)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_body_is_one_without_fields_whatever_type_is_said() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let untold: &[(&str, &str)] = &[];
        for headers in [untold, &[("content-type", "application/json")]] {
            let opened = http.send("POST", "/sessions", headers, b"").await;
            assert_eq!(opened.status, 201, "{headers:?}: {}", opened.text());
            let sealed = http.send("POST", &format!("{T}/seal"), headers, b"").await;
            assert_eq!(sealed.status, 200, "{headers:?}: {}", sealed.text());
            // What has to be said is missed.
            let problem = http.send("POST", "/query/sql", headers, b"").await.problem(400);
            let detail = problem["detail"].as_str().unwrap_or_default();
            assert!(detail.contains("missing field `sql`"), "{problem}");
        }
        let other = http.send("POST", "/sessions", &[("content-type", "text/plain")], b"").await;
        other.problem(415);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_request_misspells_is_refused_and_never_left_out() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let columns = json!([{ "name": "x", "type": "int8" }]);
        let documents = [
            ("/catalog/datasets", json!({ "name": "u", "columns": columns, "keys": ["x"] })),
            ("/catalog/datasets", json!({ "name": "u" })),
            ("/catalog/datasets", json!({ "name": 7, "columns": columns })),
            (
                "/catalog/datasets",
                json!({ "name": "u", "columns": [{ "name": "x", "type": "int65" }] }),
            ),
            ("/catalog/datasets", json!({ "name": "../u", "columns": columns })),
            ("/query/sql", json!({ "sql": "SELECT 1", "asof": 1 })),
            ("/query/sql", json!({ "sql": "SELECT 1", "local": true, "max_stale_ms": 1 })),
            ("/query/sql", json!(["SELECT 1"])),
            ("/catalog/datasets/by-name/t/seal", json!({ "all": true })),
            ("/catalog/datasets/by-name/t/tombstone", json!({})),
            (
                "/catalog/datasets/by-name/t/tombstone",
                json!({ "keys": [["a"]], "predicate": "true" }),
            ),
            ("/catalog/datasets/by-name/t/tombstone", json!({ "keys": [[1.5]] })),
            ("/catalog/datasets/by-name/t/tombstone", json!({ "keys": [["a", "b"]] })),
            ("/catalog/datasets/by-name/t/evolve", json!({ "changes": [{ "remove": "value" }] })),
            ("/catalog/datasets/by-name/t/rows?upser=true", json!([{ "key": "a", "value": 1 }])),
            ("/query/sql?format=csv", json!({ "sql": "SELECT 1" })),
        ];
        for (path, document) in documents {
            let problem = http.post(path, &document).await.problem(400);
            assert_eq!(problem["kind"], "INVALID_ARGUMENT", "{path} {document}");
        }
        let same_twice = r#"{"sql": "SELECT 1", "sql": "SELECT 2"}"#;
        let twice = send(http, "/query/sql", "application/json", same_twice).await.problem(400);
        assert!(twice["detail"].as_str().is_some_and(|detail| detail.contains("sql")), "{twice}");
        http.get("/catalog/datasets?as_off=1").await.problem(400);
        http.get("/log?limit=0").await.problem(400);
        http.get("/catalog/datasets/by-name/%ff").await.problem(400);
        for (name, value) in [
            ("if-match", "W/\"1\""),
            ("if-none-match", "\"1\""),
            ("alluvium-session", "7"),
            ("alluvium-timeout-ms", "5s"),
            ("alluvium-timeout-ms", "0"),
        ] {
            http.send("DELETE", T, &[(name, value)], b"").await.problem(400);
        }
        send(http, "/query/sql", "text/plain", "SELECT 1").await.problem(415);
    })
    .await;
    assert_eq!(lake.node.datasets(None).await.expect("lists").1.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_or_method_that_is_not_there_is_a_problem_and_options_says_what_is() {
    let lake = Lake::new().await;
    with_http(&lake, async |http| {
        assert_eq!(
            http.get("/catalog/dataset").await.problem(404)["detail"],
            "no route for /catalog/dataset"
        );
        let other = http.send("PUT", "/catalog/datasets", &[], b"").await;
        other.problem(405);
        let methods = |reply: &Reply| {
            let mut methods: Vec<_> =
                reply.header("allow").expect("Allow").split(',').map(str::to_owned).collect();
            methods.sort_unstable();
            methods
        };
        assert_eq!(methods(&other), ["GET", "HEAD", "POST"]);
        // The description has every route, with its methods, and no other.
        let document = http.get("/openapi.json").await.document();
        let paths = document["paths"].as_object().expect("paths");
        assert!(15 <= paths.len(), "{}", paths.len());
        for (path, described) in paths {
            let path = path.replace("{name}", "t");
            let mut expected: Vec<_> = described
                .as_object()
                .expect("methods")
                .keys()
                .map(|method| method.to_uppercase())
                .collect();
            if expected.iter().any(|method| method == "GET") {
                expected.push("HEAD".to_owned());
            }
            expected.sort_unstable();
            let options = http.send("OPTIONS", &path, &[], b"").await;
            assert_eq!((options.status, methods(&options)), (204, expected), "{path}");
        }
        let head = http.send("HEAD", "/catalog/datasets", &[], b"").await;
        assert_eq!((head.status, head.header("content-type")), (200, Some("application/json")));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn museum_m40_a_numbered_write_by_http_takes_effect_once_whatever_changed_since() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let session = http.send("POST", "/sessions", &[], b"").await;
        assert_eq!(session.status, 201);
        let session = session.document()["session"].as_u64().expect("an id");
        let number = |number: u64| format!("{session}/{number}");
        let (one, two) = (number(1), number(2));
        let rows = json!([{ "key": "a", "value": 1 }]);
        let append = async || http.post_with(ROWS, &[("alluvium-session", &one)], &rows).await;
        let first = append().await.document();
        assert_eq!(append().await.document(), first);
        let other = json!([{ "key": "b", "value": 1 }]);
        http.post_with(ROWS, &[("alluvium-session", &one)], &other).await.problem(400);

        // The same text is no row of the dataset any more, and was one when it took effect.
        let renamed = json!({ "changes": [{ "rename": { "column": "value", "to": "amount" } }] });
        let evolve = format!("{T}/evolve");
        let evolve =
            async || http.post_with(&evolve, &[("alluvium-session", &two)], &renamed).await;
        let evolved = evolve().await.document();
        assert_eq!(append().await.document(), first);
        http.post(ROWS, &rows).await.problem(400);
        assert_eq!(evolve().await.document(), evolved);

        // Nothing can be compared with a dataset that is gone, and it did take effect.
        http.send("DELETE", &format!("{T}?purge=true"), &[], b"").await.document();
        for (again, index) in
            [(append().await, &first["index"]), (evolve().await, &evolved["index"])]
        {
            let problem = again.problem(410);
            assert_eq!(
                (&problem["cause"], &problem["index"]),
                (&json!("answered"), index),
                "{problem}"
            );
        }
        let three = number(3);
        let refused = async || http.post_with(ROWS, &[("alluvium-session", &three)], &rows).await;
        assert_eq!(
            refused().await.problem(404)["effect"],
            Value::Null,
            "another try may be on its way"
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_answer_that_fails_after_its_first_rows_is_cut_off_and_one_that_fails_before_is_refused()
{
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1), ("b", 0)]).await;
    with_http(&lake, async |http| {
        let late = json!({ "sql": MANY, "row_limit": 50_000 });
        for accept in FORMATS {
            let cut = http.post_with("/query/sql", &[("accept", accept)], &late).await;
            assert_eq!((cut.status, cut.is_whole), (200, false), "{accept}");
            let packed = [("accept", accept), ("accept-encoding", "gzip")];
            let cut = http.post_with("/query/sql", &packed, &late).await;
            assert_eq!((cut.header("content-encoding"), cut.is_whole), (Some("gzip"), false), "{accept}");
        }
        let early = json!({ "sql": "SELECT 1 / value FROM t" });
        assert_eq!(http.post("/query/sql", &early).await.problem(400)["kind"], "INVALID_ARGUMENT");
        let more = json!({ "sql": "SELECT * FROM t", "row_limit": 1 });
        assert_eq!(http.post("/query/sql", &more).await.problem(413)["kind"], "LIMIT");

        let body = late.to_string();
        let old = format!(
            "POST /query/sql HTTP/1.0\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        http.exchange("POST", old.as_bytes()).await.problem(505);
    })
    .await;
    with_channel(&lake, async |channel| {
        let ask = async |row_limit: u64| {
            let query = json!({ "sql": MANY, "row_limit": row_limit }).to_string();
            let request = Request::post("/query/sql").header("content-type", "application/json");
            let answer = call(&channel, request.body(Body::new(query)).expect("a request")).await;
            let answer = answer.expect("an answer");
            assert_eq!(answer.status(), 200);
            let chunks = axum::body::Body::new(answer.into_body()).into_data_stream();
            chunks.try_fold(0, async |bytes, chunk| Ok(bytes + chunk.len())).await
        };
        assert!(ask(100_000).await.expect("whole") > 0);
        ask(50_000).await.expect_err("the stream was reset");
    })
    .await;
}

/// Sends a request over HTTP/2.
pub(crate) async fn call(
    channel: &Channel,
    request: Request<Body>,
) -> Result<Response<Body>, tonic::transport::Error> {
    let mut channel = channel.clone();
    poll_fn(|context| channel.poll_ready(context)).await?;
    channel.call(request).await
}

#[tokio::test(flavor = "multi_thread")]
async fn uploaded_text_is_detected_and_parameters_settle_what_is_ambiguous() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let (tsv, body) = ("text/tab-separated-values", b"Title\nKey\tValue\nK\xf6ln\t1,234\n");
        let problem = send(http, ROWS, tsv, body).await.problem(400);
        assert_eq!(problem["hint"], "use --decimal comma or --decimal point");
        for wrong in ["decimal=dot", "decimals=point"] {
            send(http, &format!("{ROWS}?{wrong}"), tsv, body).await.problem(400);
        }
        let settled = format!("{ROWS}?decimal=point&upsert=true");
        assert_eq!(send(http, &settled, tsv, body).await.document()["rows"], 1);
    })
    .await;
    assert_eq!(lake.rows().await, expect(&[("Köln", 1_234)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_succeeds_uncompressed_if_no_encoding_of_ours_is_named() {
    let lake = Lake::keyed().await;
    with_http(&lake, async |http| {
        let write = json!({ "sql": "CREATE TABLE IF NOT EXISTS other (id BIGINT)" });
        for encodings in ["*", "*;q=0", "br, identity; q=0.0", "gzip;q=0, *"] {
            let headers = [("accept-encoding", encodings)];
            let done = http.post_with("/query/execute", &headers, &write).await;
            assert_eq!((done.status, done.header("content-encoding")), (200, None), "{encodings}");
        }
    })
    .await;
}
