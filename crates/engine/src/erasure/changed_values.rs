//! Refuses an erasure whose rows once had another value in the key columns, which it would miss or
//! mistake for another row's (ADR 0086). Such versions of a row are told by their other columns.

use std::collections::BTreeSet;

use alluvium_materialize::row_indexes;
use alluvium_parquet::row_hashes;
use alluvium_rows::{Error as RowsError, adapt};
use alluvium_state_machine::catalog::{SchemaEntry, encode_alike};
use alluvium_types::{Field, LogIndex, Schema};
use arrow::array::RecordBatch;

use super::Eraser;
use super::request::Request;
use super::scope::{Covered, listed};
use super::stored_rows::Source;
use crate::error::Error;

/// The rows besides the erased ones by which a conversion is checked. It bounds the memory.
const SAMPLED_ROWS_MAX: usize = 256 * 1024;

/// A stored row.
struct Row {
    /// The hash of the compared columns.
    rest: u128,
    /// Its key in the requested types, if it has one.
    key: Option<Vec<u8>>,
    is_erased: bool,
}

/// Some rows of a table, and the columns by which they are compared.
struct Side<'a> {
    table: &'a Covered,
    sources: Vec<(&'a Source, &'a Schema)>,
    /// The highest index of those rows.
    upto: LogIndex,
    compared: &'a Schema,
}

impl Eraser {
    pub(super) async fn check_key_values(
        &self,
        table: &Covered,
        request: &Request,
    ) -> Result<(), Error> {
        let mut changes = BTreeSet::new();
        for pair in table.history.entries.windows(2) {
            if let [Some(old), Some(new)] = [0, 1].map(|it| table.with_requested(&pair[it].schema))
                && !encode_alike(old.key_fields(), new.key_fields())
            {
                changes.insert(pair[1].since);
            }
        }
        for at in changes {
            let before = table.history.at(LogIndex(at.0.saturating_sub(1)));
            if let (Some(before), Some(after)) = (before, table.history.at(at)) {
                Box::pin(self.check_conversion(table, request, (before, after))).await?;
            }
        }
        for entry in table.history.entries.iter().filter(|it| it.schema.key_columns.is_empty()) {
            Box::pin(self.check_filled(table, request, entry)).await?;
        }
        Ok(())
    }

    /// Requires that a change of the key's type has only cast the keys of the erased rows, and of
    /// those that look like them.
    async fn check_conversion(
        &self,
        table: &Covered,
        request: &Request,
        (before, after): (&SchemaEntry, &SchemaEntry),
    ) -> Result<(), Error> {
        let Some(keyed) = table.with_requested(&after.schema) else { return Ok(()) };
        let compared = other_columns(&keyed, &before.schema);
        let (mut earlier, mut converted) = (table.rows(), table.rows());
        earlier.retain(|(it, own)| it.version() <= before.version && before.schema.can_read(own));
        converted.retain(|(it, _)| it.version() == after.version);
        if earlier.is_empty() {
            return Ok(());
        }
        let side = |sources| Side { table, sources, upto: after.since, compared: &compared };
        let (earlier, converted) = (side(earlier), side(converted));
        let mut erased = self.erased_rows(&earlier, request).await?;
        erased.extend(self.erased_rows(&converted, request).await?);
        if erased.is_empty() {
            return Ok(());
        }
        let mut unexplained = BTreeSet::new();
        let mut add = |row: Row| {
            if row.is_erased || (unexplained.len() < SAMPLED_ROWS_MAX && erased.contains(&row.rest))
            {
                unexplained.insert((row.rest, row.key));
            }
        };
        self.read_side(&converted, request, &mut add).await?;
        let mut explain = |row: Row| _ = unexplained.remove(&(row.rest, row.key));
        self.read_side(&earlier, request, &mut explain).await?;
        match unexplained.is_empty() {
            true => Ok(()),
            false => Err(table.ambiguity(&format!(
                "the values of {} were changed together with their type, at index {}",
                listed(&keyed),
                after.since
            ))),
        }
    }

    /// Requires that no erased row of a version without a key was a row with NULL in its place.
    async fn check_filled(
        &self,
        table: &Covered,
        request: &Request,
        entry: &SchemaEntry,
    ) -> Result<(), Error> {
        let Some(keyed) = table.with_requested(&entry.schema) else { return Ok(()) };
        let (compared, mut with_null) = (other_columns(&keyed, &entry.schema), table.rows());
        with_null.retain(|(it, _)| it.version() == entry.version && it.may_have_null(&keyed));
        if with_null.is_empty() || compared.fields.is_empty() {
            return Ok(());
        }
        let has_columns = |own: &Schema| other_columns(&keyed, own) == compared;
        let mut later = table.rows();
        later.retain(|(it, own)| entry.version <= it.version() && has_columns(own));
        let side = |sources| Side { table, sources, upto: LogIndex::MAX, compared: &compared };
        let (with_null, later, mut is_filled) = (side(with_null), side(later), false);
        let erased = self.erased_rows(&later, request).await?;
        let mut find = |row: Row| is_filled |= row.key.is_none() && erased.contains(&row.rest);
        self.read_side(&with_null, request, &mut find).await?;
        match is_filled {
            true => Err(table.ambiguity(&format!(
                "before it had a primary key, an erased row had NULL in {}",
                listed(&keyed)
            ))),
            false => Ok(()),
        }
    }

    /// Returns the [`Row::rest`] of the erased rows.
    async fn erased_rows(
        &self,
        side: &Side<'_>,
        request: &Request,
    ) -> Result<BTreeSet<u128>, Error> {
        let mut found = BTreeSet::new();
        let mut add = |row: Row| found.extend(row.is_erased.then_some(row.rest));
        self.read_side(side, request, &mut add).await?;
        Ok(found)
    }

    async fn read_side(
        &self,
        side: &Side<'_>,
        request: &Request,
        visit: &mut (dyn FnMut(Row) + Send),
    ) -> Result<(), Error> {
        for &(source, schema) in &side.sources {
            let keyed = side.table.with_requested(schema);
            let mut each = |batch: &RecordBatch| {
                let mut keys = vec![None; batch.num_rows()];
                if let Some(keyed) = &keyed {
                    request.encode(keyed, batch, &mut |row, key| keys[row] = Some(key.to_vec()))?;
                }
                let rows = hashes(batch, schema, side.compared)?.into_iter().zip(keys);
                for ((rest, key), index) in rows.zip(row_indexes(batch)?) {
                    let is_erased = key.as_ref().is_some_and(|key| request.keys.contains(key));
                    if *index <= side.upto.0 {
                        visit(Row { rest, key, is_erased });
                    }
                }
                Ok(())
            };
            let columns = Vec::from_iter(schema.fields.iter().map(|it| it.name.clone()));
            self.read(side.table, (source, schema), &columns, &mut each).await?;
        }
        Ok(())
    }
}

/// Returns the columns outside the key of `keyed` that another version has in the same type.
fn other_columns(keyed: &Schema, other: &Schema) -> Schema {
    let is_common = |own: &&Field| {
        !keyed.key_columns.contains(&own.name)
            && other.fields.iter().any(|it| it.id == own.id && it.data_type == own.data_type)
    };
    let common = keyed.fields.iter().filter(is_common);
    let fields = common.map(|it| Field { nullable: true, ..it.clone() }).collect();
    Schema { fields, key_columns: Vec::new() }
}

fn hashes(batch: &RecordBatch, own: &Schema, compared: &Schema) -> Result<Vec<u128>, RowsError> {
    if compared.fields.is_empty() {
        return Ok(vec![0; batch.num_rows()]);
    }
    // Without the index column.
    let rows = adapt(batch, own, compared)?.project(&Vec::from_iter(0..compared.fields.len()))?;
    Ok(row_hashes(&rows).expect("a table has only types that can be hashed"))
}
