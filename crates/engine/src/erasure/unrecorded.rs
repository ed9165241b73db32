//! Checks an erasure from relatives on both sides of a conversion below format 15, which records no
//! `USING`. Comparing their rows proves nothing, since each may have updated them (ADR 0086).

use std::collections::{BTreeMap, BTreeSet};

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, recorded_since};
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{DatasetKey, LogIndex, Rejection, Schema, SchemaVersion};

use super::Eraser;
use super::changed_values::{Conversion, Row, SAMPLED_ROWS_MAX, Side};
use super::computed_keys::possible_conversions;
use super::obstacles::{Obstacle, Search};
use super::restores::KeyChanges;
use super::scope::{Covered, UsedKey};
use super::unrecorded_merges::suspects;
use crate::error::Error;

const HINT: &str = "; if no ALTER COLUMN .. TYPE or USING below cluster format 15 changed the \
    values of a key, erase through a server that has --assume-stable-keys";

impl Conversion<'_> {
    /// Returns whether its table was cloned with it, so that its index is that of the clone.
    pub(super) fn is_inherited(&self) -> bool {
        self.after.since == self.table.history.entries[0].since
    }

    /// Returns the table that made it, or the purged one that its clones have it from, and its
    /// version. All copies of a conversion have the same.
    fn origin(
        &self,
        view: &dyn View,
        search: &Search<'_>,
    ) -> Result<(DatasetKey, SchemaVersion), Error> {
        let (mut dataset, version) = (self.table.record.dataset, self.after.version);
        let has_inherited = |table: &Covered| {
            let entries = &table.history.entries;
            entries.iter().any(|it| it.version == version && it.since == entries[0].since)
        };
        while search.table(dataset).is_some_and(has_inherited)
            && let Some(clone) = catalog::clone_of(view, dataset)?
        {
            dataset = clone.source;
        }
        Ok((dataset, version))
    }

    /// Returns an obstacle for each table that has rows from before it, if there are rows after it.
    fn obstacles(&self, search: &Search<'_>, key: UsedKey<'_>) -> Vec<Obstacle> {
        let &Self { table, after, .. } = self;
        let has_new_keys = table.record.dataset == search.named
            || table.sources.iter().any(|it| after.version <= it.version());
        let Some(keyed) = key.keyed(table, &after.schema).filter(|_| has_new_keys) else {
            return Vec::new();
        };
        let has_old_keys = |holder: &&Covered| {
            // Only the requested columns are compared with the table's own earlier rows.
            let is_compared = key.is_requested() && holder.record.dataset == table.record.dataset;
            !is_compared && self.earlier_rows(holder).iter().any(|it| key.selects(holder, it.1))
        };
        let history_before = (!self.earlier_rows(table).is_empty()).then_some(after.since);
        let obstacle = |holder: &Covered| Obstacle {
            refusal: Some(self.refusal(holder, &keyed)),
            history_before,
        };
        search.family.iter().filter(has_old_keys).map(obstacle).collect()
    }

    /// Returns whether it may have been made below an index. `family` has all of the same key.
    pub(super) fn may_precede(&self, index: LogIndex, family: &[Self]) -> bool {
        if self.after.since < index || !self.is_inherited() {
            return self.after.since < index;
        }
        let is_source = |it: &&Self| {
            !it.is_inherited()
                && it.after.since < self.after.since
                && (it.after.version, &it.after.schema) == (self.after.version, &self.after.schema)
        };
        let first = family.iter().filter(is_source).map(|it| it.after.since).min();
        // The source may be purged.
        first.unwrap_or(LogIndex(self.table.history.root.incarnation.0)) < index
    }
}

impl Eraser {
    /// Runs a check for an unrecorded conversion, unless the operator or the format rules those out.
    pub(super) async fn unless_assumed<T: Default>(
        &self,
        check: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        if self.assumes_stable_keys || catalog::format(self.cx.view())? < IDENTITY_FORMAT {
            return Ok(T::default());
        }
        let mut result = check.await;
        if let Err(Error::Rejected(Rejection::Illegal { reason, .. })) = &mut result {
            reason.push_str(HINT);
        }
        result
    }

    /// Checks the unrecorded conversions of a family. Returns what they leave unreached.
    pub(super) async fn check_unrecorded(
        &self,
        search: &Search<'_>,
    ) -> Result<Option<String>, Error> {
        let mut changes = KeyChanges::default();
        let mut obstacles = possible_conversions(self.cx.view(), search, &mut changes)?;
        for &key in search.keys {
            obstacles.extend(Box::pin(self.check_relatives(search, key, &mut changes)).await?);
        }
        for merge in suspects(self.cx.view(), search.family, search.keys)? {
            obstacles.extend(Box::pin(self.compare_across(search, merge)).await?);
            changes.add(merge.source, merge.at);
        }
        let obstacles = Box::pin(self.with_restores(search, changes, obstacles)).await?;
        self.decide(search, obstacles).await
    }

    /// Returns the obstacles from the conversions of one key, and adds those to `changes`.
    async fn check_relatives(
        &self,
        search: &Search<'_>,
        key: UsedKey<'_>,
        changes: &mut KeyChanges,
    ) -> Result<Vec<Obstacle>, Error> {
        let (since, mut obstacles) = (recorded_since(self.cx.view())?, Vec::new());
        let all = Vec::from_iter(search.family.iter().flat_map(|it| Conversion::steps(it, key)));
        let mut by_origin = BTreeMap::<_, Vec<_>>::new();
        for conversion in all.iter().filter(|it| it.may_precede(since, &all)) {
            by_origin
                .entry(conversion.origin(self.cx.view(), search)?)
                .or_default()
                .push(conversion);
        }
        'origins: for copies in by_origin.into_values() {
            let found = Vec::from_iter(copies.iter().flat_map(|it| it.obstacles(search, key)));
            if !found.is_empty() || 1 < search.family.len() {
                // One table may have rewritten the rows that show it, and another not.
                for copy in &copies {
                    if Box::pin(self.has_kept_rows(copy, search)).await? {
                        continue 'origins;
                    }
                }
            }
            for copy in copies {
                changes.add_conversion(self.cx.view(), search, copy.table, copy.after.since)?;
            }
            obstacles.extend(found);
        }
        Ok(obstacles)
    }

    /// Returns whether a conversion is known to have written no rows, and so had no `USING`.
    async fn has_kept_rows(
        &self,
        conversion: &Conversion<'_>,
        &Search { family, request, .. }: &Search<'_>,
    ) -> Result<bool, Error> {
        let (table, at) = (conversion.table, conversion.after.since);
        if !conversion.is_alike || table.sources.iter().any(|it| it.may_be_truncated_at(at)) {
            return Ok(false);
        }
        let (mut later, none) = (table.rows(), Schema { fields: vec![], key_columns: vec![] });
        later.retain(|(it, _)| conversion.after.version <= it.version());
        // A merge brings the rows of a branch's `USING` without a truncation.
        let mut has_written = later.iter().any(|(it, _)| it.is_loaded_at(at));
        let mut older = BTreeSet::new();
        let mut add = |row: Row| {
            has_written |= row.index == at.0;
            if older.len() < SAMPLED_ROWS_MAX {
                older.insert((row.index, row.key));
            }
        };
        self.read_side(&Side::upto(table, later, at, &none), request, &mut add).await?;
        if has_written && !conversion.is_inherited() {
            return Ok(false);
        }
        let mut has_outlasted = !conversion.earlier_rows(table).is_empty();
        for holder in family {
            if has_outlasted || older.is_empty() {
                break;
            }
            let mut find = |row: Row| has_outlasted |= older.contains(&(row.index, row.key));
            // Later, one entry may have written the same key to both.
            let upto = at.min(last_shared(self.cx.view(), [table, holder])?);
            let earlier = Side::upto(holder, conversion.earlier_rows(holder), upto, &none);
            self.read_side(&earlier, request, &mut find).await?;
        }
        Ok(has_outlasted)
    }
}

/// Returns the highest index whose rows two relatives can only have from a common ancestor.
fn last_shared(view: &dyn View, tables: [&Covered; 2]) -> Result<LogIndex, Error> {
    let mut ancestors = [BTreeSet::new(), BTreeSet::new()];
    for (table, found) in tables.into_iter().zip(&mut ancestors) {
        let mut next = Some(table.record.dataset);
        while let Some(dataset) = next {
            found.insert(dataset);
            next = catalog::clone_of(view, dataset)?.map(|it| it.source);
        }
    }
    let first = ancestors[0].symmetric_difference(&ancestors[1]).map(|it| it.incarnation.0).min();
    Ok(first.map_or(LogIndex::MAX, |it| LogIndex(it.saturating_sub(1))))
}
