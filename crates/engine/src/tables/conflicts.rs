//! The keys that a write depends on and those that it changes, by which the log detects conflicts.

use alluvium_rows::KeyEncoder;
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{Command, DatasetKey, KeySet, KeyedWrite, LogIndex, Schema};
use arrow::record_batch::RecordBatch;

use crate::error::Error;
use crate::tables::ddl::Tables;

/// Keys that must not have changed after an index.
pub(crate) type Unchanged = Vec<(KeySet, LogIndex)>;

impl Tables {
    /// Returns a keyed write, or only the write in it if the rest says nothing that is needed.
    pub(crate) fn command_or_plain(&self, mut keyed: KeyedWrite) -> Result<Command, Error> {
        let mut keys = 0;
        keyed.written.retain(|set| {
            keys += set.hashes.len().max(1);
            keys <= WRITTEN_KEYS_MAX
        });
        let is_needed = !keyed.unchanged.is_empty()
            || !keyed.shares.is_empty()
            || keyed.write.needs_dependency_format();
        match is_needed || (!keyed.written.is_empty() && self.proposer.can_write_by_key()?) {
            true => Ok(Command::Keyed(keyed)),
            false => Ok(keyed.write.command()),
        }
    }
}

/// Returns the keys of rows, unless there are too many to declare or the table has no key.
pub(crate) fn written_keys(
    dataset: DatasetKey,
    schema: &Schema,
    batches: &[RecordBatch],
) -> Option<KeySet> {
    let rows: usize = batches.iter().map(RecordBatch::num_rows).sum();
    if WRITTEN_KEYS_MAX < rows || schema.key_columns.is_empty() {
        return None;
    }
    Some(KeySet::of(dataset, keys_of(schema, batches).ok()?))
}

/// Returns the encoded key of each row.
pub(crate) fn keys_of(schema: &Schema, batches: &[RecordBatch]) -> Result<Vec<Vec<u8>>, Error> {
    let (encoder, mut keys) = (KeyEncoder::new(schema)?, Vec::new());
    for batch in batches {
        encoder.encode_rows(batch, |_, key| {
            keys.push(key.to_vec());
            Ok(())
        })?;
    }
    Ok(keys)
}
