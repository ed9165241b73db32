//! Checks an erasure from relatives on both sides of a conversion below format 15, which records no
//! `USING`. Comparing their rows proves nothing, since each may have updated them (ADR 0086).

use std::collections::BTreeSet;

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, recorded_since};
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{LogIndex, Rejection, Schema};

use super::Eraser;
use super::changed_values::{Conversion, Row, SAMPLED_ROWS_MAX, Side};
use super::obstacles::{Obstacle, Search};
use super::request::Request;
use super::restores::KeyChanges;
use super::scope::{Covered, UsedKey};
use super::unrecorded_merges::suspects;
use crate::error::Error;

const HINT: &str = "; if no ALTER COLUMN .. TYPE or USING below cluster format 15 changed the \
    values of a key, erase through a server that has --assume-stable-keys";

impl Conversion<'_> {
    /// Returns whether its table was cloned with it, so that its index is that of the clone.
    fn is_inherited(&self) -> bool {
        self.after.since == self.table.history.entries[0].since
    }

    /// Returns the conversion of an ancestor that it is a copy of, unless that table is purged.
    fn original<'b>(
        &'b self,
        view: &dyn View,
        family: &'b [Self],
    ) -> Result<Option<&'b Self>, Error> {
        if !self.is_inherited() {
            return Ok(Some(self));
        }
        let source = catalog::clone_of(view, self.table.record.dataset)?.map(|it| it.source);
        let is_source = |it: &&Self| {
            Some(it.table.record.dataset) == source && it.after.version == self.after.version
        };
        family.iter().find(is_source).map_or(Ok(None), |it| it.original(view, family))
    }

    /// Returns whether it may have been made below an index. `family` has all of the same key.
    fn may_precede(&self, index: LogIndex, family: &[Self]) -> bool {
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
        let (mut obstacles, mut changes) = (Vec::new(), KeyChanges::default());
        for &key in search.keys {
            obstacles.extend(Box::pin(self.check_relatives(search, key, &mut changes)).await?);
        }
        for merge in suspects(self.cx.view(), search.family)? {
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
        let Search { family, request, named, .. } = *search;
        let (since, mut obstacles) = (recorded_since(self.cx.view())?, Vec::new());
        let all = Vec::from_iter(family.iter().flat_map(|it| Conversion::steps(it, key)));
        for conversion in &all {
            let &Conversion { table, after, .. } = conversion;
            if !conversion.may_precede(since, &all) {
                continue;
            }
            changes.add_conversion(self.cx.view(), search, (table, after.since))?;
            let has_new_keys = table.record.dataset == named
                || table.sources.iter().any(|it| after.version <= it.version());
            let Some(keyed) = key.keyed(table, &after.schema).filter(|_| has_new_keys) else {
                continue;
            };
            let original =
                conversion.original(self.cx.view(), &all)?.filter(|_| conversion.is_inherited());
            for holder in family {
                // Only the requested columns are compared with the table's own earlier rows.
                let is_compared =
                    key.is_requested() && holder.record.dataset == table.record.dataset;
                if !is_compared
                    && conversion.earlier_rows(holder).iter().any(|it| key.selects(holder, it.1))
                    && !Box::pin(self.has_kept_rows(conversion, holder, request)).await?
                {
                    // A clone may have rewritten the rows that show it, and its source not.
                    if let Some(original) = original
                        && Box::pin(self.has_kept_rows(original, holder, request)).await?
                    {
                        continue;
                    }
                    let refusal = conversion.refusal(holder, &keyed);
                    let has_history = !conversion.earlier_rows(table).is_empty();
                    obstacles.push(Obstacle {
                        refusal: Some(refusal),
                        history_before: has_history.then_some(after.since),
                    });
                }
            }
        }
        Ok(obstacles)
    }

    /// Returns whether a conversion is known to have written no rows, and so had no `USING`.
    async fn has_kept_rows(
        &self,
        conversion: &Conversion<'_>,
        holder: &Covered,
        request: &Request,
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
        self.read_side(&Side::upto((table, later), at, &none), request, &mut add).await?;
        if has_written && !conversion.is_inherited() {
            return Ok(false);
        }
        let mut has_outlasted = !conversion.earlier_rows(table).is_empty();
        if !has_outlasted {
            let mut find = |row: Row| has_outlasted |= older.contains(&(row.index, row.key));
            let earlier = Side::upto((holder, conversion.earlier_rows(holder)), at, &none);
            self.read_side(&earlier, request, &mut find).await?;
        }
        Ok(has_outlasted)
    }
}
