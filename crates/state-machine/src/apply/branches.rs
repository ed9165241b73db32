//! Branches: a set of clones with a namespace of its own.

use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::limits::BRANCHES_MAX;
use alluvium_types::{
    CatalogFault, DatasetKey, DatasetName, LogIndex, MAIN_BRANCH, Object, Outcome, Rejection,
    is_tag_name,
};

use super::draft::{Draft, Stop};
use super::{clone, drop_dataset, namespaces};
use crate::record::{BaseRecord, BranchRecord, DatasetRecord};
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
    for table in cloned_tables(draft)? {
        clone::create(draft, table.dataset, None, &table.name, Some(name))?;
    }
    let (index, created_at_ms, actor) = (draft.index, draft.now_ms, draft.actor.to_owned());
    draft.put(Table::Branch, Key::branch(name), &BranchRecord { index, created_at_ms, actor })?;
    Ok(Outcome::Maintained)
}

/// Returns the tables that a new branch gets. It evaluates a materialized view as a plain one.
fn cloned_tables(draft: &Draft<'_>) -> Result<Vec<DatasetRecord>, Stop> {
    let mut tables = Vec::new();
    for table in catalog::list(draft.view(), LogIndex::MAX)? {
        if catalog::materialized_definition(draft.view(), table.dataset)?.is_none() {
            tables.push(table);
        }
    }
    Ok(tables)
}

/// Creates a branch, and records its base.
pub(super) fn start(draft: &mut Draft<'_>, name: &str) -> Result<Outcome, Stop> {
    let outcome = create(draft, name)?;
    for table in cloned_tables(draft)? {
        let (view, dataset) = (draft.view(), table.dataset);
        let counters = catalog::counters(view, dataset)?;
        let base = BaseRecord {
            schema_version: table.schema_version,
            properties: catalog::properties(view, &Object::Dataset(dataset))?,
            policy: catalog::policy(view, dataset)?.policy,
            rows_added: counters.rows_added,
            keys_hidden: counters.keys_hidden,
        };
        draft.put(Table::BranchBase, Key::branch_base(name, dataset), &base)?;
    }
    namespaces::copy_to(draft, name)?;
    Ok(outcome)
}

/// How the definitions of views, which all branches share, refer to a table.
pub(super) enum InViews {
    /// By its own name.
    Own(DatasetName),
    /// By the name of the table that it was cloned from at the start of its branch.
    Source(DatasetName),
    /// No name in a view means it.
    Absent,
}

impl InViews {
    pub(super) fn of(draft: &Draft<'_>, table: &DatasetRecord) -> Result<Self, Stop> {
        let (main, dataset) = (draft.view(), table.dataset);
        let branch = catalog::branch_of(main, dataset)?;
        if branch.is_none() || catalog::format(main)? < IDENTITY_FORMAT {
            return Ok(Self::Own(table.name.clone()));
        }
        let view = OnBranch::new(main, branch.as_deref());
        if let Some(clone) = catalog::clone_of(main, dataset)?
            && catalog::counterpart(&view, clone.source)? == Some(dataset)
            && let Some(source) = catalog::dataset(main, clone.source, LogIndex::MAX)?
            && !source.dropped
        {
            return Ok(Self::Source(source.name));
        }
        Ok(match catalog::view_source(&view, &table.name)? == Some(dataset) {
            true => Self::Own(table.name.clone()),
            false => Self::Absent,
        })
    }

    pub(super) fn name(self) -> Option<DatasetName> {
        match self {
            Self::Own(name) | Self::Source(name) => Some(name),
            Self::Absent => None,
        }
    }
}

pub(super) fn expect_definitions(
    draft: &Draft<'_>,
    name: &str,
    tables: &[DatasetKey],
    hash: u128,
) -> Result<Outcome, Stop> {
    let expected = existing(draft, name)?.index;
    match catalog::merge_state(draft.view(), name, LogIndex::MAX)?.hash(tables) == hash {
        true => Ok(Outcome::Maintained),
        false => Err(Rejection::ExpectedIndex { expected, actual: draft.index }.into()),
    }
}

/// Records the names that the tables of a merged branch had there. Main learns only their last ones,
/// and an erasure goes by all.
fn keep_former_names(
    draft: &mut Draft<'_>,
    branch: &str,
    tables: &[DatasetRecord],
) -> Result<(), Stop> {
    let prefix = Key::branch_name(branch, "");
    for key in catalog::keys(draft.view(), Table::BranchName, &prefix)? {
        let name = &key.0[prefix.0.len()..];
        for held in catalog::bearers_at(draft.view(), Table::BranchName, &key)? {
            if tables.iter().any(|it| it.dataset == held && it.name.as_str().as_bytes() != name) {
                let former = Key::former_name(name, catalog::root_of(draft.view(), held)?);
                draft.put_bytes(Table::FormerName, former, Vec::new());
            }
        }
    }
    Ok(())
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
        if IDENTITY_FORMAT <= catalog::format(draft.view())? {
            keep_former_names(draft, name, &tables)?;
        }
    }
    for table in tables {
        drop_dataset::release(draft, &table)?;
        drop_dataset::end(draft, &table)?;
    }
    for table in [Table::BranchNamespace, Table::BranchBase, Table::NamespaceId] {
        for key in catalog::keys(draft.view(), table, &Key::branch_name(name, ""))? {
            draft.delete(table, key);
        }
    }
    draft.delete(Table::Branch, Key::branch(name));
    Ok(Outcome::Dropped)
}
