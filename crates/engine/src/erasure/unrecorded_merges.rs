//! Refuses an erasure of keys that a merge below format 15 may have given to other rows. Such a
//! merge stored a branch's `USING` that kept the type as an `UPDATE` of the keys. All that is left
//! of the conversion is that the branch's table had one more schema version (ADR 0086).

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, FormerBranchTable};
use alluvium_state_machine::record::FileState;
use alluvium_types::{LogIndex, Schema};

use super::Eraser;
use super::changed_values::{Row, Side, common_columns};
use super::request::Request;
use super::scope::{Covered, listed};
use super::stored_rows::Source;
use crate::error::Error;

/// The hashes of the other columns in the versions of each requested key.
type Versions = BTreeMap<Vec<u8>, BTreeSet<u128>>;

/// A table's versions of the requested keys, by when they were written relative to a merge.
#[derive(Default)]
struct Written {
    before: Versions,
    merged: Versions,
    all: Versions,
}

/// Returns the ends of branches that may have been merges with such a conversion.
pub(super) fn suspects(
    view: &dyn View,
    family: &[Covered],
) -> Result<Vec<FormerBranchTable>, Error> {
    let (since, mut sources) = (catalog::recorded_since(view)?, BTreeSet::new());
    for table in family {
        sources.extend([table.history.root, table.record.dataset]);
        sources.extend(catalog::clone_of(view, table.record.dataset)?.map(|it| it.source));
    }
    let has_unknown_version = |branch: &FormerBranchTable| {
        let source = family.iter().find(|it| it.record.dataset == branch.source);
        let entries = source.map_or(&[][..], |it| &it.history.entries);
        let base = entries.iter().rfind(|it| it.since <= branch.started);
        // A merge need not take as many versions as the branch did, so it accounts for only one.
        let is_redefined = entries.iter().any(|it| it.since == branch.ended);
        base.map_or(1, |it| it.version.0) + u32::from(is_redefined) < branch.schema_version.0
    };
    let mut found = catalog::former_branch_tables(view)?;
    found.retain(|it| it.ended < since && sources.contains(&it.source) && has_unknown_version(it));
    Ok(found)
}

impl Eraser {
    /// Requires that the requested keys have the same rows on both sides of a possible merge.
    pub(super) async fn check_merge(
        &self,
        family: &[Covered],
        branch: &FormerBranchTable,
        request: &Request,
    ) -> Result<(), Error> {
        let keyed = |it: &Covered| it.with_requested(&it.history.present().schema);
        let Some(keyed) = family.iter().find_map(keyed) else { return Ok(()) };
        let (at, compared) = (branch.ended, common_columns(family, &keyed));
        let change = format!(
            "the values of {} may have been changed together with their type, by a merge at index {at}",
            listed(&keyed)
        );
        let (mut merged, mut others, mut has_history) = (Versions::new(), Vec::new(), false);
        for table in family {
            let written = Box::pin(self.written(table, (at, &compared), request)).await?;
            if !is_later(self.cx.view(), table, branch)? {
                others.push((table, written.all));
                continue;
            }
            has_history |= table.record.floor < at;
            let is_kept = |key: &Vec<u8>| match (written.before.get(key), written.merged.get(key)) {
                (Some(before), Some(merged)) => merged.is_subset(before),
                (before, merged) => before.is_none() && merged.is_none(),
            };
            if !self.replaced_keys(table, at, request, &written)?.iter().all(is_kept) {
                return Err(table.refusal(&format!(
                    "{change}; compact the table and expire its history, or purge it"
                )));
            }
            for (key, rests) in written.all {
                merged.entry(key).or_default().extend(rests);
            }
        }
        // Without the history, nothing tells the changes of the merge from later ones.
        let differs = |it: &&(&Covered, Versions)| !it.0.sources.is_empty() && it.1 != merged;
        match others.iter().find(differs).filter(|_| !has_history && others.len() < family.len()) {
            Some((holder, _)) => Err(holder.refusal(&format!(
                "it has rows from before {change}; delete those rows, compact the table and \
                 expire its history, or purge it"
            ))),
            None => Ok(()),
        }
    }

    async fn written(
        &self,
        table: &Covered,
        (at, compared): (LogIndex, &Schema),
        request: &Request,
    ) -> Result<Written, Error> {
        let mut found = Written::default();
        for (source, schema) in table.rows() {
            let mut add = |row: Row| {
                let Some(key) = row.key.filter(|_| row.is_erased) else { return };
                let side = match row.index == at.0 || source.is_loaded_at(at) {
                    true => Some(&mut found.merged),
                    false => (row.index < at.0).then_some(&mut found.before),
                };
                for versions in side.into_iter().chain([&mut found.all]) {
                    versions.entry(key.clone()).or_default().insert(row.rest);
                }
            };
            let side = Side::upto((table, vec![(source, schema)]), LogIndex::MAX, compared);
            self.read_side(&side, request, &mut add).await?;
        }
        Ok(found)
    }

    /// Returns the requested keys that an entry may have deleted or written, if the table still has
    /// the rows that it removed. An entry that removed none has changed no key.
    fn replaced_keys(
        &self,
        table: &Covered,
        at: LogIndex,
        request: &Request,
        written: &Written,
    ) -> Result<BTreeSet<Vec<u8>>, Error> {
        let (view, dataset) = (self.cx.view(), table.record.dataset);
        let (after, read_at) = (LogIndex(at.0 - 1), at.max(table.record.floor));
        let mut deleted = catalog::tombstones_after(view, dataset, after, read_at)?;
        deleted.retain(|(index, _)| *index == at);
        let has_copied = table.sources.iter().any(|it| {
            matches!(it, Source::File(file)
                if matches!(file.state, FileState::Replaced { since, .. } if since == at))
        });
        if deleted.is_empty() && !has_copied {
            return Ok(BTreeSet::new());
        }
        let then = &table.history.at(at).unwrap_or(&table.history.entries[0]).schema;
        let is_comparable = !has_copied
            && table.with_requested(then).is_some_and(|it| it == *then && request.fits(then));
        let is_replaced = |key: &&Vec<u8>| {
            !is_comparable
                || written.merged.contains_key(*key)
                || deleted.iter().any(|(_, keys)| keys.contains(key))
        };
        Ok(written.all.keys().filter(is_replaced).cloned().collect())
    }
}

/// Returns whether a table is the one that a branch was merged into, or a later clone of it.
fn is_later(view: &dyn View, table: &Covered, branch: &FormerBranchTable) -> Result<bool, Error> {
    let mut dataset = table.record.dataset;
    while dataset != branch.source {
        match catalog::clone_of(view, dataset)? {
            Some(clone) if branch.ended <= clone.at => dataset = clone.source,
            _ => return Ok(false),
        }
    }
    Ok(true)
}
