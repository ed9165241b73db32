//! INV-R36, no lost update: a keyed write is accepted only if no entry has changed the keys that it
//! depends on.

use alluvium_types::Command;

use super::model::Taken;
use super::{Violation, hold};

/// Checks a keyed write that was accepted.
pub(super) fn check(taken: &Taken<'_>) -> Result<(), Violation> {
    let Command::Keyed(keyed) = &taken.envelope.command else { return Ok(()) };
    for (keys, since) in &keyed.unchanged {
        let changed = taken.model.last_change_of(keys);
        hold("INV-R36", changed <= since.0, || {
            format!("a write that read its keys at index {since} missed their change at {changed}")
        })?;
    }
    Ok(())
}
