//! The epoch of a node in a shared bucket: an object that tells its data directory from a copy.
//!
//! It is the only object that a node both replaces and reads (ADR 0106).

use std::sync::Arc;

use object_store::ObjectStoreExt as _;

use super::Bucket;
use crate::error::{Error, Operation, Result};
use crate::guarded::{Guard, GuardedStore};
use crate::layout::epoch_key;

/// How far one data directory has come.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Epoch {
    /// It only rises.
    pub number: u64,
    /// Random, so that two directories which reach the same number differ.
    pub token: u64,
}

impl Epoch {
    fn encode(self) -> String {
        let text = format!("1 {} {:016x}", self.number, self.token);
        format!("{text} {:016x}\n", xxhash_rust::xxh3::xxh3_64(text.as_bytes()))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut words = str::from_utf8(bytes).ok()?.split(' ').skip(1);
        let number = words.next()?.parse().ok()?;
        let epoch = Self { number, token: u64::from_str_radix(words.next()?, 16).ok()? };
        (epoch.encode().as_bytes() == bytes).then_some(epoch)
    }
}

impl Bucket {
    /// Makes every put and delete, also through [`Bucket::store`], pass a check first.
    #[must_use]
    pub fn guarded_by(self, guard: Guard) -> Self {
        Self { store: Arc::new(GuardedStore { inner: self.store, guard }), ..self }
    }

    /// Returns the epoch of a node. A torn or corrupt object proves nothing, and counts as none.
    ///
    /// # Errors
    /// As [`Bucket::get`].
    pub async fn epoch(&self, node: u64) -> Result<Option<Epoch>> {
        Ok(self.get(&epoch_key(node)).await?.and_then(|bytes| Epoch::decode(&bytes)))
    }

    /// Replaces the epoch of a node.
    ///
    /// # Errors
    /// `Store` when the store failed; the same call again is safe.
    pub async fn put_epoch(&self, node: u64, epoch: Epoch) -> Result<()> {
        let key = epoch_key(node);
        let put = self.in_time(&key, 0, self.store.put(&key, epoch.encode().into())).await?;
        put.map(drop).map_err(|source| self.failed(Operation::Put, &key, source))
    }

    /// Returns the error for a data directory that is behind its node's epoch.
    #[must_use]
    pub fn superseded(&self, node: u64) -> Error {
        Error::Superseded { bucket: self.name.to_string(), key: epoch_key(node).to_string() }
    }
}

#[cfg(test)]
mod tests {
    use super::Epoch;

    #[test]
    fn an_epoch_reads_back_and_any_flipped_bit_or_cut_is_noticed() {
        let epoch = Epoch { number: 17, token: 0xfeed };
        let bytes = epoch.encode().into_bytes();
        assert_eq!(Epoch::decode(&bytes), Some(epoch));
        for bit in 0..bytes.len() * 8 {
            let mut corrupt = bytes.clone();
            corrupt[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Epoch::decode(&corrupt), None, "bit {bit}");
            assert_eq!(Epoch::decode(&bytes[..bit / 8]), None, "cut at {}", bit / 8);
        }
    }
}
