//! The columns of a statement. Operators refer to them by id, never by name or position.

use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

use alluvium_types::TextFormat;
use arrow::datatypes::DataType;

use crate::bind::CatalogType;
use crate::expr::Expr;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ColumnId(pub usize);

pub type ColumnSet = BTreeSet<ColumnId>;

#[derive(Debug, Clone)]
pub struct Column {
    /// The table, as the statement names it.
    pub qualifier: Vec<String>,
    pub name: String,
    /// PostgreSQL's name, which is tried if no column has a name as its own.
    pub(crate) second_name: Option<String>,
    /// Whether the second name becomes its own once the statement uses it.
    pub(crate) adopts_second_name: bool,
    /// See [`crate::Catalog::type_of`].
    pub data_type: DataType,
    pub format: Option<TextFormat>,
    pub catalog_type: Option<CatalogType>,
    /// The nesting level of the query that it belongs to.
    pub level: usize,
    /// The aggregate or window function whose result it is, as it was written.
    pub call: Option<Expr>,
}

#[derive(Debug, Default)]
pub struct Columns(Vec<Column>);

impl Columns {
    pub(crate) fn add(&mut self, name: &str, data_type: DataType, level: usize) -> ColumnId {
        self.0.push(Column {
            qualifier: Vec::new(),
            name: name.to_owned(),
            second_name: None,
            adopts_second_name: false,
            data_type,
            format: None,
            catalog_type: None,
            level,
            call: None,
        });
        ColumnId(self.0.len() - 1)
    }

    /// Adds a column that the statement cannot name.
    pub(crate) fn hidden(&mut self, name: &str) -> ColumnId {
        self.add(name, DataType::Null, 0)
    }

    /// Adds a column with the name and the type of another.
    pub(crate) fn like(&mut self, other: ColumnId) -> ColumnId {
        self.0.push(Column { call: None, ..self[other].clone() });
        ColumnId(self.0.len() - 1)
    }
}

impl Column {
    /// Returns its name with its qualifier.
    #[must_use]
    pub fn full_name(&self) -> String {
        [self.qualifier.as_slice(), std::slice::from_ref(&self.name)].concat().join(".")
    }
}

impl Index<ColumnId> for Columns {
    type Output = Column;

    fn index(&self, id: ColumnId) -> &Column {
        &self.0[id.0]
    }
}

impl IndexMut<ColumnId> for Columns {
    fn index_mut(&mut self, id: ColumnId) -> &mut Column {
        &mut self.0[id.0]
    }
}
