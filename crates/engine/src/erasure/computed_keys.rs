//! Refuses an erasure from tables on both sides of a `USING` that computed the key, once no table
//! has the rows that could relate the old keys to the new ones (ADR 0086).

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::{self, ComputedColumn};
use alluvium_types::{DatasetKey, Schema};

use super::changed_values::Conversion;
use super::scope::{Covered, listed};
use crate::error::Error;

/// Checks one family. The requested keys are those of the table `named`.
pub(super) fn check_computed_keys(
    view: &dyn View,
    family: &[Covered],
    named: DatasetKey,
) -> Result<(), Error> {
    let computed = family.iter().map(|it| catalog::computed_columns(view, it.record.dataset));
    let computed = computed.collect::<Result<Vec<_>, _>>()?;
    let tables = || family.iter().zip(&computed);
    for (table, own) in tables() {
        for conversion in own {
            let Some(keyed) = key_with(table, conversion) else { continue };
            let has_new_keys = table.record.dataset == named
                || table.sources.iter().any(|it| conversion.version <= it.version());
            let can_be_checked = tables().filter(|it| it.1.contains(conversion)).any(|(it, _)| {
                Conversion::all(it).iter().any(|it| it.can_be_checked_at(conversion.at))
            });
            let has_old_keys = |(other, theirs): &(&Covered, &Vec<ComputedColumn>)| {
                other.rows().into_iter().any(|(source, schema)| {
                    other.with_requested(schema).is_some()
                        && (!theirs.contains(conversion) || source.version() < conversion.version)
                })
            };
            if has_new_keys
                && !can_be_checked
                && let Some((other, _)) = tables().find(has_old_keys)
            {
                return Err(other.refusal(&format!(
                    "it has rows from before the values of {} in table \"{}\" were computed, at index \
                     {}; delete those rows, compact the table and expire its history, or purge it",
                    listed(&keyed),
                    table.record.name,
                    conversion.at
                )));
            }
        }
    }
    Ok(())
}

/// Returns the version after a conversion with the requested key, if the column is a part of that.
fn key_with(table: &Covered, conversion: &ComputedColumn) -> Option<Schema> {
    let keyed = table.with_requested(table.history.get(conversion.version)?)?;
    keyed.key_fields().iter().any(|it| it.id == conversion.column).then_some(keyed)
}
