//! Which errors guarantee that nothing reached the log.

use alluvium_engine::Error;
use alluvium_engine::internals::after_an_entry;

#[test]
fn only_a_call_whose_first_entry_found_no_leader_left_nothing() {
    use alluvium_raft::{Error as Raft, LeaderHint};
    let hint = LeaderHint { node: 2, address: "127.0.0.1:1".to_owned() };
    let busy = Raft::LeaderBusy { reason: "its disk cannot be measured".into() };
    for early in [Raft::Unavailable, Raft::NotLeader { hint }, Raft::Removed { node: 3 }, busy] {
        let early = Error::Raft(early);
        assert!(early.is_before_the_log(), "{early}");
        let later = after_an_entry(early);
        assert!(!later.is_before_the_log(), "{later}");
    }
    for doubtful in [Raft::Ambiguous, Raft::Shutdown, Raft::Quarantined] {
        assert!(!Error::Raft(doubtful.clone()).is_before_the_log(), "{doubtful}");
    }
    assert!(!Error::Reopen.is_before_the_log());
    // What says that nothing happened says so no more.
    let early = Error::TooLarge { what: "rows", value: 2, limit: 1 };
    assert_eq!(early.kind(), alluvium_types::ErrorKind::ResourceExhausted);
    assert_eq!(after_an_entry(early).kind(), alluvium_types::ErrorKind::Unavailable);
}
