//! The progress that a starting node reports.

use alluvium_engine::Opening;
use alluvium_engine::internals::{begin_stage, report_wait};
use futures::FutureExt;

#[tokio::test]
async fn who_waits_says_so_until_the_next_stage() {
    let opening = Opening::default();
    begin_stage(&opening, "it reads its log");
    assert!(opening.waiting().now_or_never().is_none());
    assert!(report_wait(&opening, "its log is damaged".to_owned()));
    assert!(!report_wait(&opening, "its log is damaged".to_owned()), "it was told before");
    assert_eq!(opening.waiting().now_or_never(), Some(()));
    assert_eq!(opening.stage(), "its log is damaged");
    begin_stage(&opening, "it opens its metadata");
    assert!(opening.waiting().now_or_never().is_none());
}
