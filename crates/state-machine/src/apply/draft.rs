//! The changes of one entry while it is applied, on top of the state before it.
//!
//! Invariant: its mutations are in key order, with one write for each key.

use alluvium_types::{
    CommandKind, DatasetKey, DatasetName, Incarnation, LogIndex, Rejection, Response, codec,
};

use crate::overlay::{Changes, Overlay};
use crate::record::{DatasetRecord, NameRecord};
use crate::view::{
    Applied, Effect, Mutation, Operation, Version, View, ViewError, decode_record, record_at,
};
use crate::{Key, OnBranch, Table, catalog};

use super::EntryRef;
use super::streams::Permit;

/// Why a command does not go on.
#[derive(Debug)]
pub(super) enum Stop {
    /// It is refused: every replica refuses it.
    Rejected(Box<Rejection>),
    /// This node failed.
    Fault(ViewError),
}

impl From<Rejection> for Stop {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(Box::new(rejection))
    }
}

impl From<ViewError> for Stop {
    fn from(fault: ViewError) -> Self {
        Self::Fault(fault)
    }
}

/// A state in the making.
pub(super) struct Draft<'a> {
    overlay: Overlay<'a>,
    effects: Vec<Effect>,
    /// The entry's index.
    pub(super) index: LogIndex,
    /// The state machine's time, this entry's included.
    pub(super) now_ms: u64,
    /// The user who requested the entry.
    pub(super) actor: &'a str,
    command: CommandKind,
    /// The reserved datasets that this entry registers.
    pub(super) reserved: Vec<DatasetKey>,
    /// What its steps may still do to stream tables and materialized views.
    pub(super) permits: Vec<(DatasetKey, Permit)>,
}

/// What a draft came to.
pub(super) struct Done {
    changes: Changes,
    effects: Vec<Effect>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(view: &'a dyn View, entry: &EntryRef<'a>, now_ms: u64) -> Self {
        let command = entry.envelope.command.kind();
        let (overlay, actor) = (Overlay::new(view), entry.envelope.actor.as_str());
        Self {
            overlay,
            effects: Vec::new(),
            reserved: Vec::new(),
            permits: Vec::new(),
            index: entry.index,
            now_ms,
            actor,
            command,
        }
    }

    /// Returns the draft of a [`super::Preview`]. Its index is zero, so that the tables it creates
    /// are [`Incarnation::UNMADE`].
    pub(super) fn preview(view: &'a dyn View) -> Self {
        let (overlay, command) = (Overlay::new(view), CommandKind::Transaction);
        Self {
            overlay,
            effects: Vec::new(),
            reserved: Vec::new(),
            permits: Vec::new(),
            index: LogIndex(0),
            now_ms: 0,
            actor: "",
            command,
        }
    }

    /// Returns a draft on top of this one, to be absorbed or thrown away.
    pub(super) fn attempt(&self) -> Draft<'_> {
        Draft {
            overlay: Overlay::new(&self.overlay),
            effects: Vec::new(),
            reserved: Vec::new(),
            permits: Vec::new(),
            ..*self
        }
    }

    pub(super) fn into_done(self) -> Done {
        Done { changes: self.overlay.into_changes(), effects: self.effects }
    }

    pub(super) fn absorb(&mut self, done: Done) {
        self.overlay.absorb(done.changes);
        self.effects.extend(done.effects);
    }

    pub(super) fn finish(mut self, response: Response) -> Applied {
        let effects = std::mem::take(&mut self.effects);
        Applied { mutations: self.into_mutations(), effects, response }
    }

    pub(super) fn into_mutations(self) -> Vec<Mutation> {
        let mut mutations = Vec::new();
        for ((table, key), change) in self.overlay.into_changes() {
            for operation in change.into_operations() {
                mutations.push(Mutation { table, key: key.clone(), operation });
            }
        }
        mutations
    }

    pub(super) fn view(&self) -> &dyn View {
        &self.overlay
    }

    /// Returns the keys of a table that this draft has changed.
    pub(super) fn changed_keys(&self, table: Table) -> impl Iterator<Item = &Key> {
        self.overlay.changed_keys(table)
    }

    /// Returns a record as this entry sees it.
    pub(super) fn record<T: bincode::Decode<()>>(
        &self,
        table: Table,
        key: &Key,
    ) -> Result<Option<T>, ViewError> {
        record_at(&self.overlay, table, key, LogIndex::MAX)
    }

    /// Writes a record that holds what users sent, and may be too large.
    pub(super) fn put<T: bincode::Encode>(
        &mut self,
        table: Table,
        key: Key,
        record: &T,
    ) -> Result<(), Stop> {
        let illegal = |error| Rejection::illegal(self.command, &error);
        let value = codec::encode(record).map_err(illegal)?;
        self.put_bytes(table, key, value);
        Ok(())
    }

    /// Writes a record of numbers only.
    pub(super) fn put_small<T: bincode::Encode>(&mut self, table: Table, key: Key, record: &T) {
        let value = codec::encode(record).expect("a record of a few numbers is small");
        self.put_bytes(table, key, value);
    }

    pub(super) fn put_bytes(&mut self, table: Table, key: Key, value: Vec<u8>) {
        self.change(table, key, Operation::Put(value));
    }

    pub(super) fn delete(&mut self, table: Table, key: Key) {
        self.change(table, key, Operation::Delete);
    }

    pub(super) fn prune(&mut self, table: Table, key: Key, floor: LogIndex) {
        assert!(floor < self.index, "a floor is below the entry that moves it");
        self.change(table, key, Operation::Prune { floor });
    }

    /// Replaces all versions of a key, which only an erasure may do.
    pub(super) fn set_versions(&mut self, table: Table, key: Key, versions: Vec<Version>) {
        self.change(table, key, Operation::Rewrite(versions));
    }

    /// Changes every stored value of a key, in the past too. With `None`, the key never existed.
    pub(super) fn rewrite(
        &mut self,
        table: Table,
        key: Key,
        mut change: impl FnMut(&[u8]) -> Result<Option<Vec<u8>>, Stop>,
    ) -> Result<(), Stop> {
        let before = self.overlay.versions(table, &key)?;
        let mut after = before.clone();
        for value in after.iter_mut().filter_map(|version| version.value.as_mut()) {
            let Some(changed) = change(value)? else {
                self.set_versions(table, key, Vec::new());
                return Ok(());
            };
            *value = changed;
        }
        if before != after {
            self.set_versions(table, key, after);
        }
        Ok(())
    }

    /// As [`Draft::rewrite`], for records.
    pub(super) fn rewrite_record<T: bincode::Encode + bincode::Decode<()>>(
        &mut self,
        table: Table,
        key: Key,
        change: impl Fn(T) -> Option<T>,
    ) -> Result<(), Stop> {
        let command = self.command;
        self.rewrite(table, key, |value| {
            let encoded = change(decode_record(table, value)?).as_ref().map(codec::encode);
            Ok(encoded.transpose().map_err(|error| Rejection::illegal(command, &error))?)
        })
    }

    /// Makes this entry the last change of a dataset.
    pub(super) fn mark_changed(&mut self, dataset: DatasetKey) -> Result<(), Stop> {
        let mut counters = catalog::counters(self.view(), dataset)?;
        counters.changed_at = self.index;
        super::history::record_change(self, dataset)?;
        self.put_small(Table::Counters, Key::dataset(dataset), &counters);
        Ok(())
    }

    pub(super) fn effect(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Returns a dataset that is neither dropped nor only reserved.
    pub(super) fn live_dataset(&self, key: DatasetKey) -> Result<DatasetRecord, Stop> {
        match catalog::dataset(&self.overlay, key, LogIndex::MAX)? {
            Some(record) if !record.dropped && !record.schema_version.is_provisional() => {
                Ok(record)
            }
            Some(_) | None => Err(Rejection::DatasetNotFound { dataset: key }.into()),
        }
    }

    /// Returns a dataset that is not purged. Its files are maintained even if it is dropped.
    pub(super) fn stored_dataset(&self, key: DatasetKey) -> Result<DatasetRecord, Stop> {
        match catalog::dataset(&self.overlay, key, LogIndex::MAX)? {
            Some(record) if !catalog::is_purged(&self.overlay, &record)? => Ok(record),
            Some(_) | None => Err(Rejection::DatasetNotFound { dataset: key }.into()),
        }
    }

    /// Returns the key of a dataset that an earlier step of this entry may have created.
    pub(super) fn resolved(&self, mut dataset: DatasetKey) -> DatasetKey {
        if dataset.incarnation == Incarnation::UNMADE {
            let reserved = self.reserved.iter().find(|it| it.id == dataset.id);
            dataset.incarnation = reserved.map_or(Incarnation(self.index.0), |it| it.incarnation);
        }
        dataset
    }

    /// Returns whether this entry creates a dataset.
    pub(super) fn creates(&self, dataset: DatasetKey) -> bool {
        dataset.incarnation.0 == self.index.0 || self.reserved.contains(&dataset)
    }

    /// Returns the live dataset that has a name on a branch.
    pub(super) fn find(
        &self,
        branch: Option<&str>,
        name: &DatasetName,
    ) -> Result<Option<DatasetRecord>, ViewError> {
        catalog::find(&OnBranch::new(&self.overlay, branch), name, LogIndex::MAX)
    }

    /// Returns the last change of the dataset that has a name; zero if there is none.
    pub(super) fn changed_at(
        &self,
        branch: Option<&str>,
        name: &DatasetName,
    ) -> Result<LogIndex, ViewError> {
        let Some(record) = self.find(branch, name)? else { return Ok(LogIndex(0)) };
        Ok(catalog::counters(&self.overlay, record.dataset)?.changed_at)
    }

    /// Writes a dataset's record, and that of its name on a branch.
    pub(super) fn put_dataset(
        &mut self,
        branch: Option<&str>,
        record: &DatasetRecord,
    ) -> Result<(), Stop> {
        let (dataset, live) = (record.dataset, !record.dropped);
        let (table, key) = catalog::name_key(branch, &record.name);
        self.put(table, key, &NameRecord { dataset, live })?;
        match branch {
            Some(branch) if live => self.put(Table::BranchOf, Key::dataset(dataset), &branch)?,
            Some(_) => self.delete(Table::BranchOf, Key::dataset(dataset)),
            None => {}
        }
        self.put(Table::Dataset, Key::dataset(dataset), record)
    }

    /// Rejects the command. `reason` is stored in the session, so it must never change; to reword
    /// it for users, add it to `stored_text.rs` in `alluvium-types`.
    pub(super) fn illegal(&self, reason: &str) -> Stop {
        Rejection::Illegal { command: self.command, reason: reason.to_owned() }.into()
    }

    /// Refuses the command for what is wrong with a value in it.
    pub(super) fn illegal_value(&self, error: &alluvium_types::Error) -> Stop {
        Rejection::illegal(self.command, error).into()
    }

    fn change(&mut self, table: Table, key: Key, operation: Operation) {
        self.overlay.record(self.index, Mutation { table, key, operation });
    }
}
