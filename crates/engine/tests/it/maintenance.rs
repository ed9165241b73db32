//! Seals, compactions and expiries that nobody asks for, and statements that run beside them.

use std::sync::Arc;
use std::time::Duration;

use alluvium_engine::{Error, Isolation, Node, SqlOptions};
use alluvium_types::ErrorKind;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};

use crate::table::{Lake, caller, rows};

const LIVE: &str = "SELECT count(*) FROM system.files WHERE state = 'live'";

#[tokio::test(flavor = "multi_thread")]
async fn a_table_is_sealed_compacted_and_expired_by_its_policy() {
    let lake = Lake::open().await;
    lake.execute("ALTER SYSTEM PAUSE JOB compact").await;
    for id in 0..11 {
        lake.node.append(&caller(), "t", vec![rows(id..id + 1, 1)]).await.expect("appends");
        lake.node.seal(&caller(), "t").await.expect("seals");
    }
    lake.execute("ALTER TABLE t SET (seal_after = '1 second')").await;
    let lake = lake.restart().await;
    let paused = "SELECT count(*) FROM system.jobs WHERE name = 'compact' AND state = 'paused'";
    assert_eq!(lake.number(paused).await, 1);
    let last = lake.node.append(&caller(), "t", vec![rows(11..12, 1)]).await.expect("appends");
    lake.until(LIVE, 12).await;
    lake.execute("ALTER SYSTEM RESUME JOB compact").await;
    lake.until(LIVE, 1).await;
    assert_eq!(lake.files("state = 'replaced'").await, 12, "history stays without a retention");
    let past = format!("SELECT count(*) FROM t AS OF {}", last.index.0 - 1);
    assert_eq!(lake.number(&past).await, 11);
    lake.execute("ALTER TABLE t SET (retention = '1 second')").await;
    lake.until("SELECT count(*) FROM system.files", 1).await;
    let expired = lake.node.sql(&past, SqlOptions::default()).await.expect_err("it is expired");
    assert_eq!(expired.kind(), ErrorKind::OutOfRange);
    assert_eq!(lake.number("SELECT count(*) FROM t").await, 12);
    let policy =
        "SELECT count(*) FROM system.policies WHERE retention_seconds = 1 AND auto_compact";
    assert_eq!(lake.number(policy).await, 1);
    assert_eq!(lake.number("SELECT count(*) FROM system.jobs WHERE failures > 0").await, 0);
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seal_does_not_wait_for_the_compaction_of_another_table() {
    let root = tempfile::tempdir().expect("temporary directory");
    let store = Arc::new(ThrottledStore::new(InMemory::new(), ThrottleConfig::default()));
    let mut config = Lake::config(&root);
    config.shared_buckets.insert("slow".to_owned(), Arc::clone(&store) as _);
    let lake = Lake { node: Node::open(config).await.expect("opens"), root };
    for table in ["t", "big"] {
        lake.execute(&format!("CREATE TABLE {table} (id BIGINT PRIMARY KEY, text TEXT)")).await;
    }
    lake.node.move_dataset(&caller(), "big", "slow").await.expect("moves");
    for id in 0..2 {
        lake.node.append(&caller(), "big", vec![rows(id..id + 1, 1)]).await.expect("appends");
        lake.node.seal(&caller(), "big").await.expect("seals");
    }
    store.config_mut(|config| config.wait_get_per_call = Duration::from_secs(3_600));
    let seal = async {
        let compacting = "SELECT count(*) FROM system.jobs WHERE progress LIKE '%1 compactions%'";
        lake.until(compacting, 1).await;
        lake.node.append(&caller(), "t", vec![rows(0..1, 1)]).await.expect("appends");
        lake.node.seal(&caller(), "t").await.expect("seals")
    };
    let caller = caller();
    tokio::select! {
        ended = lake.node.compact(&caller, "big") => panic!("the seal waited: {ended:?}"),
        sealed = seal => assert_eq!(sealed.rows, 1),
    }
    assert_eq!(lake.node.status().await.expect("reports").job_errors, Vec::<String>::new());
    lake.node.shutdown().await.expect("stops");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_keeps_writes_going_cannot_be_paused() {
    let lake = Lake::open().await;
    for job in ["log", "vacuum"] {
        let refused = lake.node.pause_job(&caller(), job, true).await.expect_err(job);
        assert!(matches!(refused, Error::NotPausable { .. }), "{refused}");
    }
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_without_as_of_never_fail_beside_expiries() {
    let lake = Lake::open().await;
    lake.node.append(&caller(), "t", vec![rows(0..10, 1)]).await.expect("appends");
    let churn = async {
        for _ in 0..25 {
            lake.node.upsert(&caller(), "t", vec![rows(0..5, 1)]).await.expect("upserts");
            lake.node.compact(&caller(), "t").await.expect("compacts");
            lake.node.expire(&caller(), "t", None).await.expect("expires");
        }
    };
    let reads = async {
        loop {
            assert_eq!(lake.number("SELECT count(*) FROM t a JOIN t b USING (id)").await, 10);
            lake.execute("DELETE FROM t WHERE id = 99").await;
            lake.execute("UPDATE t SET text = 'y' WHERE id = 99").await;
            lake.execute("DELETE FROM t WHERE id = 99 RETURNING id").await;
        }
    };
    tokio::select! {
        () = churn => {}
        () = reads => {}
    }
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_an_expiry_overtook_is_told_to_retry() {
    let lake = Lake::open().await;
    let mut transaction = lake.node.begin(caller(), Isolation::Snapshot).await.expect("begins");
    lake.execute("INSERT INTO t VALUES (1, 'a')").await;
    lake.node.expire(&caller(), "t", None).await.expect("expires");
    let read = transaction.sql("SELECT * FROM t", SqlOptions::default()).await.expect_err("gone");
    let written = transaction.execute("DELETE FROM t WHERE id = 1").await.expect_err("gone");
    for error in [read, written, Error::Contended { tries: 16 }] {
        assert_eq!(error.sqlstate(), Some("40001"), "{error}");
        assert!(error.is_before_the_log(), "{error}");
    }
    drop(transaction);
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_succeeds_while_entries_are_applied() {
    let lake = Lake::open().await;
    let write = async |id| lake.node.append(&caller(), "t", vec![rows(id..id + 1, 1)]).await;
    for id in 0..200 {
        write(id).await.expect("appends");
    }
    let writers =
        futures::future::join_all((0..8).map(async |id| while write(id).await.is_ok() {}));
    tokio::select! {
        _ = writers => panic!("the writers failed"),
        report = lake.node.verify() => {
            let report = report.expect("verifies");
            assert_eq!((report.damage, report.digest_kept), (Vec::new(), report.digest_recomputed));
        }
    }
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_lance_backend_says_so_and_reports_no_location() {
    let lake = Lake::open().await;
    lake.node.sync_lance().await.expect("there is no Lance table");
    lake.execute("ALTER TABLE t SET (lance = 'on')").await;
    let error = lake.node.sync_lance().await.expect_err("it cannot write one");
    assert!(matches!(&error, Error::LanceBehind { table, .. } if table == "t"), "{error}");
    let table = lake.node.dataset("t", None).await.expect("describes");
    let lance = lake.node.lance_table(&table).expect("describes").expect("it is on");
    assert_eq!((lance.location, lance.index), (None, None));
    // Each call makes the job run, so the alarm need not be waited for.
    for _ in 0..3 {
        lake.node.sync_lance().await.expect_err("it still cannot");
    }
    let alarms = lake.node.alarms();
    let alarm = alarms.iter().find(|alarm| alarm.object == "job lance").expect("an alarm");
    assert!(alarm.message.contains("\"t\"") && alarm.message.contains("Lance backend"), "{alarm}");
    lake.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_that_is_too_large_for_key_lookups_is_sealed_when_it_ends() {
    let lake = Lake::open().await;
    lake.execute("ALTER TABLE t SET (seal_after = '1 hour')").await;
    lake.node.append(&caller(), "t", vec![rows(0..140_000, 1)]).await.expect("appends");
    lake.until(LIVE, 1).await;
    lake.close().await;
}
