//! What a write depends on: tables and keys that must not change between its snapshot and its
//! commit.

use std::collections::BTreeMap;

use alluvium_query::Hashes;
use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, KeyCheck};
use alluvium_types::limits::UNCHANGED_KEYS_MAX;
use alluvium_types::{DatasetKey, HoldKind, KeySet, LogIndex, Rejection, Role};

use crate::api::Caller;
use crate::context::Context;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::upload::Upload;
use crate::tables::write::is_new;
use crate::tables::write::key_list::KeyList;

/// The dependencies of one write.
#[derive(Debug, Default)]
pub(crate) struct ReadSet {
    /// The snapshot.
    pub(crate) at: LogIndex,
    /// Whole tables, each with its last change.
    pub(crate) tables: BTreeMap<DatasetKey, LogIndex>,
    pub(crate) keys: BTreeMap<DatasetKey, KeyDependency>,
    /// Whether a conflict is an [`Error::WriteConflict`].
    pub(crate) names_conflicts: bool,
    /// Whether the write runs again after a conflict. For a few keys that costs less than a search
    /// of a large concurrent write.
    pub(crate) can_restart: bool,
    /// How many earlier attempts have met a concurrent write, and whether the last one took long.
    pub(crate) conflicts: u32,
    pub(crate) was_long: bool,
    /// The table that had already changed when the write came to depend on all of it.
    pub(crate) overtaken: Option<DatasetKey>,
    /// The hash of the key that had already changed when the write came to depend on it alone.
    pub(crate) overtaken_key: Option<(DatasetKey, u32)>,
    /// Its requests for priority.
    pub(crate) priority: BTreeMap<DatasetKey, Upload>,
}

/// Keys of one table that must not change.
#[derive(Debug, Clone)]
pub(crate) struct KeyDependency {
    /// The keys as an entry names them, unless they are too many.
    pub(super) named: Option<KeySet>,
    pub(super) hashes: Hashes,
    /// They are known to be unchanged up to this index.
    pub(crate) checked: LogIndex,
}

impl KeyDependency {
    /// Adds a few keys of another write.
    pub(super) fn unite(&mut self, other: &Self) {
        self.named = self.named.take().zip(other.named.as_ref()).map(|(mut all, own)| {
            all.hashes.extend(&own.hashes);
            all.hashes.sort_unstable();
            all.hashes.dedup();
            all
        });
        self.hashes.unite(&other.hashes);
        self.checked = self.checked.min(other.checked);
    }
}

impl ReadSet {
    pub(crate) fn new(at: LogIndex) -> Self {
        Self { at, ..Self::default() }
    }

    /// Adds the caller's condition on a table, if it has one.
    pub(crate) fn add_expected(&mut self, caller: &Caller, dataset: DatasetKey) {
        self.tables.extend(caller.expected_index.map(|expected| (dataset, expected)));
    }

    /// Returns whether no concurrent change of a table can go unnoticed.
    pub(crate) fn covers(&self, dataset: DatasetKey) -> bool {
        is_new(dataset) || self.tables.contains_key(&dataset)
    }

    /// Returns the hash of the key of a table, if it depends on exactly one.
    pub(crate) fn only_key(&self, dataset: DatasetKey) -> Option<u32> {
        let [hash] = self.keys.get(&dataset)?.named.as_ref()?.hashes[..] else { return None };
        Some(hash)
    }

    /// Makes the commit fail if a table has changed. Fails at once if that is known already.
    pub(crate) fn add_table(&mut self, cx: &Context, dataset: DatasetKey) -> Result<(), Error> {
        if self.covers(dataset) {
            return Ok(());
        }
        let actual = catalog::counters(cx.view(), dataset)?.changed_at;
        if self.at < actual {
            self.overtaken = Some(dataset);
            return Err(self.conflict_in(cx, dataset, actual));
        }
        self.tables.insert(dataset, actual);
        self.keys.remove(&dataset);
        Ok(())
    }

    /// The same for some keys.
    pub(crate) async fn add_keys(
        &mut self,
        tables: &Tables,
        dataset: DatasetKey,
        keys: &KeyList,
    ) -> Result<(), Error> {
        if keys.is_empty() || self.covers(dataset) {
            return Ok(());
        }
        let few = keys.few();
        let own = few.as_ref().map(|keys| KeySet::of(dataset, keys));
        if let Overlap::Certain(actual) = overlap(tables.cx.view(), dataset, own.as_ref(), self.at)?
        {
            self.overtaken_key =
                own.filter(|it| it.hashes.len() == 1).map(|it| (dataset, it.hashes[0]));
            return Err(self.conflict_in(&tables.cx, dataset, actual));
        }
        let (named, checked) = (Some(KeySet { dataset, hashes: Vec::new() }), self.at);
        let all = self.keys.entry(dataset).or_insert(KeyDependency {
            named,
            hashes: Hashes::default(),
            checked,
        });
        all.named = all.named.take().zip(few).and_then(|(mut named, few)| {
            named.extend(few);
            (named.hashes.len() <= UNCHANGED_KEYS_MAX).then_some(named)
        });
        all.checked = checked;
        all.hashes.unite(&keys.hashes);
        tables.spill(&mut all.hashes).await
    }

    /// Asks the other writers of a table to pause until this is dropped, or briefly.
    pub(crate) async fn request_priority(
        &mut self,
        tables: &Tables,
        caller: &Caller,
        dataset: DatasetKey,
    ) -> Result<(), Error> {
        if !tables.proposer.can_reserve()?
            || !tables.proposer.who.rights.on_dataset(dataset, Role::Writer)
        {
            return Ok(());
        }
        let request = self
            .priority
            .entry(dataset)
            .or_insert_with(|| Upload::for_priority(tables, caller, dataset));
        Box::pin(request.hold(dataset, HoldKind::Open)).await
    }

    /// Returns the error for a change of a table at the index `actual`.
    pub(crate) fn conflict_in(&self, cx: &Context, dataset: DatasetKey, actual: LogIndex) -> Error {
        self.conflict(Some(cx.name_of(dataset)), self.at, actual)
    }

    pub(crate) fn conflict(
        &self,
        table: Option<String>,
        expected: LogIndex,
        actual: LogIndex,
    ) -> Error {
        match table.filter(|_| self.names_conflicts) {
            Some(table) => Error::WriteConflict { table, actual },
            None => Error::Rejected(Rejection::ExpectedIndex { expected, actual }),
        }
    }
}

/// What the records of recent writes show of some keys.
pub(super) enum Overlap {
    /// None has changed up to this index.
    NoneUntil(LogIndex),
    /// The entry at this index has changed one.
    Certain(LogIndex),
    /// The entry at this index may have changed one.
    Possible(LogIndex),
}

/// Without a set of keys, any change of the table is a possible overlap.
pub(super) fn overlap(
    view: &dyn View,
    dataset: DatasetKey,
    keys: Option<&KeySet>,
    since: LogIndex,
) -> Result<Overlap, Error> {
    let Some(keys) = keys else {
        let actual = catalog::counters(view, dataset)?.changed_at;
        return Ok(if since < actual {
            Overlap::Possible(actual)
        } else {
            Overlap::NoneUntil(since)
        });
    };
    let actual = match catalog::check_keys(view, keys, since)? {
        KeyCheck::UnchangedUntil(index) => return Ok(Overlap::NoneUntil(index)),
        KeyCheck::ChangedAt(actual) => actual,
    };
    // Only a change without a record conflicts with the empty set.
    let empty = KeySet { dataset, hashes: Vec::new() };
    Ok(match catalog::check_keys(view, &empty, LogIndex(actual.0 - 1))? {
        KeyCheck::UnchangedUntil(_) => Overlap::Certain(actual),
        KeyCheck::ChangedAt(_) => Overlap::Possible(actual),
    })
}
