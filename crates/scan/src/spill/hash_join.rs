//! Finds the hashes of one sequence in another, by a sort-merge join. Its result takes one bit of
//! memory for each position.

use std::sync::Arc;

use arrow::buffer::BooleanBuffer;

use alluvium_semantics::error::Error;

use super::hashes::{Hashes, unset};
use super::{Spill, SpillDirectory};

/// Bits of the filter for each wanted hash.
const FILTER_BITS: usize = 32;

/// How equal hashes are paired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pairing {
    /// In order, each with at most one of the other side: the intersection of multisets.
    OneToOne,
    /// The first wanted one with all that were probed.
    OneToAll,
}

/// A join in progress.
#[derive(Debug, Clone)]
pub struct HashJoin {
    wanted: Arc<Hashes>,
    /// Rules out most other hashes, if the wanted ones are in memory.
    filter: Option<BooleanBuffer>,
    probed: Hashes,
}

fn slot(hash: u128, slots: usize) -> usize {
    hash as usize & (slots - 1)
}

impl HashJoin {
    /// Begins a search for some hashes.
    #[must_use]
    pub fn new(wanted: Hashes) -> Self {
        let filter = (wanted.unsorted.len() == wanted.len).then(|| {
            let slots = (wanted.len * FILTER_BITS).next_power_of_two();
            let mut bits = unset(slots);
            wanted.unsorted.iter().for_each(|(hash, _)| bits.set_bit(slot(*hash, slots), true));
            bits.finish()
        });
        Self { wanted: Arc::new(wanted), filter, probed: Hashes::default() }
    }

    /// Returns `false` only for a hash that is not wanted.
    #[must_use]
    pub fn may_want(&self, hash: u128) -> bool {
        self.filter.as_ref().is_none_or(|bits| bits.value(slot(hash, bits.len())))
    }

    /// Adds the next hashes of the other side.
    pub fn probe(&mut self, hashes: impl IntoIterator<Item = u128>) {
        for hash in hashes {
            match self.may_want(hash) {
                true => self.probed.push(hash),
                false => self.probed.len += 1,
            }
        }
    }

    /// Returns the number of hashes on both sides.
    #[must_use]
    pub fn size(&self) -> usize {
        self.wanted.len + self.probed.len
    }

    /// Returns which of the wanted hashes have a partner, and which of the probed ones.
    ///
    /// # Errors
    /// [`Error::Spill`].
    pub fn finish(self, pairing: Pairing) -> Result<(BooleanBuffer, BooleanBuffer), Error> {
        let (mut found, mut hit) = (unset(self.wanted.len), unset(self.probed.len));
        let (mut wanted, mut probed) =
            (Arc::unwrap_or_clone(self.wanted).sorted()?, self.probed.sorted()?);
        while let (Some(left), Some(right)) = (wanted.peek(), probed.peek()) {
            if left.0 == right.0 {
                found.set_bit(left.1, true);
                hit.set_bit(right.1, true);
            }
            if left.0 < right.0 || (left.0 == right.0 && pairing == Pairing::OneToOne) {
                wanted.pop()?;
            }
            if right.0 <= left.0 {
                probed.pop()?;
            }
        }
        Ok((found.finish(), hit.finish()))
    }
}

impl Spill for HashJoin {
    fn is_full(&self) -> bool {
        self.probed.is_full()
    }

    fn spill(&mut self, directory: &SpillDirectory) -> Result<(), Error> {
        self.probed.spill(directory)
    }
}
