//! Which faults count as corruption of the metadata store.

use alluvium_engine::internals::is_metadata_damage;
use alluvium_raft::Fault;
use alluvium_state_machine::{StoreError, Table, ViewError};
use alluvium_types::{ErrorKind, LogIndex};

#[test]
fn a_read_that_failed_leaves_the_metadata_where_it_is_and_damage_sets_it_aside() {
    for (kind, is_damage) in [
        (ErrorKind::Unavailable, false),
        (ErrorKind::Corrupt, true),
        // Nothing that is not known to be harmless is taken for that.
        (ErrorKind::Internal, true),
    ] {
        let read = || ViewError::Read { table: Table::Name, kind, source: "planted".into() };
        let applied = Fault::Apply { index: LogIndex(7), source: read() };
        assert_eq!(is_metadata_damage(&applied), is_damage, "{kind:?}");
        let committed = Fault::Store(StoreError::View { source: read() });
        assert_eq!(is_metadata_damage(&committed), is_damage, "{kind:?}");
    }
    let (path, source) = ("db".into(), "planted".into());
    assert!(is_metadata_damage(&Fault::Store(StoreError::Corrupt { path, source })));
}
