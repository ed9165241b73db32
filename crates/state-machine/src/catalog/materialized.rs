//! Reads of materialized views: their sources, their lag, and the history that they hold.

use std::collections::BTreeSet;

use alluvium_types::limits::MATERIALIZED_VIEW_HOLD_MS;
use alluvium_types::{DatasetKey, DatasetName, LogIndex, Rights, Role};

use super::consumers::{first_change_after, held_index};
use super::maintenance::by_dataset;
use crate::record::{
    DatasetRecord, FileState, MaterializedViewRecord, QueryViewRecord, Rebuild, ViewProgress,
};
use crate::view::{View, ViewError, record_at};
use crate::{Key, OnBranch, Table, catalog};

/// Why a view that fails [`may_read_sources`] cannot be used.
pub const OWNER_LOST: &str = "its owner, or that of a view below it, was dropped or may no longer \
                              read a source; restore the privilege, or create the view again";

/// A materialized view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MaterializedView {
    /// Its table.
    pub table: DatasetRecord,
    /// Its definition.
    pub definition: MaterializedViewRecord,
    /// Its state.
    pub progress: ViewProgress,
}

/// Returns the definition of a table that is a materialized view.
///
/// # Errors
/// A local fault.
pub fn materialized_definition(
    view: &dyn View,
    table: DatasetKey,
) -> Result<Option<MaterializedViewRecord>, ViewError> {
    record_at(view, Table::MaterializedView, &Key::dataset(table), LogIndex::MAX)
}

/// Returns a table, if it is a materialized view.
///
/// # Errors
/// A local fault.
pub fn materialized_view(
    view: &dyn View,
    table: DatasetKey,
) -> Result<Option<MaterializedView>, ViewError> {
    let Some(definition) = materialized_definition(view, table)? else { return Ok(None) };
    let progress = record_at(view, Table::ViewProgress, &Key::dataset(table), LogIndex::MAX)?;
    let table = catalog::dataset(view, table, LogIndex::MAX)?.filter(|it| !it.dropped);
    Ok(table.zip(progress).map(|(table, progress)| MaterializedView {
        table,
        definition,
        progress,
    }))
}

/// Returns all materialized views, each after those that it reads.
///
/// # Errors
/// A local fault.
pub fn materialized_views(view: &dyn View) -> Result<Vec<MaterializedView>, ViewError> {
    let (mut rest, mut ordered) = (Vec::new(), Vec::new());
    for (table, _) in by_dataset::<ViewProgress>(view, Table::ViewProgress)? {
        rest.extend(materialized_view(view, table)?);
    }
    while !rest.is_empty() {
        let waiting = BTreeSet::from_iter(rest.iter().map(MaterializedView::key));
        let count = ordered.len();
        ordered.extend(rest.extract_if(.., |it| {
            it.definition.tables.iter().all(|table| !waiting.contains(table))
        }));
        // The records are read one by one, so two replacements in between can show a cycle.
        if ordered.len() == count {
            ordered.append(&mut rest);
        }
    }
    Ok(ordered)
}

/// Returns the materialized view that has a name on the main branch.
///
/// # Errors
/// A local fault.
pub fn named_on_main(
    view: &dyn View,
    name: &DatasetName,
) -> Result<Option<MaterializedViewRecord>, ViewError> {
    let table = catalog::key_of(&OnBranch::new(view, None), name, LogIndex::MAX)?;
    table.map_or(Ok(None), |table| materialized_definition(view, table))
}

/// Returns the materialized views that have rows of some tables, or of other such views.
///
/// # Errors
/// A local fault.
pub fn materialized_over(
    view: &dyn View,
    tables: impl IntoIterator<Item = DatasetKey>,
) -> Result<Vec<MaterializedView>, ViewError> {
    let (mut reached, mut rest) = (BTreeSet::from_iter(tables), materialized_views(view)?);
    let mut found = Vec::new();
    loop {
        let count = found.len();
        found.extend(rest.extract_if(.., |it| {
            let mut read = it.definition.tables.iter().chain(&it.definition.former_tables);
            read.any(|table| reached.contains(table))
        }));
        if found.len() == count {
            return Ok(found);
        }
        reached.extend(found.iter().map(MaterializedView::key));
    }
}

/// Returns the privileges with which a view reads its sources, unless its owner is gone.
///
/// # Errors
/// A local fault.
pub fn owner_rights(view: &dyn View, query: &QueryViewRecord) -> Result<Option<Rights>, ViewError> {
    let Some(owner) = &query.view.owner else { return Ok(Some(Rights::default())) };
    let user = catalog::user(view, owner)?.filter(|user| Some(user.salt) == query.owner_salt);
    user.map(|user| catalog::rights(view, owner, &user)).transpose()
}

/// Returns whether the owner of a view may read its sources, and so do their owners.
///
/// # Errors
/// A local fault.
pub fn may_read_sources(view: &dyn View, query: &QueryViewRecord) -> Result<bool, ViewError> {
    let (mut pending, mut seen) = (vec![query.clone()], BTreeSet::new());
    while let Some(query) = pending.pop() {
        let Some(rights) = owner_rights(view, &query)? else { return Ok(false) };
        for source in query.view.sources {
            let may_read = match catalog::key_of(view, &source.name, LogIndex::MAX)? {
                Some(table) => rights.on_dataset(table, Role::Reader),
                None => rights.on_view(&source.name, Role::Reader),
            };
            if !may_read {
                return Ok(false);
            }
            let mut name = source.name;
            while let Some(simple) = catalog::view_named(view, &name)? {
                name = simple.definition.base;
            }
            if seen.insert(name.clone()) {
                pending.extend(catalog::stored_query(view, &name)?);
            }
        }
    }
    Ok(true)
}

impl MaterializedView {
    /// Returns the identity of its table.
    #[must_use]
    pub fn key(&self) -> DatasetKey {
        self.table.dataset
    }

    /// Returns whether no source has changed since its position.
    ///
    /// # Errors
    /// A local fault.
    pub fn is_current(&self, view: &dyn View) -> Result<bool, ViewError> {
        Ok(self.progress.position.is_some() && self.lag_entries(view)? == 0)
    }

    /// Returns the log entries from its position to the last change of a source.
    ///
    /// # Errors
    /// A local fault.
    pub fn lag_entries(&self, view: &dyn View) -> Result<u64, ViewError> {
        let mut last = LogIndex(0);
        for &table in &self.definition.tables {
            last = last.max(catalog::counters(view, table)?.changed_at);
        }
        Ok(last.0.saturating_sub(self.progress.position.unwrap_or_default().0))
    }

    /// Returns the age of the oldest change that it lacks, if it has a position.
    ///
    /// # Errors
    /// A local fault.
    pub fn lag_ms(&self, view: &dyn View, now_ms: u64) -> Result<Option<u64>, ViewError> {
        let Some(position) = self.progress.position else { return Ok(None) };
        let mut oldest_ms = now_ms;
        for &table in &self.definition.tables {
            if position < catalog::counters(view, table)?.changed_at {
                oldest_ms =
                    oldest_ms.min(first_change_after(view, table, position)?.unwrap_or(now_ms));
            }
        }
        Ok(Some(now_ms - oldest_ms))
    }

    /// Returns the index up to which it reflects all writes, also through other materialized views.
    /// It is at most `applied`, which must have been applied before this view was read.
    ///
    /// # Errors
    /// A local fault.
    pub fn reached(&self, view: &dyn View, applied: LogIndex) -> Result<LogIndex, ViewError> {
        let Some(position) = self.progress.position else { return Ok(LogIndex(0)) };
        Ok(self.reached_by(view, position, applied)?.min(applied))
    }

    /// As [`Self::reached`], if its rows are those of its query at `position`.
    ///
    /// # Errors
    /// A local fault.
    pub fn reached_by(
        &self,
        view: &dyn View,
        position: LogIndex,
        applied: LogIndex,
    ) -> Result<LogIndex, ViewError> {
        let before = self.progress.last.as_ref().map_or(LogIndex(0), |it| it.0.reached);
        let mut reached = applied;
        for &table in &self.definition.tables {
            // In this order, a refresh of the source in between counts as a change.
            let source = materialized_view(view, table)?;
            let own = source.map(|it| it.reached(view, applied)).transpose()?;
            reached = reached.min(match position < catalog::counters(view, table)?.changed_at {
                true => own.map_or(position, |_| before),
                false => own.unwrap_or(applied),
            });
        }
        Ok(reached.max(before))
    }

    /// Returns whether its rebuild can take a step now.
    ///
    /// # Errors
    /// A local fault.
    pub fn can_rebuild(&self, view: &dyn View) -> Result<bool, ViewError> {
        match self.progress.rebuild {
            None => Ok(false),
            Some(Rebuild::Rows) => Ok(!self.awaits_sources(view)?),
            // The rows that were unsealed are still written to a file.
            Some(Rebuild::History(since)) => {
                let files = catalog::files(view, self.key(), LogIndex::MAX)?;
                Ok(!files.iter().any(|it| it.state == FileState::Planned && it.file.0 <= since.0))
            }
        }
    }

    /// Returns whether it reads a materialized view that is being rebuilt.
    pub(crate) fn awaits_sources(&self, view: &dyn View) -> Result<bool, ViewError> {
        for &table in &self.definition.tables {
            if materialized_view(view, table)?.is_some_and(|it| it.progress.rebuild.is_some()) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the materialized view that holds the oldest history of a table at a time, and the index
/// that the floor may not pass.
///
/// # Errors
/// A local fault.
pub fn holding_view(
    view: &dyn View,
    table: &DatasetRecord,
    now_ms: u64,
) -> Result<Option<(DatasetName, LogIndex)>, ViewError> {
    let mut holds = Vec::new();
    for it in materialized_views(view)? {
        if let Some(position) = it.progress.position.filter(|it| table.floor <= *it)
            && it.definition.tables.contains(&table.dataset)
            && !it.is_current(view)?
        {
            let oldest_ms = now_ms.saturating_sub(MATERIALIZED_VIEW_HOLD_MS);
            holds.push((it.table.name, held_index(view, table.dataset, position, oldest_ms)?));
        }
    }
    Ok(holds.into_iter().min_by_key(|it| it.1))
}
