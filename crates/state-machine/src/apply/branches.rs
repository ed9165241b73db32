//! Branches: a set of clones with a namespace of its own.

use alluvium_types::limits::BRANCHES_MAX;
use alluvium_types::{CatalogFault, LogIndex, MAIN_BRANCH, Outcome, Rejection, is_tag_name};

use super::draft::{Draft, Stop};
use super::{clone, drop_dataset};
use crate::record::BranchRecord;
use crate::{Key, OnBranch, Table, catalog};

fn refused(fault: fn(String) -> CatalogFault, name: &str) -> Stop {
    Rejection::Catalog(fault(name.to_owned())).into()
}

pub(super) fn existing(draft: &Draft<'_>, name: &str) -> Result<BranchRecord, Stop> {
    catalog::branch(draft.view(), name)?.ok_or_else(|| refused(CatalogFault::BranchNotFound, name))
}

pub(super) fn create(draft: &mut Draft<'_>, name: &str) -> Result<Outcome, Stop> {
    if !is_tag_name(name) {
        return Err(
            draft.illegal("a branch name has 1 to 63 ASCII letters, digits, `_`, `-` and `.`")
        );
    }
    if name == MAIN_BRANCH || catalog::branch(draft.view(), name)?.is_some() {
        return Err(refused(CatalogFault::BranchExists, name));
    }
    if BRANCHES_MAX <= catalog::branches(draft.view())?.len() {
        return Err(draft.illegal("a cluster can have at most 256 branches"));
    }
    for table in catalog::list(draft.view(), LogIndex::MAX)? {
        clone::create(draft, (table.dataset, None), &table.name, Some(name))?;
    }
    let (index, created_at_ms, actor) = (draft.index, draft.now_ms, draft.actor.to_owned());
    draft.put(Table::Branch, Key::branch(name), &BranchRecord { index, created_at_ms, actor })?;
    Ok(Outcome::Maintained)
}

pub(super) fn delete(
    draft: &mut Draft<'_>,
    name: &str,
    unchanged_since: Option<LogIndex>,
) -> Result<Outcome, Stop> {
    let branch = existing(draft, name)?;
    let view = OnBranch::new(draft.view(), Some(name));
    let tables = catalog::list(&view, LogIndex::MAX)?;
    if let Some(since) = unchanged_since {
        let mut is_changed = since < branch.index
            || catalog::names(&view, since)? != catalog::names(&view, LogIndex::MAX)?;
        for table in &tables {
            is_changed |= since < catalog::counters(&view, table.dataset)?.changed_at;
        }
        if is_changed {
            return Err(refused(CatalogFault::BranchChanged, name));
        }
    }
    for table in tables {
        drop_dataset::release(draft, &table)?;
        drop_dataset::end(draft, &table)?;
    }
    draft.delete(Table::Branch, Key::branch(name));
    Ok(Outcome::Dropped)
}
