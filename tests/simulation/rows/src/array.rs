//! Columns and batches of them, as `arrow::array` names them.
//!
//! Invariant: all columns of a batch are as long as each other.

use std::sync::Arc;

use bytes::Bytes;

use crate::Error;
use crate::datatypes::{DataType, SchemaRef};

/// A column.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Column {
    /// Numbers.
    Numbers(Vec<u64>),
    /// Whole rows.
    Rows(Vec<Bytes>),
}

/// A column of numbers.
pub type UInt64Array = Column;

/// A column of positions.
pub type Int64Array = Column;

/// A column that is shared.
pub type ArrayRef = Arc<Column>;

impl Column {
    /// Returns a column of equal numbers.
    #[must_use]
    pub fn from_value(value: u64, count: usize) -> Self {
        Self::Numbers(vec![value; count])
    }

    /// Returns a column of positions.
    pub fn from_iter_values(values: impl IntoIterator<Item = i64>) -> Self {
        Self::Numbers(values.into_iter().map(i64::cast_unsigned).collect())
    }

    /// Returns its type.
    #[must_use]
    pub fn data_type(&self) -> &DataType {
        match self {
            Self::Numbers(_) => &DataType::UInt64,
            Self::Rows(_) => &DataType::Binary,
        }
    }

    /// Returns its numbers; a column of rows has none.
    #[must_use]
    pub fn values(&self) -> &[u64] {
        match self {
            Self::Numbers(numbers) => numbers,
            Self::Rows(_) => &[],
        }
    }

    pub(crate) fn rows(&self) -> &[Bytes] {
        match self {
            Self::Numbers(_) => &[],
            Self::Rows(rows) => rows,
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Numbers(numbers) => numbers.len(),
            Self::Rows(rows) => rows.len(),
        }
    }

    pub(crate) fn filter(&self, kept: &[bool]) -> Self {
        fn some<T: Clone>(all: &[T], kept: &[bool]) -> Vec<T> {
            all.iter().zip(kept).filter(|(_, kept)| **kept).map(|(one, _)| one.clone()).collect()
        }
        match self {
            Self::Numbers(numbers) => Self::Numbers(some(numbers, kept)),
            Self::Rows(rows) => Self::Rows(some(rows, kept)),
        }
    }
}

/// Takes a column for what it is.
pub trait AsArray {
    /// Returns it as one of numbers.
    fn as_primitive<T>(&self) -> &Column;
}

impl AsArray for ArrayRef {
    fn as_primitive<T>(&self) -> &Column {
        self
    }
}

/// Which rows something is true of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BooleanArray(pub(crate) Vec<bool>);

impl FromIterator<Option<bool>> for BooleanArray {
    fn from_iter<I: IntoIterator<Item = Option<bool>>>(values: I) -> Self {
        Self(values.into_iter().map(|value| value == Some(true)).collect())
    }
}

/// Some rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordBatch {
    schema: SchemaRef,
    columns: Vec<ArrayRef>,
}

impl RecordBatch {
    /// Returns a batch of columns.
    ///
    /// # Errors
    /// [`Error::Missing`] when the schema names more or fewer.
    pub fn try_new(schema: SchemaRef, columns: Vec<ArrayRef>) -> Result<Self, Error> {
        let is_even = columns.windows(2).all(|pair| pair[0].len() == pair[1].len());
        assert!(is_even, "the columns of a batch are as long as each other");
        match schema.0.len() == columns.len() {
            true => Ok(Self { schema, columns }),
            false => Err(Error::Missing { column: format!("{:?}", schema.0) }),
        }
    }

    /// Returns how many rows there are.
    #[must_use]
    pub fn num_rows(&self) -> usize {
        self.columns.first().map_or(0, |column| column.len())
    }

    /// Returns `length` rows from `start` on.
    #[must_use]
    pub fn slice(&self, start: usize, length: usize) -> Self {
        let is_kept = |row: usize| (start..start + length).contains(&row);
        let kept: Vec<bool> = (0..self.num_rows()).map(is_kept).collect();
        let columns = self.columns.iter().map(|column| Arc::new(column.filter(&kept)));
        Self { schema: Arc::clone(&self.schema), columns: columns.collect() }
    }

    /// Returns its columns.
    #[must_use]
    pub fn columns(&self) -> &[ArrayRef] {
        &self.columns
    }

    /// Returns its schema, its columns and the number of its rows.
    #[must_use]
    pub fn into_parts(self) -> (SchemaRef, Vec<ArrayRef>, usize) {
        let rows = self.num_rows();
        (self.schema, self.columns, rows)
    }

    /// Returns a column.
    #[must_use]
    pub fn column_by_name(&self, name: &str) -> Option<&ArrayRef> {
        let place = self.schema.0.iter().position(|column| column == name)?;
        self.columns.get(place)
    }

    pub(crate) fn schema(&self) -> &SchemaRef {
        &self.schema
    }
}
