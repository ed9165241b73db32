//! Refuses an erasure from rows on both sides of a recorded `USING` that computed a key. The same
//! value may be another row's on each side (ADR 0086).

use alluvium_state_machine::catalog::ComputedColumn;
use alluvium_types::{DatasetKey, Schema};

use super::scope::{Covered, UsedKey, listed};
use crate::error::Error;

/// Checks one key of a family. The request has keys of the table `named`.
pub(super) fn check_computed_key(
    family: &[Covered],
    used: UsedKey<'_>,
    named: DatasetKey,
) -> Result<(), Error> {
    for table in family {
        for conversion in &table.computed {
            let key = table.history.get(conversion.version).and_then(|it| used.keyed(table, it));
            let Some(key) = key.filter(|it| it.key_ids().contains(&conversion.column)) else {
                continue;
            };
            let has_new_keys = table.record.dataset == named
                || table.sources.iter().any(|it| conversion.version <= it.version());
            let has_old_keys = |other: &&Covered| {
                other.rows().into_iter().any(|(source, schema)| {
                    (!other.computed.contains(conversion) || source.version() < conversion.version)
                        && used.selects(other, schema)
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
    let remedy = holder.remedy(!holder.computed.contains(conversion));
    holder.refusal(&format!(
        "it has rows from before the values of {} in table \"{}\" were changed together with their \
         type, at index {}; {remedy}",
        listed(key),
        table.record.name,
        conversion.at
    ))
}
