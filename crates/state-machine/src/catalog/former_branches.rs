//! What is left of the tables of merged and dropped branches: their names and their last records.

use std::collections::BTreeMap;

use alluvium_types::{DatasetKey, LogIndex, SchemaVersion};

use crate::record::{DatasetRecord, NameRecord};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// A table that was cloned at the start of a branch, and has ended since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormerBranchTable {
    /// The table of the main branch that it was cloned from. It may be purged.
    pub source: DatasetKey,
    /// The index at which its branch was created.
    pub started: LogIndex,
    /// The index at which it was merged or dropped.
    pub ended: LogIndex,
    /// Its last schema version. The versions themselves are pruned.
    pub schema_version: SchemaVersion,
    /// The id that its next column would have had.
    pub next_field: u32,
}

/// Returns all such tables.
///
/// # Errors
/// A local fault.
pub fn former_branch_tables(view: &dyn View) -> Result<Vec<FormerBranchTable>, ViewError> {
    let (table, mut sources, mut ends) = (Table::BranchName, BTreeMap::new(), BTreeMap::new());
    for key in super::keys(view, table, &Key::empty())? {
        let name = key.0.splitn(2, |byte| *byte == 0).nth(1).unwrap_or_default();
        for version in view.versions(table, &key)? {
            let Some(value) = version.value else { continue };
            let NameRecord { dataset, live } = decode_record(table, &value)?;
            if !live {
                // A rename ends a name too.
                let end = ends.entry(dataset).or_insert(version.index);
                *end = version.index.max(*end);
            } else if version.index.0 == dataset.incarnation.0 {
                let on_main = Key(name.to_vec());
                let source = record_at::<NameRecord>(view, Table::Name, &on_main, version.index)?;
                sources.extend(source.filter(|it| it.live).map(|it| (dataset, it.dataset)));
            }
        }
    }
    let mut found = Vec::new();
    for (dataset, source) in sources {
        if let Some(record) = super::dataset(view, dataset, LogIndex::MAX)?.filter(|it| it.dropped)
            && let Some(&ended) = ends.get(&dataset)
        {
            let DatasetRecord { schema_version, next_field, .. } = record;
            let started = LogIndex(dataset.incarnation.0);
            found.push(FormerBranchTable { source, started, ended, schema_version, next_field });
        }
    }
    Ok(found)
}
