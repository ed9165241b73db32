//! The catalog as an open transaction sees it (ADR 0061).
//!
//! Its DDL steps run through the same code as at the commit, without the work on files, so that a
//! statement fails at once and later statements see its effect. Nothing here is stored.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use alluvium_types::{CatalogChange, DatasetKey, Drop, LogIndex, NewIndex, Rejection, Step, codec};

use super::draft::{Draft, Stop};
use super::{
    catalog_change, clone, define, drop_dataset, evolve, indexes, namespaces, register, transaction,
};
use crate::catalog::FileList;
use crate::record::DatasetRecord;
use crate::view::{
    FileHint, Mutation, Operation, ScanRange, Version, View, ViewError, decode_record,
};
use crate::{Key, Table};

/// Uncommitted changes of the catalog.
#[derive(Debug, Clone, Default)]
pub struct Preview {
    /// The snapshot. Reads of an earlier index see no change of a table.
    at: LogIndex,
    changes: BTreeMap<(Table, Key), Option<Vec<u8>>>,
}

impl Preview {
    /// Returns a preview without changes, over the snapshot at an index.
    #[must_use]
    pub fn new(at: LogIndex) -> Self {
        Self { at, changes: BTreeMap::new() }
    }

    /// Puts the same changes over the snapshot at another index. They must all be of new tables.
    pub fn move_to(&mut self, at: LogIndex) {
        self.at = at;
    }

    /// Returns whether it is over the snapshot at an index.
    #[must_use]
    pub fn is_at(&self, at: LogIndex) -> bool {
        self.at == at
    }

    /// Returns whether it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Adds the effect of a step on the catalog of `base`, or returns why it is rejected. Steps on
    /// rows and indexes have none.
    ///
    /// # Errors
    /// If `base` cannot be read.
    pub fn apply(&mut self, base: &dyn View, step: &Step) -> Result<Option<Rejection>, ViewError> {
        self.run(base, |draft| apply_step(draft, base.branch(), step))
    }

    /// As [`Preview::apply`], for the definition of an index.
    ///
    /// # Errors
    /// If `base` cannot be read.
    pub fn create_index(
        &mut self,
        base: &dyn View,
        dataset: DatasetKey,
        index: &NewIndex,
    ) -> Result<Option<Rejection>, ViewError> {
        self.run(base, |draft| indexes::create(draft, dataset, index).map(drop))
    }

    fn run(
        &mut self,
        base: &dyn View,
        change: impl FnOnce(&mut Draft<'_>) -> Result<(), Stop>,
    ) -> Result<Option<Rejection>, ViewError> {
        let view = Previewed { base, preview: &*self, newest: self.at };
        let mut draft = Draft::preview(&view);
        match change(&mut draft).and_then(|()| super::definition_change::check_step(&draft, &view))
        {
            Ok(()) => {}
            Err(Stop::Rejected(rejection)) => return Ok(Some(*rejection)),
            Err(Stop::Fault(fault)) => return Err(fault),
        }
        for Mutation { table, key, operation } in draft.into_mutations() {
            // A query relates the counters to the files, which are those of the log.
            let is_shown = !matches!(table, Table::Counters | Table::ChangeTime);
            let value = if let Operation::Put(value) = operation { Some(value) } else { None };
            self.changes.extend(is_shown.then_some(((table, key), value)));
        }
        Ok(None)
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other steps change no definition")]
fn apply_step(draft: &mut Draft<'_>, branch: Option<&str>, step: &Step) -> Result<(), Stop> {
    match step {
        Step::Create(table) => {
            transaction::check_absent(draft, table, branch)?;
            register::apply(draft, table, branch).map(drop)
        }
        Step::CreateWith(table) => {
            transaction::check_absent(draft, &table.register, branch)?;
            register::apply_with(draft, table, branch).map(drop)
        }
        Step::Drop(Drop { dataset }) | Step::Catalog(CatalogChange::Trash { dataset, .. }) => {
            let table = drop_dataset::droppable(draft, *dataset)?;
            super::dependencies::detach(draft, &table)?;
            draft.put_dataset(branch, &DatasetRecord { dropped: true, ..table })?;
            super::sequences::settle(draft, *dataset)
        }
        Step::Reshape(command) => super::reshape::put_schema(draft, command),
        Step::Stream(dataset, change) => super::streams::define(draft, *dataset, change),
        Step::Consumer(name, change) => super::consumers::apply(draft, name, change),
        Step::MaterializedView(dataset, change) => {
            super::materialized::apply(draft, *dataset, change)
        }
        Step::Evolve(command) => evolve::put_schema(draft, command).map(drop),
        Step::Catalog(CatalogChange::Clone { source, at: None, name, branch: None }) => {
            clone::preview(draft, *source, name)
        }
        Step::Catalog(change @ CatalogChange::Configure { .. }) => {
            catalog_change::apply(draft, change).map(drop)
        }
        Step::Define(definition) => match definition.namespace_change() {
            Some((name, change)) => namespaces::apply(draft, branch, name, &change),
            None => define::apply(draft, definition),
        },
        _ => Ok(()),
    }
}

/// A view with the changes of a [`Preview`].
#[derive(Debug, Clone)]
pub struct Previewed<B, P> {
    base: B,
    preview: P,
    /// Reads of a later index are reads of this one.
    newest: LogIndex,
}

impl<B: Deref<Target: View>, P: Deref<Target = Preview>> Previewed<B, P> {
    /// Wraps pointers to a view and to a preview.
    #[must_use]
    pub fn new(base: B, preview: P) -> Self {
        Self { base, preview, newest: LogIndex::MAX }
    }

    fn is_shown(&self, table: Table, at: LogIndex) -> bool {
        !table.is_versioned() || self.preview.at <= at
    }

    fn clamped(&self, table: Table, at: LogIndex) -> LogIndex {
        if table.is_versioned() { at.min(self.newest) } else { at }
    }

    /// Gives a changed table the retention floor of the log, which tells a query that it has read
    /// expired metadata.
    fn with_floor(&self, key: &Key, value: &[u8], at: LogIndex) -> Result<Vec<u8>, ViewError> {
        let table = Table::Dataset;
        let mut record: DatasetRecord = decode_record(table, value)?;
        if let Some(stored) = self.base.get_at(table, key, at)? {
            record.floor = decode_record::<DatasetRecord>(table, &stored)?.floor;
        }
        codec::encode(&record).map_err(|source| ViewError::Decode { table, source })
    }
}

impl<B: Deref<Target: View>, P: Deref<Target = Preview>> View for Previewed<B, P> {
    fn get_at(&self, table: Table, key: &Key, at: LogIndex) -> Result<Option<Vec<u8>>, ViewError> {
        let changed = self.preview.changes.get(&(table, key.clone()));
        match changed.filter(|_| self.is_shown(table, at)) {
            Some(Some(value)) if table == Table::Dataset => {
                self.with_floor(key, value, at).map(Some)
            }
            Some(value) => Ok(value.clone()),
            None => self.base.get_at(table, key, self.clamped(table, at)),
        }
    }

    fn scan_at(
        &self,
        range: &ScanRange<'_>,
        at: LogIndex,
    ) -> Result<Vec<(Key, Vec<u8>)>, ViewError> {
        let is_within = |(table, key): &(Table, Key)| {
            (*table == range.table && self.is_shown(*table, at))
                && (key.0.starts_with(&range.prefix.0) && range.from.is_none_or(|from| from <= key))
        };
        let changed = Vec::from_iter(self.preview.changes.iter().filter(|it| is_within(it.0)));
        let limit = range.limit.saturating_add(changed.len());
        let stored =
            self.base.scan_at(&ScanRange { limit, ..*range }, self.clamped(range.table, at))?;
        let mut all = BTreeMap::from_iter(stored);
        for ((_, key), value) in changed {
            all.remove(key);
            all.extend(value.iter().map(|value| (key.clone(), value.clone())));
        }
        Ok(all.into_iter().take(range.limit).collect())
    }

    fn versions(&self, table: Table, key: &Key) -> Result<Vec<Version>, ViewError> {
        self.base.versions(table, key)
    }

    fn prunable(
        &self,
        range: &ScanRange<'_>,
        floor: LogIndex,
    ) -> Result<Vec<(Key, u64)>, ViewError> {
        self.base.prunable(range, floor)
    }

    fn probe(&self, range: &ScanRange<'_>, at: LogIndex) -> Result<Option<(Key, bool)>, ViewError> {
        self.base.probe(range, at)
    }

    fn file_hint(&self, dataset: DatasetKey, at: LogIndex) -> Result<FileHint, ViewError> {
        self.base.file_hint(dataset, at)
    }

    fn cached_files(
        &self,
        dataset: DatasetKey,
        at: LogIndex,
    ) -> Result<Option<Arc<FileList>>, ViewError> {
        let is_file = |(table, key): &(Table, Key)| {
            *table == Table::File && key.dataset_of() == Some(dataset)
        };
        match self.preview.changes.keys().any(is_file) {
            true => Ok(None),
            false => self.base.cached_files(dataset, self.clamped(Table::File, at)),
        }
    }

    fn branch(&self) -> Option<&str> {
        self.base.branch()
    }
}
