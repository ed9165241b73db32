//! The log of failed bucket requests, across restarts and crashes.

use std::path::Path;
use std::sync::Arc;

use alluvium_engine::internals::{Name, RequestLog, names};
use alluvium_stdx::{SystemClock, durable};
use alluvium_storage::Failure;

fn failure(at_ms: u64) -> Failure {
    let text = |text: &str| text.to_owned();
    let (bucket, operation, key) = (text("lake"), text("read"), text("data/1.parquet"));
    Failure { at_ms, bucket, operation, key, error: text("no answer"), took_us: 5 }
}

fn opened(dir: &Path) -> RequestLog {
    RequestLog::open(dir.to_owned(), Arc::new(SystemClock::new()))
}

async fn write(failures: &RequestLog, at_ms: u64, is_whole: bool) {
    let mut written = failures.written.lock().await;
    let name = failures.write(&written, vec![failure(at_ms)], is_whole).await;
    written.files.push(name.expect("written"));
}

fn times(failures: &RequestLog) -> Vec<u64> {
    failures.journal().failures().iter().map(|failure| failure.at_ms).collect()
}

#[tokio::test]
async fn failures_are_known_after_a_restart_and_a_damaged_file_costs_only_its_own() {
    let dir = tempfile::tempdir().expect("a directory");
    let first = opened(dir.path());
    for at_ms in 1..=3 {
        write(&first, at_ms, false).await;
    }
    assert_eq!(times(&opened(dir.path())), [3, 2, 1]);
    durable::write(&Name { number: 2, is_whole: false }.path(dir.path()), b"PAR1").expect("cut");
    let second = opened(dir.path());
    assert_eq!(times(&second), [3, 1]);
    assert_eq!(second.flush().await.expect("nothing is new"), 0);
    assert_eq!(second.compact().await.expect("one file"), 2);
    assert_eq!(names(dir.path()).expect("listed"), [Name { number: 4, is_whole: true }]);
    assert_eq!(times(&opened(dir.path())), [3, 1]);
}

#[tokio::test]
async fn a_crash_between_a_file_for_all_and_the_end_of_the_others_tells_nothing_twice() {
    let dir = tempfile::tempdir().expect("a directory");
    let failures = opened(dir.path());
    write(&failures, 1, false).await;
    write(&failures, 1, true).await;
    write(&failures, 2, false).await;
    assert_eq!(times(&opened(dir.path())), [2, 1]);
}
