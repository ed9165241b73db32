//! Dispatches a [`CatalogChange`].

use alluvium_types::{CatalogChange, LogIndex, Outcome};

use super::draft::{Draft, Stop};
use super::{branches, clone, maintenance, namespaces, register, trash};
use crate::catalog;

pub(super) fn apply(draft: &mut Draft<'_>, change: &CatalogChange) -> Result<Outcome, Stop> {
    match change {
        CatalogChange::Trash { dataset, grace_ms } => trash::trash(draft, *dataset, *grace_ms),
        CatalogChange::Undrop { dataset } => trash::undrop(draft, *dataset),
        CatalogChange::Purge { dataset, dropped_at } => trash::purge(draft, *dataset, *dropped_at),
        CatalogChange::Clone { source, at, name, branch } => {
            branch.iter().try_for_each(|branch| branches::existing(draft, branch).map(drop))?;
            clone::create(draft, *source, *at, name, branch.as_deref())
        }
        CatalogChange::Materialize { dataset } => clone::materialize(draft, *dataset),
        CatalogChange::CreateBranch { name } => branches::create(draft, name),
        CatalogChange::DropBranch { name, unchanged_since } => {
            branches::delete(draft, name, *unchanged_since)
        }
        CatalogChange::RegisterOn { branch, table } => {
            branches::existing(draft, branch)?;
            register::apply_with(draft, table, Some(branch))
        }
        CatalogChange::StartBranch { name } => branches::start(draft, name),
        CatalogChange::NamespaceOn { branch, name, change } => {
            branches::existing(draft, branch)?;
            namespaces::apply(draft, Some(branch), name, change).map(|()| Outcome::Maintained)
        }
        CatalogChange::ExpectDefinitions { branch, tables, hash } => {
            branches::expect_definitions(draft, branch, tables, *hash)
        }
        CatalogChange::Configure { dataset, settings, pins } => {
            maintenance::configure(draft, draft.resolved(*dataset), settings, *pins)
        }
    }
}

/// Returns what the `expected_index` of the change is compared with.
pub(super) fn changed_at(draft: &Draft<'_>, change: &CatalogChange) -> Result<LogIndex, Stop> {
    Ok(match change {
        CatalogChange::Trash { dataset, .. }
        | CatalogChange::Materialize { dataset }
        | CatalogChange::Configure { dataset, .. } => {
            draft.live_dataset(*dataset)?;
            catalog::counters(draft.view(), *dataset)?.changed_at
        }
        CatalogChange::Clone { name, branch, .. } => draft.changed_at(branch.as_deref(), name)?,
        CatalogChange::RegisterOn { branch, table } => {
            draft.changed_at(Some(branch), &table.register.name)?
        }
        CatalogChange::CreateBranch { name }
        | CatalogChange::StartBranch { name }
        | CatalogChange::NamespaceOn { branch: name, .. }
        | CatalogChange::ExpectDefinitions { branch: name, .. }
        | CatalogChange::DropBranch { name, .. } => {
            catalog::branch(draft.view(), name)?.map_or(LogIndex(0), |branch| branch.index)
        }
        CatalogChange::Undrop { .. } | CatalogChange::Purge { .. } => LogIndex(0),
    })
}
