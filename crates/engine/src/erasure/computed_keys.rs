//! Refuses an erasure from rows on both sides of a recorded `USING` that computed a key. The same
//! value may be another row's on each side (ADR 0086).

use alluvium_state_machine::View;
use alluvium_state_machine::catalog::ComputedColumn;
use alluvium_types::Schema;

use super::Eraser;
use super::obstacles::{Obstacle, Search};
use super::restores::KeyChanges;
use super::scope::{Covered, UsedKey};
use crate::error::Error;

impl Eraser {
    /// Checks the recorded conversions of a family. Returns what they leave unreached.
    pub(super) async fn check_computed(
        &self,
        search: &Search<'_>,
    ) -> Result<Option<String>, Error> {
        let mut changes = KeyChanges::default();
        let certain = obstacles_of(self.cx.view(), search, true, &mut changes)?;
        if let Some(refusal) = certain.into_iter().find_map(|it| it.refusal) {
            return Err(refusal);
        }
        let obstacles = Box::pin(self.with_restores(search, changes, Vec::new())).await?;
        self.decide(search, obstacles).await
    }
}

/// Returns the obstacles of the merges that may have brought a `USING` from below format 15, and
/// adds those to `changes`.
pub(super) fn possible_conversions(
    view: &dyn View,
    search: &Search<'_>,
    changes: &mut KeyChanges,
) -> Result<Vec<Obstacle>, Error> {
    obstacles_of(view, search, false, changes)
}

fn obstacles_of(
    view: &dyn View,
    search: &Search<'_>,
    is_certain: bool,
    changes: &mut KeyChanges,
) -> Result<Vec<Obstacle>, Error> {
    let mut obstacles = Vec::new();
    for &used in search.keys {
        for table in search.family {
            for conversion in table.computed.iter().filter(|it| it.is_certain == is_certain) {
                let key =
                    table.history.get(conversion.version).and_then(|it| used.keyed(table, it));
                if let Some(key) = key.filter(|it| it.key_ids().contains(&conversion.column)) {
                    obstacles.extend(obstacle(search, used, table, &key, conversion));
                    changes.add_conversion(view, search, table, conversion.at)?;
                }
            }
        }
    }
    Ok(obstacles)
}

/// Returns an obstacle if a family has rows on both sides of a conversion.
fn obstacle(
    search: &Search<'_>,
    used: UsedKey<'_>,
    table: &Covered,
    key: &Schema,
    conversion: &ComputedColumn,
) -> Option<Obstacle> {
    let has_new_keys = table.record.dataset == search.named
        || table.sources.iter().any(|it| conversion.version <= it.version());
    let has_old_keys = |other: &&Covered| {
        other.rows().into_iter().any(|(source, schema)| {
            (!other.computed.contains(conversion) || source.version() < conversion.version)
                && used.selects(other, schema)
        })
    };
    let holder = search.family.iter().find(has_old_keys).filter(|_| has_new_keys)?;
    // Its clones have the same record.
    let converted = search.family.iter().filter(|it| it.computed.contains(conversion));
    let has_history = converted.clone().any(|it| has_old_keys(&it));
    let table = converted.min_by_key(|it| it.record.dataset.incarnation).unwrap_or(table);
    Some(Obstacle {
        refusal: Some(refusal(holder, table, key, conversion)),
        history_before: has_history.then_some(conversion.at),
    })
}

fn refusal(holder: &Covered, table: &Covered, key: &Schema, conversion: &ComputedColumn) -> Error {
    let were = if conversion.is_certain { "were" } else { "may have been" };
    let change = format!("{were} changed together with their type, at index {}", conversion.at);
    let are_live = !holder.computed.contains(conversion);
    holder.predates(table, table.branch.as_ref(), key, &change, are_live)
}
