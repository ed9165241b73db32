//! Leases, which keep the files that a query reads.

use std::sync::Arc;

use alluvium_engine::internals::{FileJobs, Leases};
use alluvium_types::LogIndex;
use futures::FutureExt as _;

#[test]
fn the_oldest_lease_counts_until_its_last_holder_is_gone() {
    let leases = Leases::default();
    let one = leases.take(LogIndex(5));
    let two = leases.take(LogIndex(5));
    let newer = leases.take(LogIndex(9));
    drop(one);
    assert_eq!(leases.oldest(), Some(LogIndex(5)));
    drop(two);
    assert_eq!(leases.oldest(), Some(LogIndex(9)));
    drop(newer);
    assert_eq!(leases.oldest(), None);
}

#[test]
fn the_end_of_a_lease_wakes_the_job_task_when_something_was_left_for_it() {
    let jobs = Arc::new(FileJobs::default());
    let leases = Leases::new(Arc::clone(&jobs));
    let is_woken = || jobs.woken().now_or_never().is_some();
    let take = || leases.take(LogIndex(5));
    let lease = take();
    assert!(!leases.may_need(LogIndex(5)), "it reads what was there since");
    drop(lease);
    assert!(!is_woken(), "nothing waited for it");
    let lease = take();
    assert!(leases.may_need(LogIndex(6)));
    drop(lease);
    assert!(is_woken());
    drop(take());
    assert!(!is_woken(), "it was told once");
}
