//! The hash of an append's rows as the client sent them.

use std::sync::Arc;

use alluvium_types::DatasetKey;
use arrow::array::RecordBatch;
use arrow::row::{RowConverter, SortField};
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

use crate::log::replay::RequestHash;

/// It does not depend on how the rows are divided into batches. NULL is like an omitted value.
#[derive(Debug, Clone, Copy)]
pub(super) struct RequestHasher {
    sum: u128,
    rows: u64,
}

impl RequestHasher {
    pub(super) fn new(table: DatasetKey, is_upsert: bool) -> Self {
        let table = alluvium_types::codec::encode(&table).expect("it is small");
        Self { sum: xxh3_128_with_seed(&table, is_upsert.into()), rows: 0 }
    }

    /// Adds rows, of which the client has sent the columns that `is_given` selects.
    pub(super) fn add(&mut self, rows: &RecordBatch, is_given: impl Fn(&str) -> bool) {
        let columns = rows.schema_ref().fields().iter().zip(rows.columns());
        for (field, values) in columns.filter(|(field, _)| is_given(field.name())) {
            // A mask is present only in the batches that need it, and the values it omits are NULL.
            if alluvium_rows::omitted::is_mask(field.name()) {
                continue;
            }
            let converter = RowConverter::new(vec![SortField::new(field.data_type().clone())]);
            // A type without a row encoding is not compared.
            let Ok(encoded) = converter.and_then(|it| it.convert_columns(&[Arc::clone(values)]))
            else {
                continue;
            };
            let nulls = values.logical_nulls();
            for (nth, value) in encoded.iter().enumerate() {
                if nulls.as_ref().is_none_or(|it| it.is_valid(nth)) {
                    let place = xxh3_64_with_seed(field.name().as_bytes(), self.rows + nth as u64);
                    self.sum = self.sum.wrapping_add(xxh3_128_with_seed(value.data(), place));
                }
            }
        }
        self.rows += rows.num_rows() as u64;
    }

    pub(super) fn finish(self) -> RequestHash {
        RequestHash::new(xxh3_128_with_seed(&self.sum.to_le_bytes(), self.rows))
    }
}
