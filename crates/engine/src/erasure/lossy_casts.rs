//! Refuses an erasure that would take other rows, because the cast from a former type of the key
//! gives several values the same key (ADR 0086).

use std::collections::{BTreeMap, BTreeSet};

use alluvium_materialize::row_indexes;
use alluvium_parquet::row_hashes;
use alluvium_rows::Error as RowsError;
use alluvium_types::Schema;
use arrow::array::RecordBatch;

use super::Eraser;
use super::changed_values::Conversion;
use super::request::{Request, key_columns};
use super::scope::{Covered, listed};
use crate::error::Error;

/// The stored values of other types that are cast to one erased key.
#[derive(Default)]
struct Origins<'a> {
    /// Whether one of them is the key cast back, as `'7'` is for 7.
    has_exact: bool,
    /// The hashes of the others, such as `'07'`, each with a table that has it and its key.
    lossy: BTreeMap<u128, (&'a Covered, String)>,
}

impl Eraser {
    /// Accepts a lossy cast only for the one value that a conversion has turned into an erased key.
    pub(super) async fn check_casts(
        &self,
        family: &[Covered],
        request: &Request,
    ) -> Result<(), Error> {
        let has_other_type = |table: &Covered| {
            let mut keyed = table.rows().into_iter().filter_map(|(_, it)| table.with_requested(it));
            keyed.any(|it| !request.fits(&it))
        };
        if !family.iter().any(has_other_type) {
            return Ok(());
        }
        let (mut origins, mut converted) = (BTreeMap::<_, Origins<'_>>::new(), BTreeSet::new());
        for table in family {
            let conversions = Conversion::all(table);
            for (source, schema) in table.rows() {
                let Some(keyed) = table.with_requested(schema) else { continue };
                let converted_at = conversions.iter().filter_map(|it| it.cast_at(source)).max();
                let mut each = |batch: &RecordBatch| -> Result<(), RowsError> {
                    let (indexes, keys) = (row_indexes(batch)?, key_columns(&keyed, batch)?);
                    for (row, key) in erased_rows(request, &keyed, batch)? {
                        if converted_at.is_some_and(|at| indexes[row] <= at.0) {
                            converted.insert(key.clone());
                        }
                        if !request.fits(&keyed) {
                            let found = origins.entry(key).or_default();
                            found.add(request, table, &keyed, &keys.slice(row, 1));
                        }
                    }
                    Ok(())
                };
                self.read(table, source, schema, &keyed.key_columns, &mut each).await?;
            }
        }
        for (key, Origins { has_exact, lossy }) in &origins {
            if let Some((table, columns)) = lossy.values().next()
                && (*has_exact || 1 < lossy.len() || !converted.contains(key))
            {
                return Err(table.refusal(&format!(
                    "under another type of {columns}, it has other values that are cast to an \
                     erased key; delete those rows, compact the table and expire its history, or \
                     purge it"
                )));
            }
        }
        Ok(())
    }
}

impl<'a> Origins<'a> {
    /// Adds the key columns of one row.
    fn add(&mut self, request: &Request, table: &'a Covered, keyed: &Schema, row: &RecordBatch) {
        if request.casts_back(row) {
            self.has_exact = true;
        } else {
            let hashes = row_hashes(row).expect("a table has only types that can be hashed");
            self.lossy.insert(hashes[0], (table, listed(keyed)));
        }
    }
}

/// Returns the position and the key of each erased row.
fn erased_rows(
    request: &Request,
    keyed: &Schema,
    batch: &RecordBatch,
) -> Result<Vec<(usize, Vec<u8>)>, RowsError> {
    let mut rows = Vec::new();
    request.encode(keyed, batch, &mut |row, key| {
        if request.keys.contains(key) {
            rows.push((row, key.to_vec()));
        }
    })?;
    Ok(rows)
}
