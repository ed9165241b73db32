//! Buckets that are added and removed while a cluster runs.

use std::path::{Path, PathBuf};

use alluvium_engine::{BucketInfo, Config, Node, RegisterOptions, SqlOptions};
use alluvium_storage::suite::{self, Rounds};
use alluvium_storage::{Bucket, BucketKind, Put};
use alluvium_types::{BucketPlace, Credentials, ErrorKind};
use bytes::Bytes;
use serde_json::json;

use crate::cluster::{Three, caller, check_same, data_files, rows, schema, until};
use crate::http::with_http;
use crate::s3_server::S3Server;
use crate::support::Lake;

/// A server, and a file with the keys that it takes.
struct Place {
    server: S3Server,
    dir: tempfile::TempDir,
}

impl Place {
    async fn new() -> Self {
        let (server, dir) = (S3Server::start().await, tempfile::tempdir().expect("a directory"));
        let place = Self { server, dir };
        S3Server::write_keys(&place.keys(), true);
        place
    }

    fn keys(&self) -> PathBuf {
        self.dir.path().join("keys")
    }

    async fn add_to(&self, node: &Node) -> Result<(), alluvium_engine::Error> {
        let place = self.server.place(&self.keys());
        node.put_bucket(&caller(), "lake", place, false).await.map(drop)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn museum_m19_a_store_of_s3_keeps_the_contract() {
    let server = S3Server::start().await;
    suite::run_shared(server.client(), 5, Rounds { races: 100, sequential: 100 }).await;
    let server = S3Server::start().await;
    suite::run_on_a_bad_day(server.client(), 9, 150).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_verifies_signatures_accepts_conditional_multipart_uploads() {
    let server = S3Server::start().await;
    let bucket = Bucket::over("lake", server.client(), BucketKind::Shared);
    let (key, bytes) = ("large".into(), Bytes::from(vec![7; 17 * 1024 * 1024]));
    assert_eq!(bucket.put_new(&key, bytes.clone()).await.expect("put"), Put::Created);
    assert_eq!(server.answered("PART")["here/large"], 3);
    assert_eq!(bucket.put_new(&key, bytes).await.expect("put"), Put::AlreadyIdentical);
    assert_eq!((server.answered("PUT")["here/large"], server.open_uploads()), (1, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_without_bulk_delete_holds_a_dataset_under_a_prefix_with_spaces_and_accents() {
    let place = Place::new().await;
    place.server.disable_bulk_delete();
    let lake = Lake::new().await;
    let url = "s3://lake/my données".to_owned();
    let at = BucketPlace { url, ..place.server.place(&place.keys()) };
    lake.node.put_bucket(&caller(), "lake", at, false).await.expect("add");
    register_in_lake(&lake.node, "t").await.expect("register");
    lake.node.append(&caller(), "t", vec![rows(0..10)]).await.expect("append");
    lake.node.seal(&caller(), "t").await.expect("seal");
    let (key, _) = place.server.data_files().await.pop_first().expect("a data file");
    assert!(key.starts_with("my données/data/"), "{key}");
    let lake = lake.restart().await;
    assert_eq!(lake.number("SELECT sum(n) FROM t").await.expect("query"), 45);
    lake.node.drop_and_purge(&caller(), "t").await.expect("drop");
    until("the files are deleted", || async { place.server.data_files().await.is_empty() }).await;
}

/// Follows the recovery guide in `docs/operations/cluster.md`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovered_cluster_moves_its_datasets_out_of_the_old_bucket_and_never_writes_there() {
    for is_in_settings in [false, true] {
        let place = Place::new().await;
        let mut three = Three::start_with(|mut config| {
            let store = is_in_settings.then(|| ("lake".to_owned(), place.server.client()));
            config.shared_buckets.extend(store);
            config
        })
        .await;
        if !is_in_settings {
            place.add_to(&three.nodes[0]).await.expect("add");
        }
        register_in_lake(&three.nodes[0], "t").await.expect("register");
        three.nodes[0].append(&caller(), "t", vec![rows(0..100)]).await.expect("append");
        three.nodes[0].seal(&caller(), "t").await.expect("seal");
        three.nodes[0].append(&caller(), "t", vec![rows(100..150)]).await.expect("append");
        check_same(&three.nodes, 150, (0..150).sum()).await;
        for _ in 0..3 {
            three.close(0).await;
        }
        let (mut config, to) = (three.tuned[2].clone(), place.dir.path().join("recovered"));
        let recovered = alluvium_engine::recover_directory(&config, Some(&to)).await;
        assert_eq!(recovered.expect("recover").missing.len(), 1);
        config.data_dir = to;
        config.shared_buckets.clear();
        let writes = || (place.server.answered("PUT"), place.server.answered("DELETE"));
        let before = writes();
        let node = Node::open(config).await.expect("open");
        if is_in_settings {
            place.add_to(&node).await.expect("add the bucket of the old cluster");
        }
        node.move_dataset(&caller(), "t", "local").await.expect("move");
        node.give_up_bucket(&caller(), "lake").await.expect("remove");
        place.add_to(&node).await.expect_err("no dataset needs the old bucket any more");
        node.seal(&caller(), "t").await.expect("seal");
        assert_eq!(writes(), before);
        place.server.cut(true);
        check_same(std::slice::from_ref(&node), 150, (0..150).sum()).await;
        assert_eq!(node.verify().await.expect("verify").damage, Vec::<String>::new());
        node.shutdown().await.expect("stop");
    }
}

async fn register_in_lake(node: &Node, name: &str) -> Result<(), alluvium_engine::Error> {
    let options = RegisterOptions { bucket: "lake".to_owned(), ..RegisterOptions::keyed(&["id"]) };
    node.register(&caller(), name, schema(), options).await.map(drop)
}

async fn lake_of(node: &Node) -> BucketInfo {
    let buckets = node.bucket_list().await.expect("lists");
    buckets.into_iter().find(|bucket| bucket.name == "lake").expect("it is there")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bucket_is_added_to_a_running_cluster_for_all_members_and_goes_when_nothing_is_in_it() {
    let place = Place::new().await;
    let mut three = Three::start().await;
    let early = register_in_lake(&three.nodes[0], "t").await.expect_err("there is none yet");
    assert_eq!(early.kind(), ErrorKind::NotFound, "{early}");
    place.add_to(&three.nodes[1]).await.expect("adds it");
    place.add_to(&three.nodes[0]).await.expect("it is the same");
    register_in_lake(&three.nodes[2], "t").await.expect("registers");
    three.nodes[0].append(&caller(), "t", vec![rows(0..100)]).await.expect("acknowledged");
    three.nodes[2].seal(&caller(), "t").await.expect("seals");
    check_same(&three.nodes, 100, (0..100).sum()).await;
    assert_eq!(place.server.data_files().await.len(), 1);
    for (at, node) in three.nodes.iter().enumerate() {
        assert!(data_files(&three.path(at)).is_empty(), "nothing lies in a member's own bucket");
        let lake = lake_of(node).await;
        assert_eq!((lake.datasets, lake.problem), (1, None));
    }
    // One statement reads both buckets.
    let node = three.nodes[1].clone();
    let options = RegisterOptions::keyed(&["id"]);
    node.register(&caller(), "own", schema(), options).await.expect("registers");
    node.append(&caller(), "own", vec![rows(50..150)]).await.expect("acknowledged");
    node.seal(&caller(), "own").await.expect("seals");
    let joined = node.sql("SELECT id FROM t JOIN own USING (id)", SqlOptions::default()).await;
    let joined = joined.expect("plans").collect().await.expect("answers");
    assert_eq!(joined.iter().map(|batch| batch.num_rows()).sum::<usize>(), 50);
    // A member that starts again is told by the log.
    three.close(2).await;
    three.open(2).await;
    check_same(&three.nodes, 100, (0..100).sum()).await;
    let used = node.drop_bucket(&caller(), "lake").await.expect_err("it is in use");
    assert_eq!((used.kind(), used.to_string().contains("by t")), (ErrorKind::Conflict, true));
    node.drop_dataset(&caller(), "t").await.expect("drops");
    until("its files are gone", || async { node.drop_bucket(&caller(), "lake").await.is_ok() })
        .await;
    assert!(place.server.data_files().await.is_empty());
    let late = register_in_lake(&three.nodes[0], "t").await.expect_err("it is removed");
    assert_eq!(late.kind(), ErrorKind::NotFound, "{late}");
    drop(node);
    three.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_place_that_is_another_clusters_or_whose_store_overwrites_is_refused_and_left_as_it_is() {
    let place = Place::new().await;
    let one = Lake::new().await;
    place.server.be_careless(true);
    let refused = place.add_to(&one.node).await.expect_err("two nodes could overwrite each other");
    assert_eq!(refused.kind(), ErrorKind::InvalidArgument, "{refused}");
    assert!(refused.to_string().contains("does not support conditional writes"), "{refused}");
    place.server.be_careless(false);
    place.add_to(&one.node).await.expect("adds it");
    let put = place.server.answered("PUT");
    let deleted = place.server.answered("DELETE");
    assert!(put.keys().all(|key| deleted.contains_key(key)), "something is left: {put:?}");
    register_in_lake(&one.node, "x").await.expect("registers");
    one.node.append(&caller(), "x", vec![rows(0..10)]).await.expect("acknowledged");
    one.node.seal(&caller(), "x").await.expect("seals");
    let directory = tempfile::tempdir().expect("a directory");
    let other = Node::open(Config::single(directory.path().join("other"))).await.expect("opens");
    let before = place.server.answered("PUT");
    let refused = place.add_to(&other).await.expect_err("it is the first one's");
    assert!(refused.to_string().contains("belongs to another bucket or cluster"), "{refused}");
    assert!(refused.hint().is_some_and(|hint| hint.contains("_alluvium/bucket")), "{refused}");
    assert_eq!(place.server.answered("PUT"), before, "nothing was put there");
    assert_eq!(other.bucket_list().await.expect("lists").len(), 1);
    other.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_are_changed_without_a_restart_and_shown_nowhere() {
    let place = Place::new().await;
    let one = Lake::new().await;
    place.add_to(&one.node).await.expect("adds it");
    S3Server::write_keys(&place.keys(), false);
    let problem = lake_of(&one.node).await.problem.expect("the server does not take them");
    assert!(!problem.contains("another"), "{problem}");
    S3Server::write_keys(&place.keys(), true);
    assert_eq!(lake_of(&one.node).await.problem, None);
    let said = format!("{:?}", one.node.log(None, 100).await.expect("reads"));
    assert!(said.contains("lake at s3://lake/here") && !said.contains("test-secret"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn buckets_are_listed_added_and_removed_by_http() {
    let place = Place::new().await;
    let lake = Lake::new().await;
    with_http(&lake, async |http| {
        let of = place.server.place(&place.keys());
        let wanted = |name: &str, url: &str| {
            let place = json!({
                "url": url, "endpoint": of.endpoint, "region": of.region, "allow_http": true,
                "key_file": place.keys().display().to_string(),
            });
            json!({ "name": name, "place": place })
        };
        let path = "/storage/buckets";
        assert_eq!(http.post(path, &wanted("lake", &of.url)).await.status, 201);
        http.post(path, &wanted("lake", "s3://lake/there")).await.problem(409);
        http.post(path, &wanted("local", &of.url)).await.problem(400);
        http.post(path, &wanted("cold", "/srv/cold")).await.problem(400);
        let listed = http.get(path).await.document();
        let names = listed["buckets"].as_array().expect("a list").iter();
        let names: Vec<_> = names.map(|bucket| (&bucket["name"], &bucket["problem"])).collect();
        assert_eq!(names, [(&json!("lake"), &json!(null)), (&json!("local"), &json!(null))]);
        assert_eq!(listed["buckets"][0]["place"]["url"], json!(of.url));
        let end = async |name: &str| http.send("DELETE", &format!("{path}/{name}"), &[], b"").await;
        end("local").await.problem(403);
        end("cold").await.problem(404);
        assert_eq!(end("lake").await.status, 200);
        end("lake").await.problem(404);
        let told = json!({ "sql": "SELECT name FROM system.buckets" });
        assert_eq!(http.post("/query/sql", &told).await.document()["rows"], json!([]));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_is_a_bucket_that_all_members_share_and_is_never_made() {
    let root = tempfile::tempdir().expect("a directory");
    let dir = root.path().join("buckets");
    std::fs::create_dir(&dir).expect("mounted");
    let at = |path: &Path| BucketPlace {
        url: format!("file://{}", path.display()),
        endpoint: None,
        region: None,
        allow_http: false,
        credentials: Credentials::Environment,
    };
    let mut three = Three::start().await;
    let absent = dir.join("absent");
    let refused = three.nodes[0].put_bucket(&caller(), "lake", at(&absent), false).await;
    let refused = refused.expect_err("there is no such directory");
    assert!(format!("{refused:?}").contains("NotFound") && !absent.exists(), "{refused:?}");
    let own = at(&three.path(0).join("inside"));
    let refused = three.nodes[0].put_bucket(&caller(), "lake", own, false).await;
    let refused = refused.expect_err("it goes with the node");
    assert!(refused.to_string().contains("inside this node's data directory"), "{refused}");
    let put = three.nodes[1].put_bucket(&caller(), "lake", at(&dir), false).await;
    put.expect("adds it");
    register_in_lake(&three.nodes[2], "t").await.expect("registers");
    three.nodes[0].append(&caller(), "t", vec![rows(0..100)]).await.expect("acknowledged");
    three.nodes[2].seal(&caller(), "t").await.expect("seals");
    check_same(&three.nodes, 100, (0..100).sum()).await;
    assert_eq!(data_files(root.path()).len(), 1, "there is one copy");
    three.close(0).await;
    three.open(0).await;
    check_same(&three.nodes, 100, (0..100).sum()).await;
    // Whoever adds it again while it is not mounted does not make the mount point a bucket.
    let elsewhere = root.path().join("elsewhere");
    alluvium_stdx::durable::rename(&dir, &elsewhere).expect("unmounted");
    std::fs::create_dir(&dir).expect("the mount point shows");
    for name in ["lake", "other"] {
        let again = three.nodes[1].put_bucket(&caller(), name, at(&dir), true).await;
        assert_eq!(again.expect_err("it is away").kind(), ErrorKind::Unavailable, "{name}");
    }
    assert_eq!(std::fs::read_dir(&dir).expect("listed").count(), 0, "something is left there");
    std::fs::remove_dir(&dir).expect("it is empty");
    alluvium_stdx::durable::rename(&elsewhere, &dir).expect("mounted");
    check_same(&three.nodes, 100, (0..100).sum()).await;
    three.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_bucket_did_not_do_is_told_by_sql_and_http_and_after_a_restart() {
    let place = Place::new().await;
    let lake = Lake::new().await;
    place.add_to(&lake.node).await.expect("adds it");
    S3Server::write_keys(&place.keys(), false);
    lake_of(&lake.node).await.problem.expect("the server does not take the keys");
    let asked = "SELECT count(*) FROM system.bucket_errors WHERE bucket = 'lake'";
    let known = lake.number(asked).await.expect("answers");
    assert!(0 < known, "the request is not known");
    let minutes =
        "SELECT CAST(sum(failures) AS BIGINT) FROM system.bucket_requests WHERE bucket = 'lake'";
    assert!(known <= lake.number(minutes).await.expect("answers"));
    with_http(&lake, async |http| {
        let errors = http.get("/storage/errors?bucket=lake&limit=1").await.document();
        let error = &errors["errors"][0];
        assert_eq!((&error["bucket"], errors["errors"][1].is_null()), (&json!("lake"), true));
        assert!(!error.to_string().contains("test-secret"), "{error}");
        let none = http.get("/storage/errors?bucket=local").await.document();
        assert_eq!(none["errors"], json!([]));
        let health = http.get("/storage/bucket-health").await.document();
        let names = health["buckets"].as_array().expect("a list").iter();
        assert_eq!(names.map(|bucket| &bucket["name"]).collect::<Vec<_>>(), ["lake", "local"]);
        assert!(0 < health["buckets"][0]["failures"].as_u64().expect("a number"), "{health}");
        let written = http.post("/storage/errors/flush", &json!({})).await.document();
        assert!(0 < written["errors"].as_u64().expect("a number"), "{written}");
        let metrics = http.get("/metrics").await.body;
        let metrics = String::from_utf8(metrics).expect("text");
        assert!(metrics.contains("alluvium_bucket_failures_total{bucket=\"lake\"}"), "{metrics}");
    })
    .await;
    let before = lake.node.bucket_errors(Some("lake"), 0, usize::MAX).expect("known");
    let lake = lake.restart().await;
    let known = lake.node.bucket_errors(Some("lake"), 0, usize::MAX).expect("known");
    assert!(known.ends_with(&before), "{known:?}");
}
