//! Finds the restores that brought a table's keys from before a conversion back, under a new index
//! and schema version (ADR 0086). Every release has recorded them in the table's lineage.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::{View, catalog};
use alluvium_types::limits::LINEAGE_MAX;
use alluvium_types::{DatasetKey, LogIndex, Schema};

use super::Eraser;
use super::boundaries::{Boundary, Cause};
use super::changed_values::{Row, SAMPLED_ROWS_MAX, Side, common_columns};
use super::obstacles::{Obstacle, Search};
use super::scope::Covered;
use crate::error::Error;
use crate::sql::history::restored_index;

/// The indexes at which each table, also a purged one, may have changed the values of a key.
#[derive(Default)]
pub(super) struct KeyChanges(BTreeMap<DatasetKey, BTreeSet<LogIndex>>);

impl KeyChanges {
    pub(super) fn add(&mut self, table: DatasetKey, at: LogIndex) {
        self.0.entry(table).or_default().insert(at);
    }

    /// Adds the conversion that a table has from an index on. A clone cannot be restored across one
    /// that it has inherited, but its purged source could.
    pub(super) fn add_conversion(
        &mut self,
        view: &dyn View,
        search: &Search<'_>,
        table: &Covered,
        at: LogIndex,
    ) -> Result<(), Error> {
        let has_made_it = |table: &Covered| {
            table.history.entries[0].since < at
                && table.history.entries.iter().any(|it| it.since == at)
        };
        if has_made_it(table) {
            self.add(table.record.dataset, at);
        } else if let Some(clone) = catalog::clone_of(view, table.record.dataset)?
            && search.table(clone.source).is_none()
            && !(at.0 < clone.source.incarnation.0 && search.family.iter().any(has_made_it))
        {
            self.add(clone.source, at);
        }
        Ok(())
    }
}

/// Tables that no unknown restore can separate.
struct Group<'a> {
    /// The index at which they parted from the table whose restores are unknown.
    origin: LogIndex,
    tables: Vec<&'a Covered>,
}

impl Eraser {
    /// Returns the obstacles of some changes, and those of the restores across them.
    pub(super) async fn with_restores(
        &self,
        search: &Search<'_>,
        changes: KeyChanges,
        mut obstacles: Vec<Obstacle>,
    ) -> Result<Vec<Obstacle>, Error> {
        let (has_obstacles, mut unknown) =
            (obstacles.iter().any(|it| it.refusal.is_some()), BTreeMap::new());
        for (source, mut changes) in changes.0 {
            let Some(table) = search.table(source) else {
                unknown.insert(source, LogIndex::MAX);
                continue;
            };
            // A change that is no obstacle, with the history of both sides, has kept the keys.
            changes.retain(|at| has_obstacles || *at <= table.record.floor);
            let lineage = catalog::lineage(self.cx.view(), source)?;
            if LINEAGE_MAX <= lineage.len()
                && let until = lineage[lineage.len() - LINEAGE_MAX].index
                && let Some(&last) = changes.range(..until).next_back()
            {
                obstacles.extend(unexplained_truncation(self.cx.view(), table, last, until)?);
                unknown.insert(source, until);
            }
            for record in lineage {
                let (Some(to), at) = (restored_index(&record), record.index) else { continue };
                if changes.iter().any(|change| to < *change && *change < at) {
                    changes.insert(at);
                    let boundary = Boundary { source, at, started: to, cause: Cause::Restore };
                    obstacles.extend(Box::pin(self.compare_across(search, boundary)).await?);
                }
            }
        }
        if !unknown.is_empty() {
            let groups = groups(self.cx.view(), search, &unknown)?;
            if let Some(obstacle) = Box::pin(self.unconnected(search, &groups)).await? {
                let is_passed = Box::pin(self.have_equal_rows(search, &groups)).await?;
                obstacles.push(if is_passed { Obstacle::PASSED } else { obstacle });
            }
        }
        Ok(obstacles)
    }

    /// Returns an obstacle unless each group shares a row with an earlier one. A restore between
    /// them would have written all rows again.
    async fn unconnected(
        &self,
        search: &Search<'_>,
        groups: &[Group<'_>],
    ) -> Result<Option<Obstacle>, Error> {
        if groups.len() < 2 {
            return Ok(None);
        }
        self.inventory.await_all_files(self.cx.applied(), false).await?;
        let (none, mut seen) = (Schema { fields: vec![], key_columns: vec![] }, BTreeSet::new());
        for (position, group) in groups.iter().enumerate() {
            let (mut is_connected, mut sample) = (position == 0, BTreeSet::new());
            let mut add = |row: Row| {
                let row = (row.index, row.key);
                is_connected |= seen.contains(&row);
                if sample.len() < SAMPLED_ROWS_MAX / groups.len() {
                    sample.insert(row);
                }
            };
            for table in &group.tables {
                let side = Side::upto(table, table.rows(), group.origin, &none);
                self.read_side(&side, search.request, &mut add).await?;
            }
            if !is_connected {
                let mut tables = [groups[position - 1].tables[0], group.tables[0]];
                tables.sort_by_key(|it| it.record.dataset == search.named);
                let refusal = tables[0].refusal(&format!(
                    "it shares no row with table \"{}\", and a RESTORE TABLE across a conversion may \
                     have changed the keys of one of them; {}",
                    tables[1].record.name,
                    tables[0].remedy(true)
                ));
                return Ok(Some(Obstacle { refusal: Some(refusal), history_before: None }));
            }
            seen.extend(sample);
        }
        Ok(None)
    }

    /// Returns whether each requested key has had the same, unique other columns in every group.
    async fn have_equal_rows(
        &self,
        search: &Search<'_>,
        groups: &[Group<'_>],
    ) -> Result<bool, Error> {
        let Some(keyed) = search.keyed().filter(|_| !search.uses_former_key()) else {
            return Ok(false);
        };
        let compared = common_columns(search.family, &keyed);
        let (mut sides, mut found) = (Vec::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for (position, group) in groups.iter().enumerate() {
            let mut add = |row: Row| {
                if row.is_erased {
                    found.entry((row.key, row.rest)).or_default().insert(position);
                }
            };
            for table in &group.tables {
                let side = Side::upto(table, table.rows(), LogIndex::MAX, &compared);
                self.read_side(&side, search.request, &mut add).await?;
                sides.push(side);
            }
        }
        let mut distinct = BTreeSet::from_iter(found.keys().map(|it| it.1));
        let mut discard = |row: Row| {
            if !row.is_erased {
                distinct.remove(&row.rest);
            }
        };
        for side in &sides {
            self.read_side(side, search.request, &mut discard).await?;
        }
        let equal = found
            .iter()
            .filter(|(row, holders)| holders.len() == groups.len() && distinct.contains(&row.1));
        let equal = BTreeSet::from_iter(equal.map(|(row, _)| &row.0));
        Ok(found.keys().all(|row| equal.contains(&row.0)))
    }
}

/// Returns an obstacle if a table's history has a truncation from before its lineage begins, which
/// may have been a restore across a change.
fn unexplained_truncation(
    view: &dyn View,
    table: &Covered,
    change: LogIndex,
    until: LogIndex,
) -> Result<Option<Obstacle>, Error> {
    let oldest = catalog::dataset(view, table.record.dataset, table.record.floor)?;
    if oldest.is_some_and(|it| change <= it.floor) || !table.may_be_truncated_before(until) {
        return Ok(None);
    }
    let refusal = table.refusal(&format!(
        "a RESTORE TABLE across a conversion may have changed its keys before index {until}; {}",
        table.remedy(false)
    ));
    Ok(Some(Obstacle { refusal: Some(refusal), history_before: Some(until) }))
}

/// Returns the groups of the tables that have rows, oldest first. `unknown` has the index
/// from which the restores of a table are known.
fn groups<'a>(
    view: &dyn View,
    search: &Search<'a>,
    unknown: &BTreeMap<DatasetKey, LogIndex>,
) -> Result<Vec<Group<'a>>, Error> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for table in search.family {
        if table.sources.is_empty() && table.record.dataset != search.named {
            continue;
        }
        let mut ancestor = table.record.dataset;
        let origin = loop {
            match catalog::clone_of(view, ancestor)?.filter(|_| !unknown.contains_key(&ancestor)) {
                Some(it) if unknown.get(&it.source).is_some_and(|until| it.at < *until) => {
                    break (it.at, it.source);
                }
                Some(it) => ancestor = it.source,
                None => break (LogIndex::MAX, ancestor),
            }
        };
        groups.entry(origin).or_default().push(table);
    }
    Ok(groups.into_iter().map(|((origin, _), tables)| Group { origin, tables }).collect())
}
