//! The columns of a source, and the changes of them that a connector can follow.

use alluvium_types::{DataType, SourceShape};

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
    /// A text that changes whenever the column is replaced or gets another type. What follows
    /// a line break in it also changes when the values may have changed without replication.
    pub(crate) definition: String,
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
}

impl Description {
    /// Returns what a connector records, to notice a later change.
    #[must_use]
    pub fn shape(&self) -> SourceShape {
        let columns = self.columns.iter().map(|it| (it.name.clone(), it.definition.clone()));
        SourceShape { columns: columns.collect(), key: self.key.clone() }
    }

    /// Checks that nothing but added columns sets it apart from an earlier shape.
    ///
    /// # Errors
    /// [`Error::Columns`] with the first other change.
    pub fn check_extends(&self, earlier: &SourceShape) -> Result<(), Error> {
        let changed = |reason| Err(Error::Columns { reason });
        for (name, definition) in &earlier.columns {
            match self.columns.iter().find(|column| column.name == *name) {
                None => return changed(format!("source column {name:?} was dropped or renamed")),
                Some(Column { definition: now, source_type, .. })
                    if now.lines().next() != definition.lines().next() =>
                {
                    return changed(format!(
                        "source column {name:?} was redefined as {source_type}"
                    ));
                }
                Some(_) => {}
            }
        }
        match self.key == earlier.key {
            true => Ok(()),
            false => changed("the primary key of the source table has changed".to_owned()),
        }
    }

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
