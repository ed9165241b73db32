//! What a lookup searches for: ranges of the encoded keys of an index.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use xxhash_rust::xxh3::xxh3_128;

use alluvium_materialize::KeyBounds;
use alluvium_rows::{NULL_KEY, adapt, encode_index_keys};
use alluvium_types::{Field, Schema};

use super::Miss;

/// No encoded value begins with it, so it is above all that can follow a prefix.
const ABOVE_ALL: u8 = 0xff;

/// An order of a table's rows: by some columns, and then by the table's key.
#[derive(Debug, Clone)]
pub struct Index {
    /// Its own columns, and then those of the key.
    schema: Arc<Schema>,
    own: usize,
    /// A hash of the columns.
    pub(super) id: u128,
}

impl Index {
    /// Without columns, it is the index of the key. Returns `None` if that leaves no column.
    pub fn new(table: &Schema, mut fields: Vec<Field>) -> Option<Self> {
        let own = fields.len();
        fields.extend(table.key_fields().into_iter().cloned());
        let id = bincode::encode_to_vec((own, &fields), bincode::config::standard()).ok()?;
        let schema = Schema { fields, key_columns: Vec::new() };
        (!schema.fields.is_empty()).then(|| Self { schema: schema.into(), own, id: xxh3_128(&id) })
    }

    pub fn fields(&self) -> &[Field] {
        &self.schema.fields
    }

    pub(super) fn is_primary(&self) -> bool {
        self.own == 0
    }

    /// Returns the positions of its columns in an earlier schema, ascending.
    pub(super) fn columns_in(&self, schema: &Schema) -> Vec<usize> {
        let has = |at: &usize| self.fields().iter().any(|it| it.id == schema.fields[*at].id);
        (0..schema.fields.len()).filter(has).collect()
    }

    /// Passes the key of each row to `add`, with the offset at which the table's key begins in it.
    /// The rows were written under `schema`.
    pub(super) fn encode(
        &self,
        rows: &RecordBatch,
        schema: &Schema,
        add: impl FnMut(&[u8], usize),
    ) -> Result<(), Miss> {
        let rows = adapt(rows, schema, &self.schema)?;
        Ok(encode_index_keys(&rows.columns()[..self.fields().len()], self.own, add)?)
    }
}

/// Encodes values of one column. A key is the concatenation of its columns' encodings.
pub fn encode_values(values: ArrayRef) -> Result<Vec<Vec<u8>>, Miss> {
    let mut encoded = Vec::new();
    encode_index_keys(&[values], 0, |key, _| encoded.push(key.to_vec()))?;
    Ok(encoded)
}

/// The keys from `start` up to, but without, `end`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    /// The lowest key.
    pub start: Vec<u8>,
    /// It is above all keys.
    pub end: Vec<u8>,
}

impl KeyRange {
    /// Returns the keys that begin with some whole values.
    #[must_use]
    pub fn of_prefix(values: &[u8]) -> Self {
        Self { start: values.to_vec(), end: [values, &[ABOVE_ALL]].concat() }
    }

    /// As [`Self::of_prefix`], without the keys whose next value is NULL.
    pub(crate) fn before_null(values: &[u8]) -> Self {
        Self { start: values.to_vec(), end: [values, &[NULL_KEY]].concat() }
    }

    pub(super) fn of_bounds(KeyBounds { min, mut max }: KeyBounds) -> Self {
        max.push(ABOVE_ALL);
        Self { start: min, end: max }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.end <= self.start
    }

    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.start < other.end && other.start < self.end
    }
}

/// The number of rows that are wanted from one end of a range.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    pub rows: usize,
    pub is_descending: bool,
}

/// A search in an index. No range has the keys that begin with NULL.
#[derive(Debug, Clone)]
pub struct Probe {
    pub index: Index,
    /// They are disjoint.
    pub ranges: Vec<KeyRange>,
    /// Whether the start of each range is a whole key of the table, and the range has no other.
    pub has_whole_keys: bool,
    /// It applies to each range.
    pub limit: Option<Limit>,
}

impl Probe {
    /// Returns the search for distinct keys of a table.
    pub fn of_keys(table: &Schema, keys: &[Vec<u8>]) -> Option<Self> {
        Some(Self::of_whole_keys(&Index::new(table, Vec::new())?, keys))
    }

    /// As [`Self::of_keys`], given the index of the key.
    #[must_use]
    pub fn of_whole_keys(index: &Index, keys: &[Vec<u8>]) -> Self {
        assert!(index.is_primary(), "only the index of the key has whole keys");
        let ranges = keys.iter().map(|key| KeyRange::of_prefix(key)).collect();
        Self { index: index.clone(), ranges, has_whole_keys: true, limit: None }
    }

    pub(super) fn is_descending(&self) -> bool {
        self.limit.is_some_and(|it| it.is_descending)
    }

    /// Returns the most rows that one part of a table can add to those of a range.
    pub(super) fn rows_max(&self) -> usize {
        self.limit.map_or(usize::MAX, |it| it.rows)
    }

    /// Sorts parts of a table so that those with the first keys come first.
    pub(super) fn sort<'a, T>(&self, parts: &mut [T], keys: impl Fn(&T) -> &'a KeyRange) {
        match self.limit {
            Some(Limit { is_descending: true, .. }) => {
                parts.sort_by_key(|it| std::cmp::Reverse(&keys(it).end));
            }
            Some(_) => parts.sort_by_key(|it| &keys(it).start),
            None => {}
        }
    }
}
