//! The tables that an erasure covers below entry format 15 (ADR 0060). Apply uses these rules, so
//! they never change. They ignore that a key can be replaced, so the proposer compares their result
//! with its own (ADR 0086).

use std::collections::BTreeSet;

use alluvium_types::{DataType, DatasetId, DatasetKey, DatasetName, LogIndex, Schema};

use super::{bearers, branches, root_of, stored};
use crate::record::DatasetRecord;
use crate::view::{View, ViewError, decode_record};
use crate::{Key, OnBranch, Table};

/// How an erasure finds other tables from the one that it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErasureScope {
    /// Those that have its name and its key types now. This is the rule of entry format 12.
    PresentName,
    /// Those that ever had its name, and have its key columns.
    AcrossRenames,
}

/// Returns the roots of the families that an erasure in `named` covers. Dropped tables and those of
/// all branches count, unless they are purged.
///
/// # Errors
/// A local fault.
pub fn erasure_roots(
    view: &dyn View,
    named: &DatasetRecord,
    scope: ErasureScope,
) -> Result<Vec<DatasetKey>, ViewError> {
    let (wanted, mut roots) = (KeyColumns::of(view, named)?, BTreeSet::new());
    let holders = holders_of(view, &named.name)?;
    for table in stored(view)? {
        let root = root_of(view, table.dataset)?;
        let is_covered = match scope {
            ErasureScope::PresentName => {
                table.name == named.name && KeyColumns::of(view, &table)?.types == wanted.types
            }
            ErasureScope::AcrossRenames => {
                had_name(view, &table, &named.name, &holders)?
                    && KeyColumns::of(view, &table)?.matches(&wanted)
            }
        };
        if is_covered {
            roots.insert(root);
        }
    }
    Ok(roots.into_iter().collect())
}

/// Returns the tables that ever had a name, and are not purged.
///
/// # Errors
/// A local fault.
pub fn namesakes(view: &dyn View, name: &DatasetName) -> Result<Vec<DatasetRecord>, ViewError> {
    let (holders, mut found) = (holders_of(view, name)?, Vec::new());
    for table in stored(view)? {
        if had_name(view, &table, name, &holders)? {
            found.push(table);
        }
    }
    Ok(found)
}

fn had_name(
    view: &dyn View,
    table: &DatasetRecord,
    name: &DatasetName,
    holders: &BTreeSet<DatasetKey>,
) -> Result<bool, ViewError> {
    let former = Key::former_name(name.as_str().as_bytes(), root_of(view, table.dataset)?);
    // The id tells the first name, even if the entry that created the table renamed it.
    Ok(table.name == *name
        || table.dataset.id == DatasetId::of(name)
        || holders.contains(&table.dataset)
        || view.get(Table::FormerName, &former)?.is_some())
}

/// Returns the tables that ever had a name on any branch.
fn holders_of(view: &dyn View, name: &DatasetName) -> Result<BTreeSet<DatasetKey>, ViewError> {
    let (others, mut holders) = (branches(view)?, BTreeSet::new());
    for branch in others.iter().map(|(branch, _)| Some(branch.as_str())).chain([None]) {
        holders.extend(bearers(&OnBranch::new(view, branch), name)?);
    }
    Ok(holders)
}

/// The keys that a table has had, taken as one.
struct KeyColumns {
    /// Their names in each version of the schema.
    names: BTreeSet<Vec<String>>,
    /// Their present types.
    types: Vec<DataType>,
}

impl KeyColumns {
    fn of(view: &dyn View, table: &DatasetRecord) -> Result<Self, ViewError> {
        let mut names = BTreeSet::new();
        let prefix = Key::dataset(table.dataset);
        for (_, value) in view.scan_prefix(Table::Schema, &prefix, LogIndex::MAX)? {
            names.insert(decode_record::<Schema>(Table::Schema, &value)?.key_columns);
        }
        let schema = super::schema(view, table.dataset, table.schema_version, LogIndex::MAX)?;
        let types = schema.key_fields().iter().map(|field| field.data_type.clone()).collect();
        Ok(Self { names, types })
    }

    /// Returns whether both once had the same names, and encode equal values as equal keys.
    fn matches(&self, other: &Self) -> bool {
        let mut types = self.types.iter().zip(&other.types);
        !self.names.is_disjoint(&other.names)
            && types.all(|(one, two)| one == two || one.widens_to(two) || two.widens_to(one))
    }
}
