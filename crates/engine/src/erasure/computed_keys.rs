//! Refuses an erasure from rows on both sides of a recorded `USING` that computed a key. The same
//! value may be another row's on each side (ADR 0086).

use alluvium_state_machine::catalog::{ComputedColumn, locate};
use alluvium_types::{DatasetKey, ErasureTarget, Schema};

use super::scope::{Covered, listed};
use crate::error::Error;

/// Checks the requested key, which is that of the table `named`, and the others that find rows.
pub(super) fn check_computed_keys(
    family: &[Covered],
    targets: &[ErasureTarget],
    named: DatasetKey,
) -> Result<(), Error> {
    check_key(family, named, (&Covered::with_requested, &|_, _| true))?;
    let has_values = |it: &&ErasureTarget| it.keys.as_ref().is_some_and(|keys| !keys.is_empty());
    for target in targets.iter().filter(|it| !it.has_requested_columns).filter(has_values) {
        let keyed =
            |table: &Covered, schema: &Schema| table.history.keyed_by(schema, &target.columns);
        let selects =
            |table: &Covered, schema: &Schema| locate(target, &table.history, schema).is_some();
        check_key(family, named, (&keyed, &selects))?;
    }
    Ok(())
}

/// A function of a table and one of its versions.
type OfVersion<'a, T> = &'a dyn Fn(&Covered, &Schema) -> T;

/// `keyed` gives a version some columns as its key, and `selects` is whether they find its rows.
fn check_key(
    family: &[Covered],
    named: DatasetKey,
    (keyed, selects): (OfVersion<'_, Option<Schema>>, OfVersion<'_, bool>),
) -> Result<(), Error> {
    for table in family {
        for conversion in &table.computed {
            let key = table.history.get(conversion.version).and_then(|it| keyed(table, it));
            let Some(key) = key.filter(|it| it.key_ids().contains(&conversion.column)) else {
                continue;
            };
            let has_new_keys = table.record.dataset == named
                || table.sources.iter().any(|it| conversion.version <= it.version());
            let has_old_keys = |other: &&Covered| {
                other.rows().into_iter().any(|(source, schema)| {
                    (!other.computed.contains(conversion) || source.version() < conversion.version)
                        && keyed(other, schema).is_some()
                        && selects(other, schema)
                })
            };
            if let Some(other) = family.iter().find(has_old_keys).filter(|_| has_new_keys) {
                return Err(refusal(other, (table, &key), conversion));
            }
        }
    }
    Ok(())
}

fn refusal(
    holder: &Covered,
    (table, key): (&Covered, &Schema),
    conversion: &ComputedColumn,
) -> Error {
    let remedy = match holder.computed.contains(conversion) {
        true => "compact the table and expire its history",
        false => "delete those rows, compact the table and expire its history",
    };
    holder.refusal(&format!(
        "it has rows from before the values of {} in table \"{}\" were changed together with their \
         type, at index {}; {remedy}, or purge it",
        listed(key),
        table.record.name,
        conversion.at
    ))
}
