//! What a lookup searches for: ranges of the encoded keys of an index.

use std::fmt;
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
    /// Whether `CREATE INDEX` has made it, and not a constraint.
    pub(crate) is_explicit: bool,
    /// A hash of the columns.
    pub(super) id: u128,
}

impl PartialEq for Index {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Index {
    /// Without columns, it is the index of the key. Returns `None` if that leaves no column.
    pub fn new(table: &Schema, mut fields: Vec<Field>) -> Option<Self> {
        let own = fields.len();
        fields.extend(table.key_fields().into_iter().cloned());
        let id = bincode::encode_to_vec((own, &fields), bincode::config::standard()).ok()?;
        let schema = Schema { fields, key_columns: Vec::new() };
        let index = Self { schema: schema.into(), own, is_explicit: false, id: xxh3_128(&id) };
        (!index.fields().is_empty()).then_some(index)
    }

    /// Returns it as one that `CREATE INDEX` has made.
    pub(crate) fn explicit(self) -> Self {
        Self { is_explicit: !self.is_primary(), ..self }
    }

    /// Returns whether its first columns are these.
    pub(crate) fn begins_with(&self, names: &[String]) -> bool {
        self.fields().iter().map(|it| &it.name).take(names.len()).eq(names)
    }

    pub fn fields(&self) -> &[Field] {
        &self.schema.fields
    }

    pub(crate) fn is_primary(&self) -> bool {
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

    /// Returns the range of one column as that of the keys that begin with `prefix`.
    pub(crate) fn after(&self, prefix: &[u8]) -> Self {
        Self { start: [prefix, &self.start].concat(), end: [prefix, &self.end].concat() }
    }

    /// Returns at how many of its ends the range of one column leaves out values.
    pub(crate) fn bounds(&self) -> usize {
        usize::from(!self.start.is_empty()) + usize::from(self.end != [NULL_KEY])
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        (self.start.as_slice()..self.end.as_slice()).contains(&key)
    }

    pub(crate) fn intersect(&mut self, other: &Self) {
        if self.start < other.start {
            self.start.clone_from(&other.start);
        }
        if other.end < self.end {
            self.end.clone_from(&other.end);
        }
    }

    /// Returns whether its keys begin with NULL.
    pub(super) fn is_null(&self) -> bool {
        self.start.first() == Some(&NULL_KEY)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.end <= self.start
    }

    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.start < other.end && other.start < self.end
    }
}

/// The number of rows that are wanted from one end of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    pub rows: usize,
    pub is_descending: bool,
    /// Whether only some rows of a range count.
    pub is_filtered: bool,
}

/// A search in an index. In each range, all keys begin with NULL or none does.
#[derive(Debug, Clone, PartialEq)]
pub struct Probe {
    pub index: Index,
    /// They are disjoint.
    pub ranges: Vec<KeyRange>,
    /// Whether the start of each range is a whole key of the table, and the range has no other.
    pub has_whole_keys: bool,
    /// It applies to each range.
    pub limit: Option<Limit>,
    /// Whether it has a missing run built. Otherwise it misses then.
    pub may_build: bool,
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.has_whole_keys {
            return write!(f, "keys={}", self.ranges.len());
        }
        let columns = Vec::from_iter(self.index.fields().iter().map(|it| it.name.as_str()));
        write!(f, "columns=[{}], ranges={}", columns.join(", "), self.ranges.len())?;
        let end = if self.is_descending() { "last" } else { "first" };
        self.limit.map_or(Ok(()), |it| write!(f, ", {end}={}", it.rows))
    }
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
        Self { has_whole_keys: true, ..Self::of_prefixes(index, keys) }
    }

    /// Returns the search for distinct values of the first columns of an index.
    pub(crate) fn of_prefixes(index: &Index, values: &[Vec<u8>]) -> Self {
        let ranges = values.iter().map(|it| KeyRange::of_prefix(it)).collect();
        Self { index: index.clone(), ranges, has_whole_keys: false, limit: None, may_build: true }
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
