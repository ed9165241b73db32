//! Refuses an erasure from rows on both sides of a recorded `USING` that computed a key. The same
//! value may be another row's on each side (ADR 0086).

use alluvium_state_machine::catalog::ComputedColumn;
use alluvium_types::Schema;

use super::Eraser;
use super::obstacles::Search;
use super::restores::KeyChanges;
use super::scope::{Covered, UsedKey, listed};
use crate::error::Error;

impl Eraser {
    /// Checks the recorded conversions of a family. Returns what they leave unreached.
    pub(super) async fn check_computed(
        &self,
        search: &Search<'_>,
    ) -> Result<Option<String>, Error> {
        let mut changes = KeyChanges::default();
        for &used in search.keys {
            for table in search.family {
                for conversion in &table.computed {
                    let key =
                        table.history.get(conversion.version).and_then(|it| used.keyed(table, it));
                    if let Some(key) = key.filter(|it| it.key_ids().contains(&conversion.column)) {
                        check_sides(search, used, (table, &key), conversion)?;
                        changes.add_conversion(self.cx.view(), search, (table, conversion.at))?;
                    }
                }
            }
        }
        let obstacles = Box::pin(self.with_restores(search, changes, Vec::new())).await?;
        self.decide(search, obstacles).await
    }
}

fn check_sides(
    search: &Search<'_>,
    used: UsedKey<'_>,
    (table, key): (&Covered, &Schema),
    conversion: &ComputedColumn,
) -> Result<(), Error> {
    let has_new_keys = table.record.dataset == search.named
        || table.sources.iter().any(|it| conversion.version <= it.version());
    let has_old_keys = |other: &&Covered| {
        other.rows().into_iter().any(|(source, schema)| {
            (!other.computed.contains(conversion) || source.version() < conversion.version)
                && used.selects(other, schema)
        })
    };
    let holder = search.family.iter().find(has_old_keys).filter(|_| has_new_keys);
    // Its clones have the same record.
    let converted = search.family.iter().filter(|it| it.computed.contains(conversion));
    let table = converted.min_by_key(|it| it.record.dataset.incarnation).unwrap_or(table);
    holder.map_or(Ok(()), |it| Err(refusal(it, (table, key), conversion)))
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
