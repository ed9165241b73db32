//! Which writes can share a commit, and the write that they are together.
//!
//! Invariant: none of them changes a key or a unique value that another reads or changes. So their
//! effect is that of any order.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_rows::slice_bytes;
use alluvium_state_machine::payload_hash;
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{DatasetKey, KeySet, SchemaVersion, SessionRef, Share};

use crate::api::Caller;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::write::WriteSet;
use crate::tables::write::read_set::{KeyDependency, Overlap, ReadSet, overlap};
use crate::tables::write::table_write::TableWrite;

/// Arrow bytes of a combined commit.
const BYTES_MAX: u64 = 256 * 1024;
/// Arrow bytes of one write. Above this, copying it again costs more than its own entry does.
const MEMBER_BYTES_MAX: u64 = 16 * 1024;

/// Writes that need no more entries together than each does alone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    /// Each with whether the write is an upsert, whether it deletes keys, and whether it adds rows.
    tables: Vec<(DatasetKey, SchemaVersion, [bool; 3])>,
    has_reads: bool,
    /// As the log records it.
    actor: String,
}

/// A write that waits for a commit.
#[derive(Debug)]
pub(super) struct Member {
    tables: Tables,
    /// Without its session.
    caller: Caller,
    changes: Vec<TableWrite>,
    share: Option<Share>,
    reads: BTreeMap<DatasetKey, KeyDependency>,
    /// It is empty for an append that has read nothing, and so commutes with all of its group.
    written: Vec<KeySet>,
    size: Size,
}

#[derive(Debug, Clone, Copy, Default)]
struct Size {
    /// Those of its rows and its deletes, and those that it depends on.
    keys: [usize; 2],
    bytes: u64,
}

impl Size {
    /// Returns `None` unless all changes are in memory, and by key.
    fn of(write: &WriteSet, reads: &ReadSet) -> Option<Self> {
        let mut size = Self::default();
        for table in &write.tables {
            let rows = table.small_rows()?;
            size.keys[0] += table.changes.rows.len().max(table.changes.hidden.len());
            size.bytes += rows.iter().map(slice_bytes).sum::<u64>();
            size.bytes += table.changes.hidden.iter().map(|it| it.len() as u64).sum::<u64>();
        }
        size.keys[1] = reads.keys.values().map(|it| it.hashes.len()).sum();
        Some(size)
    }

    fn plus(self, other: Self) -> Self {
        Self {
            keys: [0, 1].map(|it| self.keys[it] + other.keys[it]),
            bytes: self.bytes + other.bytes,
        }
    }

    /// The keys of an entry must be few enough to be declared.
    fn fits(self, bytes: u64) -> bool {
        self.keys.iter().all(|it| *it <= WRITTEN_KEYS_MAX) && self.bytes <= bytes
    }
}

impl WriteSet {
    /// Returns whether it may be combined, and changes only a few rows of committed tables.
    pub(in crate::tables::write) fn is_small(&self, reads: &ReadSet) -> bool {
        let is_plain = |it: &TableWrite| {
            it.reservation.is_none()
                && !it.is_altered
                && !it.upload.is_replay
                && it.changes.predicate.is_none()
        };
        self.may_be_combined
            && self.first_steps.is_empty()
            && self.last_steps.is_empty()
            && self.count.is_none()
            && self.tables.iter().all(is_plain)
            && Size::of(self, reads).is_some_and(|it| 0 < it.keys[0] && it.fits(MEMBER_BYTES_MAX))
    }
}

impl Group {
    pub(super) fn of(
        tables: &Tables,
        caller: &Caller,
        write: &WriteSet,
        reads: &ReadSet,
    ) -> Result<Option<Self>, Error> {
        let is_free = write.is_small(reads)
            && caller.expected_index.is_none()
            && !tables.proposer.is_fenced()
            && reads.priority.is_empty()
            && tables.guarded_tables(reads)?.is_empty()
            && (caller.session.is_none() || tables.proposer.can_write_by_key()?);
        let table = |it: &TableWrite| {
            let kind = [it.is_upsert, !it.changes.hidden.is_empty(), !it.changes.rows.is_empty()];
            (it.dataset(), it.target.record.schema_version, kind)
        };
        Ok(is_free.then(|| Self {
            tables: write.tables.iter().map(table).collect(),
            has_reads: !reads.keys.is_empty(),
            actor: tables.proposer.actor(caller),
        }))
    }
}

/// A retry may be proposed alone, so the share has the hash of that entry.
fn share_of(tables: &Tables, caller: &Caller, write: &WriteSet) -> Result<Option<Share>, Error> {
    let ([table], Some((id, sequence))) = (&write.tables[..], caller.session) else {
        return Ok(None);
    };
    let can_record = tables.proposer.can_record_request(caller)?;
    let request = write.request.filter(|_| can_record);
    let session = SessionRef { id, sequence };
    let (alone, rows) = (table.as_inline(tables)?, u32::try_from(table.changes.rows.len()).ok());
    Ok(alone.zip(rows).map(|((alone, body), rows)| Share {
        session,
        payload_hash: request.map_or_else(|| payload_hash(&alone.command(), &body), |it| it.0),
        rows,
    }))
}

impl Member {
    /// Returns `None` for a write of a [`Group`] that cannot be combined after all.
    pub(super) fn of(
        tables: &Tables,
        caller: &Caller,
        write: &WriteSet,
        reads: &ReadSet,
    ) -> Result<Option<Self>, Error> {
        let share = share_of(tables, caller, write)?;
        if share.is_none() && caller.session.is_some() {
            return Ok(None);
        }
        let is_append = |it: &TableWrite| !it.is_upsert && it.changes.hidden.is_empty();
        let mut commutes = reads.keys.is_empty() && write.tables.iter().all(is_append);
        for table in &write.tables {
            let Some(streams) = table.streams(tables)? else { continue };
            // A wrong version would have the commit rejected for all of its callers.
            if !streams.follows_heads(tables.cx.view(), table.small_rows().unwrap_or_default()) {
                return Ok(None);
            }
            commutes = false;
        }
        let mut written = Vec::new();
        for table in write.tables.iter().filter(|_| !commutes) {
            match table.written(tables) {
                Some(keys) => written.push(keys),
                // Only all of such a table can be depended on.
                None if table.target.schema.key_columns.is_empty() && !table.has_unique() => {}
                None => return Ok(None),
            }
        }
        let caller = Caller { session: None, ..caller.clone() };
        let changes = write.tables.iter().map(|it| it.admitted_copy(tables, &caller)).collect();
        let (tables, size, reads) = (tables.clone(), Size::of(write, reads), reads.keys.clone());
        Ok(size.map(|size| Self { tables, caller, changes, share, reads, written, size }))
    }

    fn changes_keys_of(&self, other: &Self) -> bool {
        let used = || other.written.iter().chain(other.reads.values().flat_map(|it| &it.named));
        self.written.iter().any(|own| used().any(|it| own.overlaps(it)))
    }

    /// A table that a leader has found without a read index is proven only by a commit in its term.
    fn is_compatible(&self, other: &Self) -> bool {
        self.changes[0].leadership == other.changes[0].leadership
            && !self.changes_keys_of(other)
            && !other.changes_keys_of(self)
    }

    /// Checks its keys up to the applied entries, so that the commit has no conflict with an entry
    /// that another member has seen.
    pub(super) fn is_unchanged(&mut self, tables: &Tables) -> bool {
        self.reads.iter_mut().all(|(dataset, keys)| {
            let found = overlap(tables.cx.view(), *dataset, keys.named.as_ref(), keys.checked);
            let Ok(Overlap::NoneUntil(index)) = found else { return false };
            keys.checked = index;
            true
        })
    }

    /// Returns the one write of some compatible members, with who proposes it.
    pub(super) fn united(members: Vec<Self>) -> Option<(Tables, Caller, WriteSet, ReadSet)> {
        let mut members = members.into_iter();
        let Self { tables, caller, mut changes, share, reads: mut keys, .. } = members.next()?;
        let mut shares = Vec::from_iter(share);
        for member in members {
            for (all, own) in changes.iter_mut().zip(member.changes) {
                all.changes.rows.append(own.changes.rows);
                if !own.changes.hidden.is_empty() {
                    Arc::make_mut(&mut all.changes.hidden)
                        .extend(own.changes.hidden.iter().cloned());
                }
            }
            for (dataset, own) in member.reads {
                keys.entry(dataset).and_modify(|all| all.unite(&own)).or_insert(own);
            }
            shares.extend(member.share);
        }
        // Apply is cheapest for ascending sequence numbers.
        shares.sort_by_key(|share| (share.session.id, share.session.sequence));
        let write = WriteSet { tables: changes, shares, ..WriteSet::default() };
        Some((tables, caller, write, ReadSet { keys, can_restart: true, ..ReadSet::default() }))
    }
}

/// Takes the oldest writes that fit one commit. Those that conflict with them go to `deferred`.
pub(super) fn take_compatible<T>(
    waiting: &mut Vec<(Member, T)>,
    deferred: &mut Vec<(Member, T)>,
) -> Vec<(Member, T)> {
    let (mut taken, mut size) = (Vec::<(Member, T)>::new(), Size::default());
    for next in std::mem::take(waiting) {
        let total = size.plus(next.0.size);
        if !taken.iter().all(|it| it.0.is_compatible(&next.0)) {
            deferred.push(next);
        } else if total.fits(BYTES_MAX) {
            size = total;
            taken.push(next);
        } else {
            waiting.push(next);
        }
    }
    taken
}
