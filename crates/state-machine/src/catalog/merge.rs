//! The definitions that the merge of a branch reads (ADR 0058).
//!
//! Most of them have no history. The proposer therefore reads them once, plans from that copy, and
//! sends its hash, which apply computes again.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_types::{
    DatasetKey, DatasetName, LogIndex, Object, SchemaVersion, TablePolicy, codec,
};
use xxhash_rust::xxh3::Xxh3;

use super::definitions::branch_namespaces;
use super::namespace_identity::{NamespaceId, namespace_ids};
use crate::record::{BaseRecord, BranchNamespace, BranchRecord, IndexRecord, Properties};
use crate::view::{View, ViewError, record_at};
use crate::{Key, OnBranch, Table, catalog};

/// The definitions of a branch and of the main branch.
#[derive(Debug, Clone)]
pub struct MergeState {
    /// The tables of the branch.
    pub branch_tables: BTreeMap<DatasetKey, TableState>,
    /// The tables of the main branch.
    pub main_tables: BTreeMap<DatasetKey, TableState>,
    /// The schemas that the branch has copied or changed.
    pub branch_namespaces: BTreeMap<String, BranchNamespace>,
    /// The schemas of the main branch, with their comments.
    pub main_namespaces: BTreeMap<String, Option<String>>,
    /// The schemas that the branch has created, from format 15 on.
    pub branch_namespace_ids: BTreeMap<String, NamespaceId>,
    /// The same for the main branch.
    pub main_namespace_ids: BTreeMap<String, NamespaceId>,
}

/// The definition of a table.
#[derive(Debug, Clone)]
pub struct TableState {
    /// Its identity.
    pub dataset: DatasetKey,
    /// Its name.
    pub name: DatasetName,
    /// The version of its columns.
    pub schema_version: SchemaVersion,
    /// Its properties.
    pub properties: Properties,
    /// Its policy.
    pub policy: TablePolicy,
    /// Whether Lance is on.
    pub has_lance: bool,
    /// Whether it is pinned.
    pub is_pinned: bool,
    /// Its indexes.
    pub indexes: Vec<IndexRecord>,
}

impl MergeState {
    /// Returns the hash of all of it, but of the main branch's tables only the given ones.
    #[must_use]
    pub fn hash(&self, main_tables: &[DatasetKey]) -> u128 {
        let (mut hasher, counted) = (Xxh3::new(), BTreeSet::from_iter(main_tables));
        let main = self.main_tables.values().filter(|table| counted.contains(&table.dataset));
        for table in self.branch_tables.values().chain(main) {
            add(&mut hasher, &(table.dataset, &table.name, table.schema_version, table.policy));
            add(&mut hasher, &(table.has_lance, table.is_pinned, table.indexes.len()));
            add(&mut hasher, &table.properties);
            for index in &table.indexes {
                add(&mut hasher, &(&index.name, &index.columns, &index.options));
            }
        }
        for (name, record) in &self.branch_namespaces {
            add(&mut hasher, name);
            add(&mut hasher, record);
        }
        for (name, comment) in &self.main_namespaces {
            add(&mut hasher, name);
            add(&mut hasher, comment);
        }
        for id in self.branch_namespace_ids.iter().chain(&self.main_namespace_ids) {
            add(&mut hasher, &id);
        }
        hasher.digest128()
    }
}

fn add<T: bincode::Encode>(hasher: &mut Xxh3, value: &T) {
    hasher.update(&codec::encode(value).expect("it is no larger than a stored record"));
}

/// Returns the definitions, with the names and columns that the tables had at an index.
///
/// # Errors
/// A local fault; [`ViewError::BelowFloor`] if a table is expired past that index.
pub fn merge_state(view: &dyn View, branch: &str, at: LogIndex) -> Result<MergeState, ViewError> {
    let main = OnBranch::new(view, None);
    Ok(MergeState {
        branch_tables: tables(&OnBranch::new(view, Some(branch)), at)?,
        main_tables: tables(&main, at)?,
        branch_namespaces: branch_namespaces(view, branch)?.into_iter().collect(),
        main_namespaces: catalog::namespaces(&main)?.into_iter().collect(),
        branch_namespace_ids: namespace_ids(view, Some(branch))?,
        main_namespace_ids: namespace_ids(view, None)?,
    })
}

fn tables(view: &dyn View, at: LogIndex) -> Result<BTreeMap<DatasetKey, TableState>, ViewError> {
    let (mut tables, dangling) = (BTreeMap::new(), || ViewError::Dangling { table: Table::Name });
    for (name, dataset) in catalog::names(view, at)? {
        let name = name.parse().map_err(|_not_a_name| dangling())?;
        let record = catalog::find(view, &name, at)?.ok_or_else(dangling)?;
        let table = TableState {
            dataset,
            name,
            schema_version: record.schema_version,
            properties: catalog::properties(view, &Object::Dataset(dataset))?,
            policy: catalog::policy(view, dataset)?.policy,
            has_lance: catalog::lance(view, dataset)?.is_some(),
            is_pinned: catalog::is_pinned(view, dataset)?,
            indexes: catalog::indexes(view, dataset)?,
        };
        tables.insert(dataset, table);
    }
    Ok(tables)
}

/// Returns a table of the main branch as it was at the start of a branch. A branch from before
/// format 14 has no such record.
///
/// # Errors
/// A local fault.
pub fn base_of(
    view: &dyn View,
    branch: &str,
    dataset: DatasetKey,
) -> Result<Option<BaseRecord>, ViewError> {
    record_at(view, Table::BranchBase, &Key::branch_base(branch, dataset), LogIndex::MAX)
}

/// Returns whether a table of the main branch was written to, altered, renamed or undropped since
/// the start of a branch. An expiry or an erasure does not count, and the history is not needed.
///
/// # Errors
/// A local fault.
pub fn is_written_since_base(
    view: &dyn View,
    branch: &BranchRecord,
    base: Option<&BaseRecord>,
    table: &TableState,
) -> Result<bool, ViewError> {
    let counters = catalog::counters(view, table.dataset)?;
    if counters.changed_at <= branch.index {
        return Ok(false);
    }
    let mut erasures = catalog::erasures(view, branch.index)?;
    let root = catalog::root_of(view, table.dataset)?;
    erasures.retain(|(_, erasure)| erasure.roots.contains(&root));
    // An expiry keeps the time of the last change. One time may be from before the branch.
    let limit = erasures.len() + 2;
    let times = catalog::change_times(view, table.dataset, branch.created_at_ms, limit)?;
    let Some(base) = base else { return Ok(!times.is_empty()) };
    let is_write =
        |index: LogIndex| branch.index < index && erasures.iter().all(|(id, _)| *id != index);
    // The counters show the writes whose times were expired, or shared with an earlier change.
    let erased: u64 = erasures.iter().map(|(_, erasure)| u64::from(erasure.keys)).sum();
    Ok(times.into_iter().any(|(_, index)| is_write(index))
        || table.schema_version != base.schema_version
        || counters.rows_added != base.rows_added
        || base.keys_hidden.saturating_add(erased) < counters.keys_hidden)
}
