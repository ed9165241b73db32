//! Materialized views: their definitions, their refreshes and their rebuilds (ADR 0108).
//!
//! Invariants: only an entry with a refresh changes the rows of one, and no two refreshes start from
//! the same rows. A view that has a rebuild to do passes that on to the views that read it.

use std::collections::BTreeSet;

use alluvium_types::limits::{MATERIALIZED_VIEWS_MAX, REFRESH_MS_MAX};
use alluvium_types::{
    DatasetKey, DatasetName, DefinitionFault, LogIndex, MaterializedViewChange, QueryView,
    Rejection, TEMPORARY_SCHEMA, TablePolicy, ViewRefresh,
};

use super::draft::{Draft, Stop};
use super::streams::Permit;
use super::{consumers, expire, query_views};
use crate::catalog::{self, DatasetDefinition, MaterializedView};
use crate::record::{
    DatasetRecord, ErasureStage, FileState, MaterializedViewRecord, Rebuild, ViewProgress,
};
use crate::{Key, Table};

fn refused(name: &DatasetName, reason: &str) -> Stop {
    let fault = DefinitionFault::MaterializedView(name.to_string(), reason.to_owned());
    Rejection::Definition(fault).into()
}

/// Refuses an operation if a table is a materialized view.
pub(super) fn refuse(draft: &Draft<'_>, table: &DatasetRecord, reason: &str) -> Result<(), Stop> {
    match catalog::materialized_definition(draft.view(), table.dataset)? {
        Some(_) => Err(refused(&table.name, reason)),
        None => Ok(()),
    }
}

pub(super) fn apply(
    draft: &mut Draft<'_>,
    dataset: DatasetKey,
    change: &MaterializedViewChange,
) -> Result<(), Stop> {
    let table = draft.live_dataset(draft.resolved(dataset))?;
    let mut view = match (catalog::materialized_view(draft.view(), table.dataset)?, change) {
        (None, MaterializedViewChange::Create { view, .. }) => create(draft, table, view)?,
        (None, _) => return Err(draft.illegal("the table is not a materialized view")),
        (Some(_), MaterializedViewChange::Create { .. }) => {
            return Err(draft.illegal("the table is a materialized view already"));
        }
        (Some(view), _) => view,
    };
    match change {
        MaterializedViewChange::Create { refresh_ms, .. }
        | MaterializedViewChange::SetRefresh(refresh_ms) => {
            if refresh_ms
                .is_some_and(|ms| !(TablePolicy::DURATION_MS_MIN..=REFRESH_MS_MAX).contains(&ms))
            {
                return Err(
                    draft.illegal("the refresh interval must be between 1 second and 1 year")
                );
            }
            view.definition.refresh_ms = *refresh_ms;
            // Nothing would try again.
            view.progress.error.take_if(|_| refresh_ms.is_none());
        }
        MaterializedViewChange::Refresh(refresh) => self::refresh(draft, &mut view, refresh)?,
        MaterializedViewChange::Clear { read_at, error } => {
            begin_change(draft, &mut view, *read_at, true)?;
            view.definition.populated_at = None;
            (view.progress.position, view.progress.error) = (None, error.clone());
        }
        MaterializedViewChange::Fail { read_at, error } => {
            check_unchanged(draft, view.progress.changed_at, *read_at)?;
            view.progress.error = Some(error.clone());
        }
        MaterializedViewChange::DiscardHistory => discard_history(draft, &mut view)?,
    }
    put(draft, &view)
}

/// Writes the records that have changed. A changed definition invalidates all kept plans.
pub(super) fn put(draft: &mut Draft<'_>, view: &MaterializedView) -> Result<(), Stop> {
    let stored = catalog::materialized_definition(draft.view(), view.key())?;
    if stored.as_ref() != Some(&view.definition) {
        draft.put(Table::MaterializedView, Key::dataset(view.key()), &view.definition)?;
    }
    draft.put(Table::ViewProgress, Key::dataset(view.key()), &view.progress)
}

fn create(
    draft: &Draft<'_>,
    table: DatasetRecord,
    view: &QueryView,
) -> Result<MaterializedView, Stop> {
    let schema = catalog::schema(draft.view(), table.dataset, table.schema_version, LogIndex::MAX)?;
    if !(draft.creates(table.dataset) && schema.is_materialized_view()) {
        return Err(
            draft.illegal("a materialized view needs a new table with its internal columns")
        );
    }
    if catalog::branch_of(draft.view(), table.dataset)?.is_some() {
        return Err(refused(&table.name, "must be on the main branch"));
    }
    if MATERIALIZED_VIEWS_MAX <= catalog::materialized_views(draft.view())?.len() {
        return Err(draft.illegal("a cluster can have at most 1,024 materialized views"));
    }
    query_views::check_sources(draft, &table.name, view)?;
    let definition = MaterializedViewRecord {
        query: query_views::record_of(draft, view)?,
        tables: Sources::of(draft, &table.name, view)?.tables,
        former_tables: Vec::new(),
        refresh_ms: None,
        populated_at: None,
    };
    Ok(MaterializedView { table, definition, progress: ViewProgress::default() })
}

/// What a query reads, down to tables and materialized views.
#[derive(Default)]
struct Sources {
    tables: Vec<DatasetKey>,
    /// The plain views in between, each with the index of its definition.
    views: Vec<(DatasetName, LogIndex)>,
}

impl Sources {
    /// Refuses a view with redactions: the stored rows would outlive a stricter definition.
    fn of(draft: &Draft<'_>, name: &DatasetName, query: &QueryView) -> Result<Self, Stop> {
        let mut pending = Vec::from_iter(query.sources.iter().map(|it| it.name.clone()));
        let (mut all, mut seen) = (Self::default(), BTreeSet::new());
        while let Some(source) = pending.pop() {
            if !seen.insert(source.clone()) {
                continue;
            }
            if let Some(record) = catalog::view_named(draft.view(), &source)? {
                if record.definition.columns.iter().any(|it| it.redaction.is_some()) {
                    let reason = format!("cannot read view \"{source}\" with redactions");
                    return Err(refused(name, &reason));
                }
                pending.push(record.definition.base);
                all.views.push((source, record.changed_at));
            } else if let Some(record) = catalog::query_view(draft.view(), &source)? {
                pending.extend(record.view.sources.into_iter().map(|it| it.name));
                all.views.push((source, record.changed_at));
            } else {
                all.tables.extend(catalog::key_of(draft.view(), &source, LogIndex::MAX)?);
            }
        }
        all.tables.sort_unstable();
        Ok(all)
    }
}

/// Rejects a step that has read an earlier state than that of `actual`, unless that is this entry.
fn check_unchanged(draft: &Draft<'_>, actual: LogIndex, read_at: LogIndex) -> Result<(), Stop> {
    match actual <= read_at || actual == draft.index {
        true => Ok(()),
        false => Err(Rejection::ExpectedIndex { expected: read_at, actual }.into()),
    }
}

fn begin_change(
    draft: &mut Draft<'_>,
    view: &mut MaterializedView,
    read_at: LogIndex,
    replaces_all: bool,
) -> Result<(), Stop> {
    check_unchanged(draft, view.progress.changed_at, read_at)?;
    view.progress.changed_at = draft.index;
    if replaces_all && view.progress.rebuild.is_some() {
        view.progress.rebuild = Some(Rebuild::History(draft.index));
    }
    draft.permits.push((view.key(), Permit::Refresh));
    Ok(())
}

fn refresh(
    draft: &mut Draft<'_>,
    view: &mut MaterializedView,
    refresh: &ViewRefresh,
) -> Result<(), Stop> {
    let read_at = refresh.read_at;
    begin_change(draft, view, read_at, refresh.replaces_all)?;
    for (_, defined_at) in Sources::of(draft, &view.table.name, &view.definition.query.view)?.views
    {
        check_unchanged(draft, defined_at, read_at)?;
    }
    // An erasure that is still rewriting will have the view rebuilt. A later stage will not.
    let erasures = catalog::erasures(draft.view(), read_at)?;
    for &table in &view.definition.tables {
        check_unchanged(draft, catalog::rewritten_at(draft.view(), table)?, read_at)?;
        let root = catalog::root_of(draft.view(), table)?;
        for (id, erasure) in &erasures {
            if erasure.stage != ErasureStage::Rewriting && erasure.roots.contains(&root) {
                check_unchanged(draft, *id, read_at)?;
            }
        }
    }
    if view.awaits_sources(draft.view())? {
        view.progress.rebuild = Some(Rebuild::Rows);
    }
    view.definition.populated_at.get_or_insert(draft.index);
    // An expiry may have moved the position past the snapshot, because no source had changed.
    let position = view.progress.position.unwrap_or_default().max(read_at);
    view.progress.position = (!refresh.has_uncommitted).then_some(position);
    (view.progress.last, view.progress.error) = (Some((refresh.clone(), draft.now_ms)), None);
    Ok(())
}

/// Has a view lose all that it has stored. A refresh that is on its way then conflicts.
pub(super) fn rebuild(draft: &mut Draft<'_>, mut view: MaterializedView) -> Result<(), Stop> {
    let progress = &mut view.progress;
    (progress.changed_at, progress.position) = (draft.index, None);
    progress.error.take_if(|_| view.definition.populated_at.is_some());
    progress.error = progress.error.take().map(|_| "its query has failed".to_owned());
    progress.rebuild = Some(match view.definition.populated_at {
        Some(_) => Rebuild::Rows,
        None => Rebuild::History(draft.index),
    });
    put(draft, &view)
}

/// Moves the floor past tags and consumers. The records of released files go in a further step.
fn discard_history(draft: &mut Draft<'_>, view: &mut MaterializedView) -> Result<(), Stop> {
    let is_due =
        matches!(view.progress.rebuild, Some(Rebuild::History(since)) if since < draft.index);
    if !(is_due && view.can_rebuild(draft.view())?) {
        return Ok(());
    }
    let (dataset, index) = (view.key(), draft.index);
    let files = catalog::files(draft.view(), dataset, LogIndex::MAX)?;
    let releases = files.iter().any(|it| matches!(it.state, FileState::Replaced { .. }));
    let (_, has_more) = expire::move_floor(draft, view.table.clone(), LogIndex(index.0 - 1))?;
    draft.put_small(Table::Rewritten, Key::dataset(dataset), &index);
    consumers::restart(draft, dataset)?;
    view.progress.rebuild.take_if(|_| !(releases || has_more));
    Ok(())
}

/// Rebuilds the materialized views over a plain view that was just replaced.
pub(super) fn follow_replacement(draft: &mut Draft<'_>, name: &DatasetName) -> Result<(), Stop> {
    let mut changed = Vec::new();
    for mut view in catalog::materialized_views(draft.view())? {
        let sources = Sources::of(draft, &view.table.name, &view.definition.query.view)?;
        if sources.views.iter().any(|it| it.0 == *name) {
            let MaterializedViewRecord { tables, former_tables, .. } = &mut view.definition;
            former_tables.extend(std::mem::replace(tables, sources.tables));
            former_tables.retain(|it| !tables.contains(it));
            changed.push(view.key());
            rebuild(draft, view)?;
        }
    }
    let above = catalog::materialized_over(draft.view(), changed)?;
    above.into_iter().try_for_each(|view| rebuild(draft, view))
}

/// Moves the views over a table whose sources are unchanged to this entry, so that they need none of
/// its history.
pub(super) fn catch_up(draft: &mut Draft<'_>, table: DatasetKey) -> Result<(), Stop> {
    for mut view in catalog::materialized_views(draft.view())? {
        if view.definition.tables.contains(&table) && view.is_current(draft.view())? {
            view.progress.position = Some(draft.index);
            put(draft, &view)?;
        }
    }
    Ok(())
}

/// Refuses a definition under which a view's rows could differ from those of its query.
pub(super) fn check_definition(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    DatasetDefinition { schema, properties: own, .. }: &DatasetDefinition,
) -> Result<(), Stop> {
    if !schema.is_materialized_view() {
        return Ok(());
    }
    let name = draft.stored_dataset(dataset)?.name;
    // A preview is checked after each step, and the table comes first.
    let is_temporary = name.as_str().split_once('.').is_some_and(|it| it.0 == TEMPORARY_SCHEMA);
    let is_final = 0 < draft.index.0 || is_temporary;
    if is_final && catalog::materialized_definition(draft.view(), dataset)?.is_none() {
        Err(draft.illegal("column names that begin with _alluvium are reserved"))
    } else if own.layout.ttl.is_some() {
        Err(refused(&name, "cannot have a TTL"))
    } else if !own.defaults.is_empty() {
        Err(refused(&name, "cannot have a default"))
    } else if !own.constraints.iter().all(|it| it.is_unique()) {
        Err(refused(&name, "cannot have a constraint other than a unique index"))
    } else {
        Ok(())
    }
}

/// Deletes the records of a table that is dropped.
pub(super) fn release(draft: &mut Draft<'_>, dataset: DatasetKey) -> Result<(), Stop> {
    if catalog::materialized_definition(draft.view(), dataset)?.is_some() {
        draft.delete(Table::MaterializedView, Key::dataset(dataset));
        draft.delete(Table::ViewProgress, Key::dataset(dataset));
    }
    Ok(())
}
