//! INV-R36, no lost update: a keyed write is accepted only if no entry has changed the keys that it
//! depends on. Also the part of INV-R7 that covers combined appends.

use alluvium_types::{Command, Envelope};

use super::model::Taken;
use super::{Violation, hold};

/// Returns the sessions and sequence numbers that an entry stands for.
pub(super) fn sequences_of(envelope: &Envelope) -> impl Iterator<Item = (u64, u64)> {
    let shares =
        if let Command::Keyed(keyed) = &envelope.command { &keyed.shares[..] } else { &[] };
    shares.iter().map(|it| it.session).chain(envelope.session).map(|it| (it.id.0, it.sequence.0))
}

/// Checks a command that was accepted.
pub(super) fn check(taken: &Taken<'_>) -> Result<(), Violation> {
    let twice = sequences_of(taken.envelope).find(|it| taken.model.sequences.contains(it));
    hold("INV-R7", twice.is_none(), || format!("the sequence number {twice:?} took effect twice"))?;
    let Command::Keyed(keyed) = &taken.envelope.command else { return Ok(()) };
    for (keys, since) in &keyed.unchanged {
        let changed = taken.model.last_change_of(keys);
        hold("INV-R36", changed <= since.0, || {
            format!("a write that read its keys at index {since} missed their change at {changed}")
        })?;
    }
    Ok(())
}
