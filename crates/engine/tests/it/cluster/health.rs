//! Alarms, readiness and the verdict, on single nodes and in clusters.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use alluvium_engine::health::{Alarm, AlarmKind};
use alluvium_engine::prometheus_client::encoding::text::encode;
use alluvium_engine::prometheus_client::registry::Registry;
use alluvium_engine::{Config, DeltaLake, Error, Identity, Machine, Node, RealMachine, SqlOptions};
use alluvium_stdx::{Clock, Prng, SystemClock};
use alluvium_storage::{Bucket, BucketKind, DurableLocal};
use alluvium_types::Dialect;
use alluvium_wal::Storage;

use crate::cluster::machines::{Three, caller, insist, register, rows, totals, until};

/// A clock that a test can advance, and that panics on the thread with a chosen name.
#[derive(Debug)]
struct TestClock {
    real: SystemClock,
    ahead_ns: AtomicU64,
    panics_on: OnceLock<&'static str>,
}

impl TestClock {
    fn check_thread(&self) {
        let is_chosen = |name: &&str| std::thread::current().name() == Some(name);
        assert!(!self.panics_on.get().is_some_and(is_chosen), "injected panic");
    }
}

impl Clock for TestClock {
    fn wall_ms(&self) -> u64 {
        self.check_thread();
        self.real.wall_ms()
    }

    fn monotonic_ns(&self) -> u64 {
        self.real.monotonic_ns() + self.ahead_ns.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
struct TestMachine(Arc<TestClock>);

impl Machine for TestMachine {
    fn clock(&self) -> Arc<dyn Clock> {
        Arc::clone(&self.0) as _
    }

    fn prng(&self) -> Prng {
        Prng::from_machine()
    }

    fn log_storage(&self, directory: &Path) -> std::io::Result<Arc<dyn Storage>> {
        RealMachine::default().log_storage(directory)
    }

    fn bucket(&self, name: &str, root: &Path) -> Result<Bucket, Error> {
        Ok(Bucket::over(name, Arc::new(DurableLocal::open(root)?), BucketKind::PerNode))
    }
}

fn config(dir: &Path) -> Config {
    Config { segment_bytes: 1024 * 1024, ..Config::single(dir) }
}

/// Opens a single node with a table `t` of ten unsealed rows.
async fn single(config: Config) -> (Node, Arc<TestClock>) {
    let (real, ahead_ns, panics_on) = (SystemClock::new(), AtomicU64::new(0), OnceLock::new());
    let clock = Arc::new(TestClock { real, ahead_ns, panics_on });
    let machine = Arc::new(TestMachine(Arc::clone(&clock)));
    let node = Node::open(Config { machine, ..config }).await.expect("opens");
    register(&node).await;
    node.append(&caller(), "t", vec![rows(0..10)]).await.expect("appends");
    (node, clock)
}

fn find(node: &Node, kind: AlarmKind) -> Option<Alarm> {
    node.alarms().into_iter().find(|alarm| alarm.kind == kind)
}

async fn raised(node: &Node, kind: AlarmKind) -> Alarm {
    let mut found = None;
    until(kind.name(), async || {
        found = find(node, kind);
        found.is_some()
    })
    .await;
    found.expect("it was raised")
}

async fn until_healthy(node: &Node) {
    until("no alarm is left", async || node.alarms().is_empty()).await;
}

fn metrics(node: &Node) -> String {
    let (mut registry, mut text) = (Registry::default(), String::new());
    node.measured(&mut registry);
    encode(&mut text, &registry).expect("encodes");
    text
}

fn data_file(dir: &Path) -> Option<PathBuf> {
    std::fs::read_dir(dir).ok()?.find_map(|entry| {
        let path = entry.ok()?.path();
        if path.extension().is_some_and(|end| end == "parquet") {
            Some(path)
        } else {
            data_file(&path)
        }
    })
}

/// Flips one bit of the only data file of a node. A second call restores it.
fn flip_data_file(dir: &Path) {
    let path = data_file(&dir.join("buckets/local/data")).expect("the table was sealed");
    let file = std::fs::File::options().read(true).write(true).open(path).expect("opens");
    let mut byte = [0];
    file.read_exact_at(&mut byte, 20).expect("reads");
    file.write_all_at(&[byte[0] ^ 1], 20).expect("writes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_on_the_jobs_thread_fails_the_seal_and_raises_an_alarm() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, clock) = single(config(dir.path())).await;
    assert_eq!(node.health().verdict, "healthy: 1 of 1 voters");
    clock.panics_on.set("jobs").expect("is set once");
    let sealed = tokio::time::timeout(Duration::from_secs(30), node.seal(&caller(), "t")).await;
    let error = sealed.expect("the seal does not hang").expect_err("no file is attested");
    assert!(format!("{error:?}").contains("TaskFailed"), "{error:?}");
    assert!(matches!(node.stopped().await, Some(Error::TaskFailed { task: "jobs" })));
    let alarm = raised(&node, AlarmKind::TaskFailed).await;
    assert_eq!(alarm.object, "task jobs");
    assert_eq!(node.unready(), [alarm.to_string()]);
    assert!(metrics(&node).contains("alarms{kind=\"task_failed\"} 1\n"));
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_a_request_is_a_temporary_alarm_and_leaves_the_node_ready() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, clock) = single(config(dir.path())).await;
    node.report_panic("http");
    assert_eq!(node.health().verdict, "unhealthy: 1 alarm (request_panicked), 1 of 1 voters");
    assert_eq!(node.unready(), [""; 0]);
    node.append(&caller(), "t", vec![rows(10..11)]).await.expect("appends");
    clock.ahead_ns.store(16 * 60 * 1_000_000_000, Ordering::Relaxed);
    assert_eq!(find(&node, AlarmKind::RequestPanicked), None);
    assert!(metrics(&node).contains("request_panics_total 1\n"));
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_not_ready_until_its_required_dialect_is_set() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, _) = single(config(dir.path())).await;
    // Every attempt of this handle fails.
    let (denied, caller) = (node.acting_for(Identity::nobody()), caller());
    let mut waiting = Box::pin(denied.require_dialect(&caller, Dialect::Postgresql));
    assert!(tokio::time::timeout(Duration::from_millis(300), &mut waiting).await.is_err());
    assert_eq!(node.unready(), ["the dialect is being set"]);
    node.require_dialect(&caller, Dialect::Postgresql).await;
    waiting.await;
    assert_eq!((node.dialect().expect("reads"), node.unready()), (Dialect::Postgresql, vec![]));
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_too_small_for_the_log_is_an_alarm_and_leaves_the_node_ready() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, _) = single(Config { log_bytes_max: 1 << 60, ..config(dir.path()) }).await;
    let alarm = raised(&node, AlarmKind::LowDisk).await;
    assert_eq!(alarm.command, format!("df -h {}", dir.path().display()));
    assert_eq!(node.unready(), [""; 0]);
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_refuses_writes_is_not_ready_and_does_not_reveal_its_directory() {
    let root = tempfile::tempdir().expect("temporary directory");
    let (real, link) = (root.path().join("real"), root.path().join("link"));
    std::fs::create_dir(&real).expect("creates");
    std::os::unix::fs::symlink(&real, &link).expect("links");
    let (node, _) = single(config(&link)).await;
    // The free space cannot be measured without the link.
    std::fs::remove_file(&link).expect("removes");
    let alarm = raised(&node, AlarmKind::WritesRefused).await;
    assert!(alarm.message.contains("is missing, or its disk cannot be read"), "{alarm}");
    node.append(&caller(), "t", vec![rows(10..11)]).await.expect_err("is refused");
    let public = "writes are refused (writes_refused, node 1); next: df -h DIR";
    assert_eq!(node.acting_for(Identity::nobody()).unready(), [public]);
    std::os::unix::fs::symlink(&real, &link).expect("links");
    until("it is ready", async || node.unready().is_empty()).await;
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn corruption_without_a_copy_is_an_alarm_until_the_file_is_restored_or_dropped() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, _) = single(config(dir.path())).await;
    node.seal(&caller(), "t").await.expect("seals");
    flip_data_file(dir.path());
    assert_eq!(node.verify().await.expect("verifies").damage.len(), 1);
    let alarm = find(&node, AlarmKind::Corruption).expect("is raised");
    assert_eq!((alarm.object.as_str(), alarm.command.as_str()), ("table t", "alluvium verify"));
    assert_eq!(node.unready(), [""; 0]);
    let redacted = find(&node.acting_for(Identity::nobody()), AlarmKind::Corruption);
    let expected = "corrupt data was found (corruption, a table); next: alluvium verify";
    assert_eq!(redacted.expect("is shown").to_string(), expected);

    flip_data_file(dir.path());
    assert_eq!(node.verify().await.expect("verifies").damage, [""; 0]);
    assert_eq!(node.alarms(), []);

    flip_data_file(dir.path());
    assert_eq!(node.verify().await.expect("verifies").damage.len(), 1);
    node.drop_dataset(&caller(), "t").await.expect("drops");
    assert_eq!(node.verify().await.expect("verifies").damage.len(), 1);
    node.execute(&caller(), "PURGE TABLE t").await.expect("purges");
    until_healthy(&node).await;
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn corruption_that_the_scrub_finds_is_an_alarm_until_the_file_is_restored() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let often = Config { scrub_every: Duration::from_millis(50), ..config(dir.path()) };
    let (node, _) = single(often).await;
    node.seal(&caller(), "t").await.expect("seals");
    flip_data_file(dir.path());
    assert_eq!(raised(&node, AlarmKind::Corruption).await.object, "table t");
    flip_data_file(dir.path());
    until_healthy(&node).await;
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn corruption_that_a_query_meets_on_a_single_node_is_an_alarm() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, _) = single(config(dir.path())).await;
    node.seal(&caller(), "t").await.expect("seals");
    flip_data_file(dir.path());
    totals(&node, SqlOptions::default()).await.expect_err("the file is corrupt");
    assert_eq!(raised(&node, AlarmKind::Corruption).await.object, "table t");
    node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_repairs_the_file_that_verify_finds_corrupt() {
    let cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    insist(async || cluster.nodes[0].append(&caller(), "t", vec![rows(0..10)]).await).await;
    insist(async || cluster.nodes[0].seal(&caller(), "t").await).await;
    cluster.check_same(10, 45).await;
    let (node, member) = (&cluster.nodes[2], &cluster.members[2]);
    // The repair cannot write its file for now.
    member.gate.refuse_behind(0);
    flip_data_file(&member.path());
    assert_eq!(node.verify().await.expect("verifies").damage.len(), 1);
    let failing = async || {
        let is_repair = |alarm: &Alarm| alarm.message.starts_with("1 data file cannot be written");
        node.alarms().iter().any(|alarm| is_repair(alarm) && alarm.object == "table t")
    };
    until("the repair fails", failing).await;
    assert_eq!(find(node, AlarmKind::Corruption).expect("is still raised").object, "table t");
    member.gate.open();
    until_healthy(node).await;
    assert_eq!(node.verify().await.expect("verifies").damage, [""; 0]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_a_member_is_still_writing_is_not_corrupt() {
    let cluster = Three::start().await;
    register(&cluster.nodes[0]).await;
    insist(async || cluster.nodes[0].append(&caller(), "t", vec![rows(0..10)]).await).await;
    let (node, gate) = (&cluster.nodes[2], &cluster.members[2].gate);
    gate.shut();
    let sealed = insist(async || cluster.nodes[0].seal(&caller(), "t").await).await;
    until("the attest is applied", async || sealed.index <= node.applied()).await;
    let mut verify = Box::pin(node.verify());
    let early = tokio::time::timeout(Duration::from_secs(1), &mut verify).await;
    gate.open();
    early.expect_err("verify waits for the file");
    assert_eq!(verify.await.expect("verifies").damage, [""; 0]);
    assert_eq!(find(node, AlarmKind::Corruption), None);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_member_is_an_alarm_on_the_others_and_only_a_lost_majority_makes_them_unready() {
    let mut cluster = Three::start().await;
    for node in &cluster.nodes {
        let expected = "healthy: 3 of 3 voters, digests equal at ";
        until("it is healthy", async || node.health().verdict.starts_with(expected)).await;
    }
    cluster.nodes.remove(2).shutdown().await.expect("stops");
    for node in &cluster.nodes {
        let expected = "unhealthy: 1 alarm (lagging_member), 2 of 3 voters";
        until("it is missed", async || node.health().verdict == expected).await;
        assert_eq!(raised(node, AlarmKind::LaggingMember).await.object, "node 3");
        until("it is ready", async || node.unready().is_empty()).await;
    }
    cluster.nodes.remove(1).shutdown().await.expect("stops");
    let alarm = raised(&cluster.nodes[0], AlarmKind::NoQuorum).await;
    assert!(cluster.nodes[0].unready().contains(&alarm.to_string()));
    for place in [1, 2] {
        cluster.nodes.push(cluster.members[place].open(&[]).await);
    }
    for node in &cluster.nodes {
        until_healthy(node).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::disallowed_methods, reason = "the test moves a directory away")]
async fn followers_take_over_from_a_leader_that_refuses_writes() {
    let cluster = Three::start().await;
    let path = cluster.members[0].path();
    // The free space cannot be measured under the old name.
    std::fs::rename(&path, path.with_extension("away")).expect("renames");
    for follower in &cluster.nodes[1..] {
        let alarm = raised(follower, AlarmKind::WritesRefused).await;
        assert_eq!((alarm.object.as_str(), alarm.blocks_readiness), ("node 1", false));
        until("another node leads", async || {
            follower.members().iter().any(|it| it.leads && it.node != 1)
                && follower.unready().is_empty()
        })
        .await;
    }
    std::fs::rename(path.with_extension("away"), &path).expect("renames");
    for node in &cluster.nodes {
        until("it is ready", async || node.unready().is_empty()).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delta_log_that_cannot_be_written_is_an_alarm_until_it_can() {
    let dir = tempfile::tempdir().expect("temporary directory");
    let (node, clock) =
        single(Config { delta_lake: DeltaLake::Vectors, ..config(dir.path()) }).await;
    node.pause_job(&caller(), "delta", true).await.expect("pauses");
    node.seal(&caller(), "t").await.expect("seals");
    let file = data_file(&dir.path().join("buckets/local/data")).expect("the table was sealed");
    let obstacle = file.with_file_name("_delta_log");
    std::fs::File::create_new(&obstacle).expect("the paused job has written nothing");
    node.pause_job(&caller(), "delta", false).await.expect("resumes");
    let has_alarm = |expected: bool| {
        // Shortens the backoff.
        clock.ahead_ns.fetch_add(100_000_000, Ordering::Relaxed);
        find(&node, AlarmKind::JobFailing).is_some_and(|it| it.object == "job delta") == expected
    };
    until("the job fails", async || has_alarm(true)).await;
    assert!(!metrics(&node).contains("job_failures_total{name=\"delta\"} 0\n"));
    std::fs::remove_file(&obstacle).expect("removes");
    until("the job succeeds", async || has_alarm(false)).await;
    assert!(obstacle.is_dir());
    node.shutdown().await.expect("stops");
}
