//! The keys of any number of rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{Hashes, Part, Spool};
use alluvium_rows::KeyEncoder;
use alluvium_types::Schema;
use alluvium_types::limits::{KEY_BYTES_MAX, UNCHANGED_KEYS_MAX};
use arrow::array::{ArrayRef, AsArray, BinaryArray, BinaryBuilder};
use arrow::record_batch::RecordBatch;
use futures::TryStreamExt;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::write::spilling::{read_batches, size_of_spool, sized};

/// What a key takes in a set beside its bytes.
pub(crate) const ENTRY_BYTES: usize = 64;

/// Encoded keys and their hashes, in the order of their rows.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeyList {
    encoded: Spool,
    pub(crate) hashes: Hashes,
    /// The memory that a set of them would take. It is `usize::MAX` if no tombstone can hold one of
    /// them, as earlier versions allowed, so that their rows are removed by a rewrite.
    pub(crate) set_bytes: usize,
}

fn keys_in(batch: &RecordBatch) -> impl Iterator<Item = Vec<u8>> {
    batch.column(0).as_binary::<i32>().iter().flatten().map(<[u8]>::to_vec)
}

/// Returns the hash of each row's key.
pub(crate) fn key_hashes(schema: &Schema, rows: &RecordBatch) -> Result<Vec<u128>, Error> {
    let mut hashes = Vec::with_capacity(rows.num_rows());
    KeyEncoder::new(schema)?.encode_rows(rows, |_, key| {
        hashes.push(xxh3_128(key));
        Ok(())
    })?;
    Ok(hashes)
}

impl KeyList {
    pub(crate) fn of<'a>(keys: impl IntoIterator<Item = &'a Vec<u8>>) -> Self {
        let mut list = Self::default();
        list.extend(BinaryArray::from_iter_values(keys));
        list
    }

    /// Adds the keys of rows.
    fn push(&mut self, schema: &Schema, rows: &RecordBatch) -> Result<(), Error> {
        let mut keys = BinaryBuilder::with_capacity(rows.num_rows(), 0);
        KeyEncoder::new(schema)?.encode_rows(rows, |_, key| {
            keys.append_value(key);
            Ok(())
        })?;
        self.extend(keys.finish());
        Ok(())
    }

    fn extend(&mut self, keys: BinaryArray) {
        self.hashes.extend(keys.iter().flatten().map(xxh3_128));
        let bytes = match keys.offsets().lengths().any(|length| KEY_BYTES_MAX < length) {
            true => usize::MAX,
            false => keys.value_data().len() + keys.iter().len() * ENTRY_BYTES,
        };
        self.set_bytes = self.set_bytes.saturating_add(bytes);
        self.encoded.push(
            RecordBatch::try_from_iter([("key", Arc::new(keys) as ArrayRef)])
                .expect("one column has one length"),
        );
    }

    pub(crate) fn len(&self) -> usize {
        self.hashes.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.hashes.is_empty()
    }

    /// Returns the distinct keys in order, if an entry can name them all.
    pub(crate) fn few(&self) -> Option<Vec<Vec<u8>>> {
        let batches = self.encoded.in_memory().filter(|_| self.len() <= UNCHANGED_KEYS_MAX)?;
        Some(Vec::from_iter(BTreeSet::from_iter(batches.iter().flat_map(keys_in))))
    }

    /// Returns the part of a table that has their rows.
    pub(crate) fn part(&self) -> Part {
        self.few().map_or(Part::Keys(None), |keys| Part::keys(&keys))
    }

    pub(crate) async fn to_set(&self) -> Result<BTreeSet<Vec<u8>>, Error> {
        let encoded = self.encoded.clone();
        sized(size_of_spool(&encoded), move || {
            let mut all = Vec::new();
            for group in encoded.groups() {
                all.extend(group?.iter().flat_map(keys_in));
            }
            Ok(BTreeSet::from_iter(all))
        })
        .await
    }

    pub(crate) async fn get(&self, mut position: usize) -> Result<Vec<u8>, Error> {
        let mut batches = read_batches(self.encoded.clone());
        loop {
            let batch = batches.try_next().await?.expect("the position is that of a key");
            match position.checked_sub(batch.num_rows()) {
                Some(rest) => position = rest,
                None => return Ok(batch.column(0).as_binary::<i32>().value(position).to_vec()),
            }
        }
    }

    /// Refuses a key that occurs twice in an upsert.
    pub(crate) async fn check_upsert(&self) -> Result<(), Error> {
        let Some((second, first)) = self.distinct().await?.1 else { return Ok(()) };
        let (first, second) = (first as u64, second as u64);
        Err(Error::Invalid(alluvium_types::Error::DuplicateKey { first, second }))
    }

    /// See [`Hashes::distinct`].
    pub(crate) async fn distinct(
        &self,
    ) -> Result<(arrow::buffer::BooleanBuffer, Option<(usize, usize)>), Error> {
        let hashes = self.hashes.clone();
        sized(hashes.len(), move || hashes.distinct()).await
    }
}

impl Tables {
    /// Adds the keys of rows to a list.
    pub(crate) async fn add_keys(
        &self,
        keys: &mut KeyList,
        schema: &Schema,
        rows: &RecordBatch,
    ) -> Result<(), Error> {
        keys.push(schema, rows)?;
        self.spill(&mut keys.encoded).await?;
        self.spill(&mut keys.hashes).await
    }

    /// Adds encoded keys to a list.
    pub(crate) async fn extend_keys(
        &self,
        list: &mut KeyList,
        keys: &[Vec<u8>],
    ) -> Result<(), Error> {
        list.extend(BinaryArray::from_iter_values(keys));
        self.spill(&mut list.encoded).await?;
        self.spill(&mut list.hashes).await
    }

    pub(crate) async fn key_list(&self, schema: &Schema, rows: &Spool) -> Result<KeyList, Error> {
        let (mut keys, mut batches) = (KeyList::default(), read_batches(rows.clone()));
        while let Some(batch) = batches.try_next().await? {
            self.add_keys(&mut keys, schema, &batch).await?;
        }
        Ok(keys)
    }
}
