//! The OpenAPI description, the dashboard and the reference pages, checked against the code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use alluvium_engine::Config;
use alluvium_server::limits as server;
use alluvium_types::limits as types;
use alluvium_types::{BucketPlace, Credentials};

use crate::cluster::{Three, caller, register, until};
use crate::http_client::Http;
use crate::outsiders::{file, python, run};
use crate::server::{query_text, with_address, with_ports};
use crate::support::Lake;

/// Documented metrics that appear only after a log purge and after a bucket outage.
const RARE_METRICS: [&str; 2] = ["alluvium_snapshot_index", "alluvium_rescued_reads_total"];

/// The type and the labels of each metric, by name.
type Metrics = BTreeMap<String, (String, BTreeSet<String>)>;

fn docs_path(page: &str) -> String {
    format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"))
}

/// Returns the cells of every table row of a page, without backticks.
fn table_rows(page: &str) -> Vec<Vec<String>> {
    let text = std::fs::read_to_string(docs_path(page)).expect("the page exists");
    let rows = text.lines().filter_map(|line| line.strip_prefix('|'));
    rows.map(|row| row.split('|').map(|cell| cell.trim().replace('`', "")).collect()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn http_takes_and_gives_what_its_description_says() {
    let lake = Lake::new().await;
    with_address(&lake, async |address| {
        run(&python(), &[file("http_schema.py"), format!("http://{address}")]).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dashboard_uses_only_exported_metrics() {
    let lake = Lake::keyed().await;
    lake.append(&[("a", 1)]).await;
    with_address(&lake, async |address| {
        let dashboard = docs_path("operations/grafana.json");
        let address = format!("http://{address}/metrics");
        run(&python(), &[file("dashboard.py"), address, dashboard]).await;
    })
    .await;
}

fn documented_metrics() -> Metrics {
    let rows = table_rows("reference/metrics.md").into_iter().filter(|row| row[0].contains('_'));
    rows.map(|row| {
        let labels = row[2].split_terminator(", ").map(str::to_owned).collect();
        (row[0].clone(), (row[1].clone(), labels))
    })
    .collect()
}

/// Returns the metrics that have a sample on any of the servers.
async fn exported_metrics(servers: &[std::net::SocketAddr]) -> Metrics {
    let mut metrics = Metrics::new();
    for &address in servers {
        let reply = Http(address).get("/metrics").await;
        let (mut name, mut kind) = (String::new(), "");
        for line in reply.text().lines() {
            if let Some(family) = line.strip_prefix("# TYPE ") {
                let (family, its_kind) = family.split_once(' ').expect("a name and a type");
                let suffix = if its_kind == "counter" { "_total" } else { "" };
                (name, kind) = (format!("{family}{suffix}"), its_kind);
            } else if !line.starts_with('#') {
                let pairs = line.split(['{', ',']).filter_map(|pair| pair.split_once('='));
                let labels = pairs.map(|(label, _)| label.to_owned()).filter(|label| label != "le");
                metrics.insert(name.clone(), (kind.to_owned(), labels.collect()));
            }
        }
    }
    metrics
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_metrics_page_lists_what_a_cluster_exports() {
    let compare_every = Duration::from_millis(200);
    let three = Three::start_with(|config| Config { compare_every, ..config }).await;
    let (node, rescue) = (&three.nodes[0], tempfile::tempdir().expect("a directory"));
    let place = BucketPlace {
        url: format!("file://{}", rescue.path().display()),
        endpoint: None,
        region: None,
        allow_http: false,
        credentials: Credentials::Environment,
    };
    let keys = tempfile::tempdir().expect("a directory");
    alluvium_peer::Authority::open_or_create(keys.path()).expect("creates a certificate");
    node.watch_certificate(move || std::fs::read(keys.path().join("ca.crt")).expect("reads"));
    node.put_bucket(&caller(), "cold", place, false).await.expect("adds the bucket");
    node.set_rescue(&caller(), Some("cold")).await.expect("sets the rescue bucket");
    register(node).await;
    node.execute(&caller(), "CREATE CONSUMER c FOR t").await.expect("creates a consumer");
    query_text(node, "SELECT count(*) FROM t").await.expect("the query runs");

    with_ports(&three.nodes, false, async |servers| {
        let late = ["alluvium_agreed_index", "alluvium_job_last_success_timestamp_seconds"];
        until("digests are compared and a job has run", || async {
            let exported = exported_metrics(servers).await;
            late.iter().all(|name| exported.contains_key(*name))
        })
        .await;
        let (exported, mut documented) = (exported_metrics(servers).await, documented_metrics());
        for name in RARE_METRICS.into_iter().filter(|name| !exported.contains_key(*name)) {
            assert!(documented.remove(name).is_some(), "{name} is not documented");
        }
        assert_eq!(documented, exported);
    })
    .await;
    three.stop().await;
}

/// Parses a value of the limits page, such as `4,096` or `5 min`, to a count, bytes or milliseconds.
fn quantity(text: &str) -> u128 {
    let (number, unit) = text.split_once(' ').unwrap_or((text, ""));
    let factor = match unit {
        "" => 1,
        "KiB" => 1 << 10,
        "MiB" => 1 << 20,
        "GiB" => 1 << 30,
        "s" => 1_000,
        "min" => 60_000,
        "day" | "days" => 86_400_000,
        other => panic!("unknown unit {other} in {text}"),
    };
    number.replace(',', "").parse::<u128>().expect("a number") * factor
}

fn check_limits(limits: &[(&str, u128)]) {
    let rows = table_rows("reference/limits.md");
    for &(name, value) in limits {
        let row = rows.iter().find(|row| row[0] == name);
        assert_eq!(row.map(|row| quantity(&row[1])), Some(value), "{name}");
    }
}

#[test]
fn the_limits_page_has_the_default_configuration() {
    let config = Config::single("unused");
    check_limits(&[
        ("Memory of one query", config.query_memory_bytes as u128),
        ("Concurrent queries that sort, group or join", config.concurrent_queries as u128),
        ("Waiting statements in each pool", config.query_queue_len as u128),
        ("Duration of a statement", config.statement_timeout.as_millis()),
        ("Pinned tables in memory", config.pinned_memory_bytes as u128),
        ("Log size", config.log_bytes_max.into()),
        ("Log segment", config.segment_bytes.into()),
    ]);
}

/// Limits whose constants are private to their crates are not checked.
#[test]
fn the_limits_page_has_the_values_of_the_public_constants() {
    check_limits(&[
        ("Characters in a table name", types::NAME_CHARS_MAX as u128),
        ("Bytes in a column name", types::COLUMN_NAME_BYTES_MAX as u128),
        ("Columns of a table", types::COLUMNS_MAX as u128),
        ("Nesting depth of a column type", types::NESTING_MAX as u128),
        ("Key columns", types::KEY_COLUMNS_MAX as u128),
        ("Size of a key", types::KEY_BYTES_MAX as u128),
        ("Size of a data file", types::FILE_BYTES_MAX.into()),
        ("Indexes of a table", types::INDEXES_MAX.into()),
        ("Search profiles", types::PROFILES_MAX as u128),
        ("Texts in one Embed request", server::EMBED_TEXTS_MAX as u128),
        ("Consumers", types::CONSUMERS_MAX as u128),
        ("Tables of a consumer", types::CONSUMER_TABLES_MAX as u128),
        ("Streams that one write appends to", types::STREAMS_PER_WRITE_MAX as u128),
        ("Branches", types::BRANCHES_MAX as u128),
        ("Keys of an erasure", types::TARGETED_ERASURE_KEYS_MAX.into()),
        ("Views", types::VIEWS_MAX as u128),
        ("Depth of views over views", types::VIEWS_DEPTH_MAX as u128),
        ("Characters that a mask shows", types::MASK_CHARS_MAX as u128),
        ("Size of a log entry", types::ENTRY_BYTES_MAX.into()),
        ("Keys of a delete", server::TOMBSTONE_BYTES_MAX as u128),
        ("Steps of a transaction", types::TRANSACTION_STEPS_MAX as u128),
        ("Concurrent multi-entry writes", types::UPLOADS_MAX.into()),
        ("Idle time of a multi-entry write", types::UPLOAD_TTL_MS.into()),
        ("Sequence numbers that a session remembers", types::SESSION_WINDOW.into()),
        ("Open sessions", types::SESSIONS_MAX.into()),
        ("Idle time of a session, by default", types::SESSION_TTL_MS_DEFAULT.into()),
        ("Idle time of a session, at most", types::SESSION_TTL_MS_MAX.into()),
        ("Size of a request body or gRPC message", server::REQUEST_BYTES_MAX as u128),
        ("Time to send a request body", server::BODY_MAX.as_millis()),
        ("Result of RETURNING", server::RETURNED_BYTES_MAX.into()),
        ("Parameter values of a Flight SQL call", server::VALUES_MAX as u128),
        ("Size of those values", server::VALUES_BYTES_MAX.into()),
        ("Dictionaries of a Flight SQL stream", server::DICTIONARIES_BYTES_MAX as u128),
        ("Log entries in one response", server::LOG_RECORDS_MAX.into()),
        ("Tables in a page of ListTables", server::TABLES_PAGE_MAX as u128),
        ("Log entries in a page of ListLog", server::LOG_PAGE_MAX as u128),
        ("Rows in a result of RunSql", server::TEXT_ROWS_MAX as u128),
        ("Size of a result of RunSql", server::TEXT_RESULT_BYTES_MAX as u128),
        ("Request deadline, by default", server::DEADLINE_DEFAULT.as_millis()),
        ("Request deadline, at most", server::DEADLINE_MAX.as_millis()),
        ("Client connections", server::CONNECTIONS_MAX as u128),
        ("Concurrent requests on a connection", server::STREAMS_PER_CONNECTION_MAX.into()),
        ("Time until a new connection must send a request", server::OPENING_MAX.as_millis()),
        ("Members", alluvium_raft::limits::NODES_MAX as u128),
        ("Users", types::USERS_MAX as u128),
        ("Secrets of a user", types::SECRETS_MAX as u128),
        ("Grants of a user", types::GRANTS_MAX as u128),
        ("Bytes in the name of a user or secret", types::WORD_BYTES_MAX as u128),
        ("Bucket names", types::BUCKETS_MAX as u128),
        ("Bytes in a bucket name", types::BUCKET_NAME_BYTES_MAX as u128),
        ("Bytes in the name of a user object", types::BLOB_NAME_BYTES_MAX as u128),
    ]);
}
