//! The columns and the key of a source.

use alluvium_types::DataType;

use crate::Error;

/// A column of a source.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its type as the database writes it.
    pub source_type: String,
    /// The type that a new table stores it in.
    pub data_type: DataType,
    /// What that type loses.
    pub loss: Option<&'static str>,
    /// A text that changes whenever the column is replaced or gets another type.
    pub(crate) definition: String,
    /// These are recorded as a [`ColumnRevision`](alluvium_types::ColumnRevision).
    pub(crate) identity: String,
    pub(crate) version: String,
    pub(crate) labels: Vec<String>,
}

impl Column {
    pub(crate) fn new(
        name: String,
        source_type: String,
        (data_type, loss): (DataType, Option<&'static str>),
    ) -> Self {
        let (definition, identity, version, labels) = Default::default();
        Self { name, source_type, data_type, loss, definition, identity, version, labels }
    }
}

/// The columns and the key of a source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Description {
    /// The columns that are read.
    pub columns: Vec<Column>,
    /// The columns of the primary key; none for a query.
    pub key: Vec<String>,
    /// What else is lost, such as a column that cannot be followed.
    pub losses: Vec<String>,
    /// These are recorded as a [`SourceRevision`](alluvium_types::SourceRevision).
    pub(crate) identity: String,
    pub(crate) storage: String,
    /// Each with whether all its rows were written while it was a partition of this table.
    pub(crate) partitions: Vec<(String, bool)>,
}

impl Description {
    /// Returns the positions of the key columns.
    pub(crate) fn key_positions(&self) -> Vec<usize> {
        let position = |key: &String| self.columns.iter().position(|column| column.name == *key);
        self.key.iter().filter_map(position).collect()
    }

    /// Refuses a table whose rows a change cannot name.
    pub(crate) fn check_keyed(&self) -> Result<(), Error> {
        match !self.key.is_empty() && self.key_positions().len() == self.key.len() {
            true => Ok(()),
            false => Err(Error::cannot_follow("it has no primary key")),
        }
    }
}

/// Returns the type of a decimal, or text and its loss if there is none that wide.
pub(crate) fn decimal(precision: i32, scale: i32) -> (DataType, Option<&'static str>) {
    let digits = u8::try_from((precision - scale.min(0)).max(scale)).ok().filter(|it| *it <= 38);
    match digits.zip(i8::try_from(scale.max(0)).ok()) {
        Some((digits, scale)) => (DataType::Decimal128(digits, scale), None),
        None => (DataType::Utf8, Some("stored as text, because a decimal has at most 38 digits")),
    }
}
