//! Refuses an erasure from relatives on both sides of a conversion below format 15, which records no
//! `USING`. Comparing their rows proves nothing, since each may have updated them (ADR 0086).

use std::collections::BTreeSet;

use alluvium_state_machine::catalog::recorded_since;
use alluvium_types::{DatasetKey, LogIndex, Rejection, Schema};

use super::Eraser;
use super::changed_values::{Conversion, Row, SAMPLED_ROWS_MAX, Side};
use super::request::Request;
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
    /// Runs a check for an unrecorded conversion, unless the operator has ruled those out.
    pub(super) async fn unless_assumed(
        &self,
        check: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        if self.assumes_stable_keys {
            return Ok(());
        }
        let mut result = check.await;
        if let Err(Error::Rejected(Rejection::Illegal { reason, .. })) = &mut result {
            reason.push_str(HINT);
        }
        result
    }

    /// Checks the conversions and merges of a family. The request has keys of the table `named`.
    pub(super) async fn check_unrecorded(
        &self,
        family: &[Covered],
        (keys, request): (&[UsedKey<'_>], &Request),
        named: DatasetKey,
    ) -> Result<(), Error> {
        for &key in keys {
            Box::pin(self.check_relatives(family, (key, request), named)).await?;
        }
        for branch in suspects(self.cx.view(), family)? {
            self.inventory.await_all_files(self.cx.applied(), false).await?;
            Box::pin(self.check_merge(family, &branch, (keys, request), named)).await?;
        }
        Ok(())
    }

    async fn check_relatives(
        &self,
        family: &[Covered],
        (key, request): (UsedKey<'_>, &Request),
        named: DatasetKey,
    ) -> Result<(), Error> {
        let since = recorded_since(self.cx.view())?;
        let all = Vec::from_iter(family.iter().flat_map(|it| Conversion::steps(it, key)));
        for conversion in &all {
            let &Conversion { table, after, .. } = conversion;
            let has_new_keys = table.record.dataset == named
                || table.sources.iter().any(|it| after.version <= it.version());
            let keyed = key.keyed(table, &after.schema);
            let Some(keyed) = keyed.filter(|_| has_new_keys && conversion.may_precede(since, &all))
            else {
                continue;
            };
            for holder in family {
                // Only the requested columns are compared with the table's own earlier rows.
                let is_compared =
                    key.is_requested() && holder.record.dataset == table.record.dataset;
                if !is_compared
                    && conversion.earlier_rows(holder).iter().any(|it| key.selects(holder, it.1))
                    && !Box::pin(self.has_kept_rows(conversion, holder, request)).await?
                {
                    return Err(conversion.refusal(holder, &keyed));
                }
            }
        }
        Ok(())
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
