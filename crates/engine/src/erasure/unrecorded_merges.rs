//! Finds the merges below format 15 that may have given keys to other rows. Such a merge stored a
//! branch's `USING` that kept the type as an `UPDATE` of the keys. All that is left of the
//! conversion is that the branch's table had one more schema version (ADR 0086).

use std::collections::BTreeSet;

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, FormerBranchTable, SchemaEntry};
use alluvium_types::{DatasetKey, LogIndex};

use super::boundaries::{Boundary, Cause};
use super::changed_values::Conversion;
use super::scope::{Covered, UsedKey};
use crate::error::Error;

/// Returns the ends of branches that may have been merges with such a conversion.
pub(super) fn suspects(
    view: &dyn View,
    family: &[Covered],
    keys: &[UsedKey<'_>],
) -> Result<Vec<Boundary>, Error> {
    let (since, mut sources) = (catalog::recorded_since(view)?, BTreeSet::new());
    for table in family {
        sources.extend([table.history.root, table.record.dataset]);
        sources.extend(catalog::clone_of(view, table.record.dataset)?.map(|it| it.source));
    }
    let Covered { history, record, .. } = &family[0];
    let is_purged = |it: &&DatasetKey| family.iter().all(|table| table.record.dataset != **it);
    let last_purged = sources.iter().filter(is_purged).map(|it| it.incarnation).max();
    // A purge removes a clone's source, but not the fingerprint that it has inherited.
    let may_be_ancestor = |source: DatasetKey| -> Result<bool, Error> {
        Ok(history.root.incarnation < source.incarnation
            && Some(source.incarnation) < last_purged
            && catalog::clone_of(view, source)?.is_none()
            && catalog::dataset(view, source, LogIndex::MAX)?
                .is_some_and(|it| it.dropped && it.fingerprint == record.fingerprint))
    };
    let has_unknown_version = |branch: &FormerBranchTable| {
        let source = family.iter().find(|it| it.record.dataset == branch.source);
        source.map_or(1, |it| explained_version(branch, it, keys)) < branch.schema_version.0
    };
    let mut found = Vec::new();
    for branch in catalog::former_branch_tables(view)? {
        if branch.ended < since
            && has_unknown_version(&branch)
            && (sources.contains(&branch.source) || may_be_ancestor(branch.source)?)
        {
            let FormerBranchTable { source, started, ended: at, .. } = branch;
            found.push(Boundary { source, at, started, cause: Cause::Merge });
        }
    }
    Ok(found)
}

/// Returns the schema version that the table of a branch has reached without converting a key.
fn explained_version(branch: &FormerBranchTable, source: &Covered, keys: &[UsedKey<'_>]) -> u32 {
    let entries = &source.history.entries;
    let Some(base) = entries.iter().rfind(|it| it.since <= branch.started) else { return 1 };
    // The version that widened a key may have had a `USING`, and the rows that it left alone remain.
    let mut steps = keys.iter().flat_map(|key| Conversion::steps(source, *key));
    if steps.any(|it| it.after.since == branch.ended && it.before.schema != it.after.schema) {
        return base.version.0;
    }
    let is_merged =
        |it: &[SchemaEntry]| it[1].since == branch.ended && it[0].schema != it[1].schema;
    // Ids only rise, so the base's next one was at most that of any column that was added later.
    let later = entries.iter().filter(|it| base.version < it.version);
    let added = later.flat_map(|it| &it.schema.fields).map(|it| it.id);
    let added = added.filter(|id| base.schema.fields.iter().all(|it| it.id != *id));
    let next_field = added.map(|id| id.0).min().unwrap_or(source.record.next_field);
    // One version can have several such changes, so together they account for only one.
    base.version.0 + u32::from(next_field < branch.next_field || entries.windows(2).any(is_merged))
}
