//! The keys of a request, and their comparison with the rows of any schema version.

use alluvium_rows::cast::cast;
use alluvium_rows::{Error as RowsError, KeyEncoder, to_arrow};
use alluvium_state_machine::catalog::encode_alike;
use alluvium_types::limits::TARGETED_ERASURE_KEYS_MAX;
use alluvium_types::{KeyBlock, Rejection, Schema};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;

use super::scope::refusal;
use crate::error::Error;
use crate::tables::keys;
use crate::tables::types::TombstoneKeys;

/// The keys to erase.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) keys: KeyBlock,
    pub(super) encoder: KeyEncoder,
    /// The key columns, all nullable.
    arrow: SchemaRef,
}

/// What a row has in the columns of the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RowKey {
    /// A requested key, with its position among those.
    Erased(usize),
    Other,
    /// It lacks the columns, or has a NULL or no value of their present types there.
    Unknown,
}

impl Request {
    pub(super) fn new(schema: &Schema, keys: &TombstoneKeys) -> Result<Self, Error> {
        if schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let encoder = KeyEncoder::new(schema)?;
        let blocks = keys::blocks_of(match keys {
            TombstoneKeys::Batches(batches) => keys::of_batches(&encoder, batches)?,
            TombstoneKeys::Texts(texts) => keys::of_texts(&encoder, texts)?,
            TombstoneKeys::Predicate(_) => {
                return Err(refusal("an erasure takes keys, not a predicate"));
            }
        })?;
        let keys = match blocks.as_slice() {
            [] => return Err(refusal("it names no key")),
            [block] if block.len() <= TARGETED_ERASURE_KEYS_MAX => block.clone(),
            _ => return Err(too_many_keys()),
        };
        let mut fields = encoder.columns().to_vec();
        fields.iter_mut().for_each(|field| field.nullable = true);
        Ok(Self { keys, encoder, arrow: to_arrow(&Schema { fields, key_columns: Vec::new() }) })
    }

    /// Returns whether the key of `keyed` has the encoding of the requested keys.
    pub(super) fn fits(&self, keyed: &Schema) -> bool {
        encode_alike(keyed.key_fields(), self.encoder.columns())
    }

    /// Passes each row's number and key to `visit`, cast from the key columns of `keyed` to the
    /// requested types. It skips the rows that are [`RowKey::Unknown`].
    pub(super) fn encode(
        &self,
        keyed: &Schema,
        batch: &RecordBatch,
        visit: &mut dyn FnMut(usize, &[u8]),
    ) -> Result<(), RowsError> {
        if self.fits(keyed) {
            return KeyEncoder::new(keyed)?.encode_present_rows(batch, visit);
        }
        let keys = key_columns(keyed, batch)?;
        // A cast fails as a whole, so a range with a bad value is halved.
        let mut ranges = vec![(0, keys.num_rows())];
        while let Some((first, rows)) = ranges.pop() {
            let visit = &mut |row: usize, key: &[u8]| visit(first + row, key);
            if self.encode_cast(&keys.slice(first, rows), visit).is_err() && 1 < rows {
                ranges.extend([(first, rows / 2), (first + rows / 2, rows - rows / 2)]);
            }
        }
        Ok(())
    }

    fn encode_cast(
        &self,
        keys: &RecordBatch,
        visit: &mut dyn FnMut(usize, &[u8]),
    ) -> Result<(), RowsError> {
        let pairs = keys.columns().iter().zip(self.arrow.fields());
        let columns = pairs.map(|(values, field)| cast(values.as_ref(), field.data_type()));
        let columns = columns.collect::<Result<_, _>>()?;
        let keys = RecordBatch::try_new(SchemaRef::clone(&self.arrow), columns)?;
        self.encoder.encode_present_rows(&keys, visit)
    }

    /// Returns whether key columns keep their values when cast to the requested types and back.
    pub(super) fn casts_back(&self, keys: &RecordBatch) -> bool {
        keys.columns().iter().zip(self.arrow.fields()).all(|(values, field)| {
            let there = cast(values.as_ref(), field.data_type());
            let back = there.and_then(|it| cast(it.as_ref(), values.data_type()));
            back.is_ok_and(|it| it.to_data() == values.to_data())
        })
    }

    /// Classifies each row. `keyed` is their version with the request's columns as its key, if it
    /// has them.
    pub(super) fn classify(
        &self,
        keyed: Option<&Schema>,
        batch: &RecordBatch,
    ) -> Result<Vec<RowKey>, RowsError> {
        let mut rows = vec![RowKey::Unknown; batch.num_rows()];
        if let Some(keyed) = keyed {
            self.encode(keyed, batch, &mut |row, key| {
                rows[row] = self.keys.position(key).map_or(RowKey::Other, RowKey::Erased);
            })?;
        }
        Ok(rows)
    }
}

pub(super) fn too_many_keys() -> Error {
    refusal(
        "an erasure can have at most 131,072 keys or events, and at most 3.8 MiB of keys (about \
         75,000 with a UUID); erase them in parts, by their full keys",
    )
}

/// Returns the key columns of `keyed`, in key order.
pub(super) fn key_columns(keyed: &Schema, batch: &RecordBatch) -> Result<RecordBatch, RowsError> {
    let schema = batch.schema();
    let places = keyed.key_columns.iter().map(|name| schema.index_of(name));
    Ok(batch.project(&places.collect::<Result<Vec<_>, _>>()?)?)
}
