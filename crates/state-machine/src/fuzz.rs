//! Entry points for the fuzz targets and for a seeded test: one function for each kind of input.
//!
//! Each returns whether it accepted the bytes, and panics unless accepted input survives a round
//! trip. They are not for production.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::OnceLock;

use alluvium_types::{
    Entry, Envelope, KeyBlock, LogIndex, NodeId, Outcome, Schema, UserName, codec,
};
use bytes::Bytes;

use crate::record::{
    AppliedEntry, BlobRecord, BucketRecord, DatasetCounters, DatasetRecord, DeltaRecord,
    FileRecord, IndexRecord, KeepRecord, LanceRecord, LoadRecord, NameRecord, PolicyRecord,
    ProfileRecord, RaftRecord, ResultRecord, SequenceRecord, SessionRecord, SweepRecord,
    TrialRecord, UploadPartRecord, UploadRecord, UserRecord, ViewRecord,
};
use crate::snapshot::resealed;
use crate::workload::Workload;
use crate::{
    BatchApplier, BatchEntry, EntryContent, MemoryStore, MetaStore, SnapshotMeta, SnapshotReader,
    SnapshotWriter, StateDigest, StoreError, Table, VersionKey, decode_record, payload_hash,
    references,
};

type Row = (VersionKey, Option<Vec<u8>>);

/// Reads bytes as a snapshot of the state, as they are and with right checksums, count and digest.
///
/// # Panics
/// When reading does, or takes what is not the same state when it is written and read again.
#[must_use]
pub fn snapshot(bytes: &[u8]) -> bool {
    let is_taken = is_snapshot(bytes);
    is_snapshot(&sealed(bytes)) || is_taken
}

/// Returns bytes with the checksums, the count and the digest that a snapshot of them would have: a search does not guess
/// them.
#[must_use]
pub fn sealed(bytes: &[u8]) -> Vec<u8> {
    let mut rows = Vec::new();
    drop(read(&resealed(bytes, None), &mut rows));
    let mut digest = StateDigest::default();
    for (at, value) in &rows {
        digest.add(at.table, &at.key, at.version, value.as_deref());
    }
    resealed(bytes, Some((rows.len() as u64, digest)))
}

fn is_snapshot(bytes: &[u8]) -> bool {
    let mut rows = Vec::new();
    let Ok(meta) = read(bytes, &mut rows) else { return false };
    let mut again = Vec::new();
    let mut writer = SnapshotWriter::new(&mut again).expect("memory takes it");
    for (at, value) in &rows {
        writer.row(at, value.as_deref()).expect("memory takes it");
    }
    let raft = RaftRecord { applied: meta.applied, membership: meta.membership.clone() };
    let written = writer.finish(&raft, meta.digest).expect("memory takes it");
    assert_eq!(written, meta);
    let mut rows_again = Vec::new();
    assert_eq!(read(&again, &mut rows_again).ok(), Some(meta.clone()));
    assert_eq!(rows_again, rows);
    let store = MemoryStore::new();
    assert_eq!(store.import(&mut &*again).ok(), Some(meta.clone()));
    assert_eq!(store.recompute_digest().ok(), Some(meta.digest), "it has the rows that were read");
    if let Ok((found, _entries)) = references(&mut &*again) {
        assert_eq!(found, meta);
    }
    true
}

fn read(mut bytes: &[u8], rows: &mut Vec<Row>) -> Result<SnapshotMeta, StoreError> {
    SnapshotReader::new(&mut bytes)?.read(&mut |at, value| {
        rows.push((at, value));
        Ok(())
    })
}

/// Decodes bytes as a record of the table that the first of them names.
///
/// # Panics
/// When decoding does, or takes what encodes to other bytes.
#[must_use]
pub fn record(bytes: &[u8]) -> bool {
    let Some((&table, value)) = bytes.split_first() else { return false };
    Table::from_byte(table).is_some_and(|table| is_value_of(table, value))
}

fn is_value_of(table: Table, value: &[u8]) -> bool {
    match table {
        Table::Clock | Table::SessionCount => is_record::<u64>(table, value),
        Table::Rewritten | Table::BackupLocation => is_record::<u64>(table, value),
        Table::Session => is_record::<SessionRecord>(table, value),
        Table::SessionResult => is_record::<ResultRecord>(table, value),
        Table::SessionByActivity | Table::Planned | Table::PausedJob => value.is_empty(),
        Table::Upload => is_record::<UploadRecord>(table, value),
        Table::UploadPart => is_record::<UploadPartRecord>(table, value),
        Table::Name | Table::BranchName => is_record::<NameRecord>(table, value),
        Table::Dataset => is_record::<DatasetRecord>(table, value),
        Table::Schema => is_record::<Schema>(table, value),
        Table::Counters => is_record::<DatasetCounters>(table, value),
        Table::Delta => is_record::<DeltaRecord>(table, value),
        Table::File => is_record::<FileRecord>(table, value),
        Table::Tombstone | Table::UploadKeys => KeyBlock::parse(value.to_vec().into()).is_ok(),
        Table::Sweep => is_record::<SweepRecord>(table, value),
        Table::View => is_record::<ViewRecord>(table, value),
        Table::UserExtension => is_record::<crate::catalog::UserExtension>(table, value),
        Table::User => is_record::<UserRecord>(table, value),
        Table::SessionOwner => is_record::<UserName>(table, value),
        Table::Bucket => is_record::<BucketRecord>(table, value),
        Table::Keep => is_record::<KeepRecord>(table, value),
        Table::Rescue | Table::BranchOf => is_record::<String>(table, value),
        Table::Blob => is_record::<BlobRecord>(table, value),
        Table::Format => is_record::<u16>(table, value),
        Table::Load => is_record::<LoadRecord>(table, value),
        Table::Policy => is_record::<PolicyRecord>(table, value),
        Table::Index | Table::InheritedIndex => is_record::<Vec<IndexRecord>>(table, value),
        Table::Trial => is_record::<Vec<TrialRecord>>(table, value),
        Table::Profile => is_record::<ProfileRecord>(table, value),
        Table::RecentWrite => is_record::<crate::record::RecentWrite>(table, value),
        Table::Lineage => is_record::<crate::record::LineageRecord>(table, value),
        Table::Personal => is_record::<crate::record::PersonalColumns>(table, value),
        Table::Follow => is_record::<crate::record::FollowRecord>(table, value),
        Table::SchemaConnector => is_record::<crate::record::SchemaConnectorRecord>(table, value),
        Table::Connector => is_record::<crate::record::ConnectorRecord>(table, value),
        Table::ChangeTime | Table::RecordedSince => is_record::<LogIndex>(table, value),
        Table::Trash => is_record::<crate::record::TrashRecord>(table, value),
        Table::Clone => is_record::<crate::record::CloneRecord>(table, value),
        Table::Family | Table::EnforceKeys | Table::FormerName | Table::CopyOnWrite => value == b"",
        Table::Namespace => is_record::<Option<String>>(table, value),
        Table::Properties => is_record::<crate::record::PropertiesRecord>(table, value),
        Table::FormerDefinition => is_record::<crate::catalog::FormerDefinition>(table, value),
        Table::Dependency => is_record::<Vec<crate::record::Dependency>>(table, value),
        Table::ComputedColumn => is_record::<Vec<crate::catalog::ComputedColumn>>(table, value),
        Table::Layout => is_record::<crate::record::Layout>(table, value),
        Table::Constraints => is_record::<Vec<alluvium_types::Constraint>>(table, value),
        Table::Sequence | Table::RetiredSequence => is_record::<SequenceRecord>(table, value),
        Table::AdvisoryLock => is_record::<crate::record::LockHolder>(table, value),
        Table::Tuning => is_record::<crate::record::TuningRecord>(table, value),
        Table::ProfileOptions => is_record::<alluvium_types::ProfileOptions>(table, value),
        Table::NamespaceId => is_record::<crate::catalog::NamespaceId>(table, value),
        Table::TrashNamespace => is_record::<Option<crate::catalog::NamespaceId>>(table, value),
        Table::RowLock => is_record::<crate::record::RecentLocks>(table, value),
        Table::ResultPage => is_record::<crate::record::ResultPage>(table, value),
        Table::Dialect => is_record::<alluvium_types::Dialect>(table, value),
        Table::DeclaredTypes => is_record::<BTreeMap<String, String>>(table, value),
        Table::Branch => is_record::<crate::record::BranchRecord>(table, value),
        Table::BranchNamespace => is_record::<crate::record::BranchNamespace>(table, value),
        Table::BranchBase => is_record::<crate::record::BaseRecord>(table, value),
        Table::Erasure => is_record::<crate::record::ErasureRecord>(table, value),
        Table::ErasurePart | Table::ErasureQueue => true,
        Table::Tag => is_record::<crate::record::TagRecord>(table, value),
        Table::Lance | Table::Setback => of_other(table, value),
        Table::StreamTable | Table::StreamCounters | Table::StreamHead => of_other(table, value),
        Table::FirstPosition | Table::RetiredHeads | Table::QueryView => of_other(table, value),
        Table::MaterializedView | Table::ViewProgress | Table::Consumer => of_other(table, value),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "its caller has matched the table")]
fn of_other(table: Table, value: &[u8]) -> bool {
    match table {
        Table::StreamTable => is_record::<crate::record::StreamTableRecord>(table, value),
        Table::StreamCounters => is_record::<crate::record::StreamCounters>(table, value),
        Table::StreamHead => is_record::<crate::record::StreamHead>(table, value),
        Table::FirstPosition => is_record::<i64>(table, value),
        Table::MaterializedView => is_record::<crate::record::MaterializedViewRecord>(table, value),
        Table::QueryView => is_record::<crate::record::QueryViewRecord>(table, value),
        Table::ViewProgress => is_record::<crate::record::ViewProgress>(table, value),
        Table::Consumer => is_record::<crate::record::ConsumerRecord>(table, value),
        Table::Lance => is_record::<LanceRecord>(table, value),
        Table::Setback => is_record::<crate::record::SetbackRecord>(table, value),
        Table::RetiredHeads => value.is_empty(),
        _ => false,
    }
}

fn is_record<T>(table: Table, bytes: &[u8]) -> bool
where
    T: bincode::Encode + bincode::Decode<()> + Debug,
{
    let Ok(record) = decode_record::<T>(table, bytes) else { return false };
    assert_eq!(codec::encode(&record).as_deref(), Ok(bytes), "{record:?}");
    true
}

/// Reads bytes as an entry of the log, and applies its command to a state with datasets, sessions and uploads.
///
/// # Panics
/// When applying does, or blames this node: every other one would get the same entry.
#[must_use]
pub fn command(bytes: &[u8]) -> bool {
    let Ok(entry) = Entry::parse(alluvium_types::fuzz::sealed(bytes).into()) else { return false };
    let Ok(envelope) = entry.envelope() else { return false };
    let store = STATE.get_or_init(|| state(ENTRIES));
    let (mut applier, body) = (BatchApplier::new(store), entry.body());
    // Twice: the second time it meets what it made.
    for _ in 0..2 {
        applier.apply(&next(applier.applied(), &envelope, &body)).expect("no disk can fail");
    }
    let response = applier.finish().responses.into_iter().flatten().next();
    !matches!(response.expect("a command is answered").outcome, Outcome::Rejected(_))
}

static STATE: OnceLock<MemoryStore> = OnceLock::new();
/// Entries that led to the state to which commands are applied.
const ENTRIES: u64 = 120;

/// Returns the state after some entries of a workload.
fn state(entries: u64) -> MemoryStore {
    // The kept inputs name the datasets and sessions of this very state.
    let (store, mut workload) = (MemoryStore::new(), Workload::of_format(1, 7));
    for _ in 0..entries {
        let mut applier = BatchApplier::new(&store);
        let index = applier.applied().next();
        let (envelope, body) = workload.next(&store, index).expect("no disk can fail");
        applier.apply(&next(applier.applied(), &envelope, &body)).expect("no disk can fail");
        let result = applier.finish();
        result.responses.iter().flatten().for_each(|response| workload.answered(response));
        store.commit(result.commit).expect("no disk can fail");
    }
    store
}

fn next<'a>(after: LogIndex, envelope: &'a Envelope, body: &'a Bytes) -> BatchEntry<'a> {
    let payload_hash = payload_hash(&envelope.command, body);
    let content = EntryContent::Command { envelope, body, payload_hash };
    BatchEntry { id: AppliedEntry { term: 1, leader: NodeId(1), index: after.next() }, content }
}

#[cfg(test)]
mod tests;
