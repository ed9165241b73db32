//! Finds the values that the erased rows have under each key that a family has had (ADR 0086).
//!
//! Within one key, an erasure removes all rows of a value, so that no tombstone is left with it.
//! Where that would take another row too, or where a row cannot be told, it is refused.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_rows::KeyEncoder;
use alluvium_state_machine::catalog::locate;
use alluvium_types::{ErasureTarget, Schema};
use arrow::array::RecordBatch;

use super::Eraser;
use super::request::{Request, RowKey};
use super::scope::{Covered, listed};
use super::stored_rows::Source;
use crate::error::Error;

/// Values of another key than the requested one, each with the positions of the requested keys whose
/// rows have had it.
type Values = BTreeMap<Vec<u8>, BTreeSet<usize>>;

/// The rows that have one value of another key than the requested one.
#[derive(Debug, Default)]
struct Evidence {
    /// The kinds of those in the versions that have that key.
    has_erased: bool,
    has_other: bool,
    has_unknown: bool,
    /// Whether a row with other requested columns has the value in another version.
    has_other_elsewhere: bool,
}

impl Evidence {
    fn add(&mut self, row: RowKey, has_that_key: bool) {
        match (row, has_that_key) {
            (RowKey::Erased(_), true) => self.has_erased = true,
            (RowKey::Other, true) => self.has_other = true,
            (RowKey::Unknown, true) => self.has_unknown = true,
            (RowKey::Other, false) => self.has_other_elsewhere = true,
            (RowKey::Erased(_) | RowKey::Unknown, false) => {}
        }
    }

    /// Returns whether the value is that of an erased row; `None` if that is ambiguous.
    fn is_erased(&self) -> Option<bool> {
        match (self.has_erased, self.has_other) {
            (true, true) => None,
            (true, false) => Some(true),
            // An erased row has taken the value over, unless it is all that became of the other.
            (false, true) => self.has_other_elsewhere.then_some(false),
            (false, false) => (!(self.has_unknown && self.has_other_elsewhere)).then_some(true),
        }
    }
}

/// The two keys by which a row is read.
struct KeySchemas<'a> {
    /// A key that its table has had.
    own: &'a Schema,
    /// The key of the request, if the row has those columns.
    requested: Option<&'a Schema>,
}

impl Eraser {
    /// Returns the targets of a family. It reads rows only if the family has rows under another key.
    pub(super) async fn targets(
        &self,
        family: &[Covered],
        request: &Request,
    ) -> Result<Vec<ErasureTarget>, Error> {
        let mut targets = unresolved(family, request)?;
        for target in targets.iter_mut().filter(|it| it.keys.is_some()) {
            let values = Box::pin(self.values(family, request, target)).await?;
            target.keys = Some(match target.has_requested_columns || values.is_empty() {
                true => values.into_keys().collect(),
                false => Box::pin(self.attribute(family, request, target, values)).await?,
            });
        }
        Ok(targets)
    }

    /// Returns the values that erased rows have in the columns of a target, in any version.
    async fn values(
        &self,
        family: &[Covered],
        request: &Request,
        target: &ErasureTarget,
    ) -> Result<Values, Error> {
        let (mut values, mut is_linked, mut unlinked) = (Values::new(), false, None);
        for table in family {
            for (source, schema) in table.rows() {
                let Some(own) = table.history.encoded_by(schema, &target.columns) else { continue };
                let has_that_key = locate(target, &table.history, schema).is_some();
                let Some(requested) = table.with_requested(schema) else {
                    if has_that_key {
                        unlinked = Some((table, listed(&own)));
                    }
                    continue;
                };
                let mut add = |value: &[u8], row| {
                    is_linked |= row != RowKey::Unknown || target.has_requested_columns;
                    match row {
                        RowKey::Erased(key) => {
                            _ = values.entry(value.to_vec()).or_default().insert(key)
                        }
                        RowKey::Unknown if has_that_key && unlinked.is_none() => {
                            unlinked = Some((table, listed(&own)))
                        }
                        RowKey::Unknown | RowKey::Other => {}
                    }
                };
                let keys = KeySchemas { own: &own, requested: Some(&requested) };
                self.read_values(table, source, keys, request, &mut add).await?;
            }
        }
        match unlinked.filter(|_| !is_linked) {
            Some((table, key)) => Err(table.ambiguity(&format!(
                "it has rows under the primary key {key} that lack the columns of the erased key"
            ))),
            None => Ok(values),
        }
    }

    /// Keeps those of the values whose rows are all erased, in the versions with the target's key.
    async fn attribute(
        &self,
        family: &[Covered],
        request: &Request,
        target: &ErasureTarget,
        values: Values,
    ) -> Result<Vec<Vec<u8>>, Error> {
        let mut found =
            BTreeMap::from_iter(values.keys().map(|it| (it.clone(), Evidence::default())));
        // The table to name for each value: the last one that made it ambiguous.
        let (mut blamed, mut unknown) = (BTreeMap::new(), BTreeMap::new());
        for table in family {
            for (source, schema) in table.rows() {
                let Some(own) = table.history.encoded_by(schema, &target.columns) else { continue };
                let has_that_key = locate(target, &table.history, schema).is_some();
                let mut add = |value: &[u8], row| {
                    let Some(evidence) = found.get_mut(value) else { return };
                    let was_clear = evidence.is_erased().is_some();
                    evidence.add(row, has_that_key);
                    if has_that_key && row == RowKey::Unknown {
                        unknown.insert(value.to_vec(), (table, listed(&own)));
                    }
                    if was_clear && evidence.is_erased().is_none() {
                        blamed.insert(value.to_vec(), (table, listed(&own)));
                    }
                };
                let requested = table.with_requested(schema);
                let keys = KeySchemas { own: &own, requested: requested.as_ref() };
                self.read_values(table, source, keys, request, &mut add).await?;
            }
        }
        if let Some((_, (table, key))) = blamed.iter().find(|it| found[it.0].is_erased().is_none())
        {
            return Err(table.ambiguity(&format!(
                "under the primary key {key}, one row has had both an erased key and another one"
            )));
        }
        found.retain(|_, evidence| evidence.is_erased() == Some(true));
        // Without a row that has both, a value is the erased row's only if no other value can be.
        let mut counts = BTreeMap::<usize, usize>::new();
        for (value, _) in found.iter().filter(|it| it.1.has_erased || it.1.has_unknown) {
            values[value].iter().for_each(|key| *counts.entry(*key).or_default() += 1);
        }
        for (value, (table, key)) in unknown {
            if found.get(&value).is_some_and(|it| !it.has_erased)
                && values[&value].iter().any(|it| 1 < counts[it])
            {
                return Err(table.ambiguity(&format!(
                    "an erased row has taken a value of the primary key {key} that another row may have had"
                )));
            }
        }
        Ok(found.into_keys().collect())
    }

    /// Passes the key of `own` in each row to `visit`, with what it has in that of `requested`.
    async fn read_values(
        &self,
        table: &Covered,
        source: &Source,
        KeySchemas { own, requested }: KeySchemas<'_>,
        request: &Request,
        visit: &mut (dyn FnMut(&[u8], RowKey) + Send),
    ) -> Result<(), Error> {
        let names = requested.iter().flat_map(|it| &it.key_columns).chain(&own.key_columns);
        let columns = Vec::from_iter(BTreeSet::from_iter(names.cloned()));
        let Some(schema) = table.history.get(source.version()) else { return Ok(()) };
        let encoder = KeyEncoder::new(own)?;
        let mut each = |batch: &RecordBatch| {
            let rows = request.classify(requested, batch)?;
            encoder.encode_present_rows(batch, |row, value| visit(value, rows[row]))
        };
        self.read(table, source, schema, &columns, &mut each).await
    }
}

/// Returns a target for each key under which a family has rows or may need tombstones. Those that
/// cannot take the requested keys have an empty list.
fn unresolved(family: &[Covered], request: &Request) -> Result<Vec<ErasureTarget>, Error> {
    let mut targets: Vec<ErasureTarget> = Vec::new();
    for table in family {
        let (history, versions) = (&table.history, table.sources.iter().map(Source::version));
        let versions = BTreeSet::from_iter(versions);
        let oldest = versions.first().copied().unwrap_or(history.present().version);
        for entry in history.entries.iter().filter(|it| oldest <= it.version) {
            let (schema, requested) = (&entry.schema, table.with_requested(&entry.schema));
            if targets.iter().any(|it| locate(it, history, schema).is_some()) {
                continue;
            }
            let is_key =
                |it: &&Schema| it.key_fields().iter().all(|it| it.data_type.has_exact_equality());
            let keyed = match (schema.key_columns.is_empty(), requested.as_ref().filter(is_key)) {
                (false, _) => schema,
                (true, Some(requested)) => requested,
                (true, None) if versions.contains(&entry.version) => {
                    return Err(table.ambiguity(
                        "it has rows without a primary key that lack the columns of the erased key",
                    ));
                }
                (true, None) => continue,
            };
            let columns = keyed.key_fields().into_iter().map(|it| history.identity(it)).collect();
            let mut target = ErasureTarget::new(history.root, columns);
            target.has_requested_columns =
                requested.as_ref().is_some_and(|it| it.key_columns == keyed.key_columns);
            target.keys = (!(target.has_requested_columns && request.fits(keyed))).then(Vec::new);
            targets.push(target);
        }
    }
    if let Some(table) = family.first().filter(|_| targets.is_empty()) {
        // It has no rows, but is covered all the same.
        let mut target = ErasureTarget::new(table.history.root, table.columns.clone());
        target.keys = Some(Vec::new());
        targets.push(target);
    }
    Ok(targets)
}
