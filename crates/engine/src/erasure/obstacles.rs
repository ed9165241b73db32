//! Decides an erasure whose keys may be those of other rows in part of a family (ADR 0086). It is
//! refused if it could remove such a row. Otherwise it runs, and its receipt names what it may miss.

use std::collections::BTreeSet;

use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{DatasetKey, LogIndex, Schema};

use super::Eraser;
use super::changed_values::{Row, Side, common_columns};
use super::request::Request;
use super::scope::{Covered, UsedKey};
use crate::error::Error;

/// How an erasure finds its rows in one family.
#[derive(Clone, Copy)]
pub(super) struct Search<'a> {
    pub(super) family: &'a [Covered],
    pub(super) keys: &'a [UsedKey<'a>],
    pub(super) request: &'a Request,
    /// The table whose keys the request has. It may be in another family.
    pub(super) named: DatasetKey,
}

impl Search<'_> {
    /// Returns a present schema with the requested columns as its key.
    pub(super) fn keyed(&self) -> Option<Schema> {
        self.family.iter().find_map(|it| it.with_requested(&it.history.present().schema))
    }

    pub(super) fn uses_former_key(&self) -> bool {
        self.keys.iter().any(|it| !it.is_requested())
    }

    /// Returns a table of the family, unless it is purged.
    pub(super) fn table(&self, dataset: DatasetKey) -> Option<&Covered> {
        self.family.iter().find(|it| it.record.dataset == dataset)
    }
}

/// A change of keys that cannot be ruled out, with stored rows on both of its sides.
pub(super) struct Obstacle {
    /// `None` if the rows that have the requested keys are the same on both sides.
    pub(super) refusal: Option<Error>,
    /// Its index, if the history of one table has both sides.
    pub(super) history_before: Option<LogIndex>,
}

impl Obstacle {
    /// One that hides only the rows of a key that no stored row has.
    pub(super) const PASSED: Self = Self { refusal: None, history_before: None };
}

/// Returns the place of a receipt for the rows that a family may have under other keys.
pub(super) fn other_keys_of(table: &DatasetRecord) -> String {
    format!(
        "table {}, its history and its related clones: rows under another key, if a conversion \
         changed the key's values",
        table.name
    )
}

/// The index, key and [`Row::rest`] of some rows.
type Versions = BTreeSet<(u64, Option<Vec<u8>>, u128)>;

impl Eraser {
    /// Returns the place that the obstacles leave unreached, or the refusal of one of them.
    pub(super) async fn decide(
        &self,
        search: &Search<'_>,
        obstacles: Vec<Obstacle>,
    ) -> Result<Option<String>, Error> {
        let last =
            obstacles.into_iter().rev().max_by_key(|it| (it.refusal.is_some(), it.history_before));
        let Some(Obstacle { refusal, history_before }) = last else { return Ok(None) };
        let since = history_before.unwrap_or_default();
        let (own, others) = Box::pin(self.erased_versions(search)).await?;
        let is_safe = !search.uses_former_key()
            && others.is_subset(&own)
            && own.iter().all(|it| since.0 <= it.0);
        let found = BTreeSet::from_iter(own.union(&others).filter_map(|it| it.1.as_deref()));
        match refusal {
            Some(refusal) if !is_safe => return Err(refusal),
            None if search.request.keys.iter().all(|key| found.contains(key)) => return Ok(None),
            Some(_) | None => {}
        }
        let table = search.table(search.named).unwrap_or(&search.family[0]);
        Ok(Some(other_keys_of(&table.record)))
    }

    /// Returns the rows with a requested key in the named table, and those in the other tables.
    async fn erased_versions(&self, search: &Search<'_>) -> Result<(Versions, Versions), Error> {
        let keyed = search.keyed().unwrap_or(Schema { fields: vec![], key_columns: vec![] });
        self.inventory.await_all_files(self.cx.applied(), false).await?;
        let compared = common_columns(search.family, &keyed);
        let (mut own, mut others) = (BTreeSet::new(), BTreeSet::new());
        for table in search.family {
            let found = if table.record.dataset == search.named { &mut own } else { &mut others };
            let mut add =
                |row: Row| found.extend(row.is_erased.then_some((row.index, row.key, row.rest)));
            let side = Side::upto(table, table.rows(), LogIndex::MAX, &compared);
            self.read_side(&side, search.request, &mut add).await?;
        }
        Ok((own, others))
    }
}
