//! Checksums of key ranges, by which a table is compared with its source.
//!
//! Both sides are hashed here, as rows of the table. The result therefore depends neither on the
//! source's collations and text formats, nor on the order of the rows.

use std::collections::BTreeSet;

use arrow::array::RecordBatch;
use arrow::row::{RowConverter, SortField};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::changes::keys_of;
use crate::{Error, Layout};

/// The most keys that divide a table. A smaller table has a range for each row.
const BOUNDS_MAX: usize = 16_384;

/// A uniform sample of a table's keys.
#[derive(Debug, Default)]
pub struct KeySample {
    keys: BTreeSet<Vec<u8>>,
    /// The low bits of its hash that are zero in each sampled key.
    zeros: u32,
}

impl KeySample {
    /// Adds encoded keys.
    pub fn add(&mut self, keys: Vec<Vec<u8>>) {
        let is_sampled = |key: &[u8], zeros| zeros <= xxh3_64(key).trailing_zeros();
        self.keys.extend(keys.into_iter().filter(|key| is_sampled(key, self.zeros)));
        while BOUNDS_MAX < self.keys.len() {
            self.zeros += 1;
            self.keys.retain(|key| is_sampled(key, self.zeros));
        }
    }

    /// Returns the ranges between the sampled keys.
    #[must_use]
    pub fn into_ranges(self, layout: Layout) -> KeyRanges {
        KeyRanges { layout, bounds: self.keys.into_iter().collect() }
    }
}

/// A division of all possible keys of a table.
#[derive(Debug)]
pub struct KeyRanges {
    /// The columns that are compared.
    pub layout: Layout,
    bounds: Vec<Vec<u8>>,
}

impl KeyRanges {
    /// Returns the encoded key of each row, with the number of its range.
    ///
    /// # Errors
    /// If the rows lack the key.
    pub fn locate(&self, rows: &RecordBatch) -> Result<Vec<(usize, Vec<u8>)>, Error> {
        // A bound is a range of its own, so that a missing row does not involve its neighbor.
        let range = |key: &Vec<u8>| {
            self.bounds.binary_search(key).map_or_else(|at| 2 * at, |at| 2 * at + 1)
        };
        Ok(keys_of(&self.layout, rows)?.into_iter().map(|key| (range(&key), key)).collect())
    }
}

/// The number of rows in each range, and the sum of their hashes.
#[derive(Debug)]
pub struct Checksums(Vec<(u64, u128)>);

impl Checksums {
    /// Returns those of an empty table.
    #[must_use]
    pub fn new(ranges: &KeyRanges) -> Self {
        Self(vec![(0, 0); 2 * ranges.bounds.len() + 1])
    }

    /// Adds rows with the schema of the table. Only the columns of the source count.
    ///
    /// # Errors
    /// If the rows have another schema.
    pub fn add(&mut self, ranges: &KeyRanges, rows: &RecordBatch) -> Result<(), Error> {
        let encode = || {
            let own = rows.project(&ranges.layout.targets)?;
            let fields = own.columns().iter().map(|it| SortField::new(it.data_type().clone()));
            RowConverter::new(fields.collect())?.convert_columns(own.columns())
        };
        let encoded = encode().map_err(alluvium_rows::Error::from)?;
        for ((range, _), row) in ranges.locate(rows)?.into_iter().zip(&encoded) {
            let (count, sum) = &mut self.0[range];
            (*count, *sum) = (*count + 1, sum.wrapping_add(xxh3_128(row.as_ref())));
        }
        Ok(())
    }

    /// Returns the number of rows.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.0.iter().map(|(count, _)| count).sum()
    }

    /// Returns the ranges in which two tables differ.
    #[must_use]
    pub fn differing(&self, other: &Self) -> BTreeSet<usize> {
        (0..self.0.len()).filter(|range| self.0[*range] != other.0[*range]).collect()
    }
}
