//! The columns and parameters of a statement. Operators refer to a column by its id, never by its
//! name or position.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};

use arrow::datatypes::DataType;

use crate::bind::CatalogType;
use crate::decimal::Decimal;
use crate::expr::Expr;
use crate::sql_type::SqlType;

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
    pub sql_type: SqlType,
    /// Whether a table or a cast declares the size of its type. A computed value has none.
    pub has_size: bool,
    /// Whether a `numeric` column without a size stores a value that is computed from it.
    pub is_stored: bool,
    /// Set if it is a plain column of a table.
    pub source: Option<ColumnSource>,
    pub catalog_type: Option<CatalogType>,
    /// The nesting level of the query that it belongs to.
    pub level: usize,
    /// The aggregate or window function whose result it is, as it was written.
    pub call: Option<Expr>,
}

/// A column of a table.
#[derive(Debug, Clone, Copy)]
pub struct ColumnSource {
    /// The [`Table::id`](crate::Table::id).
    pub table: usize,
    pub position: usize,
}

impl Column {
    /// Makes it a column whose values come from several.
    pub(crate) fn merge(&mut self) {
        (self.has_size, self.source) = (false, None);
    }
}

#[derive(Debug)]
pub(crate) struct Parameter {
    pub(crate) sql_type: SqlType,
    /// Whether a cast gives it that type, and not its context.
    pub(crate) is_cast: bool,
}

#[derive(Debug, Default)]
pub struct Columns {
    columns: Vec<Column>,
    /// By their numbers.
    parameters: BTreeMap<usize, Parameter>,
    has_parameters: bool,
    /// Whether all parameters have the types that the statement gives them.
    pub(crate) are_parameters_typed: bool,
    /// The decimal that was written for each positive double, by its bits.
    exact_values: BTreeMap<u64, Decimal>,
}

impl Columns {
    pub fn add(&mut self, name: &str, sql_type: SqlType, level: usize) -> ColumnId {
        self.columns.push(Column {
            qualifier: Vec::new(),
            name: name.to_owned(),
            second_name: None,
            adopts_second_name: false,
            sql_type,
            has_size: false,
            is_stored: false,
            source: None,
            catalog_type: None,
            level,
            call: None,
        });
        ColumnId(self.columns.len() - 1)
    }

    /// Returns the type of each column.
    pub fn types(&self) -> impl Iterator<Item = &SqlType> {
        self.columns.iter().map(|it| &it.sql_type)
    }

    /// Adds a column that the statement cannot name.
    pub fn hidden(&mut self, name: &str) -> ColumnId {
        self.add(name, SqlType::Unknown, 0)
    }

    /// Adds a column with the name and the type of another.
    pub(crate) fn like(&mut self, other: ColumnId) -> ColumnId {
        self.columns.push(Column { call: None, ..self[other].clone() });
        ColumnId(self.columns.len() - 1)
    }

    /// Keeps the first type of a parameter, unless a later one is that of a cast.
    pub(crate) fn add_parameter(&mut self, number: usize, new: Parameter) {
        if self.parameters.get(&number).is_none_or(|old| new.is_cast && !old.is_cast) {
            self.parameters.insert(number, new);
        }
    }

    /// Returns the type of a parameter, if the statement gives it one.
    #[must_use]
    pub fn parameter(&self, number: usize) -> Option<&SqlType> {
        self.parameters.get(&number).map(|it| &it.sql_type)
    }

    /// Returns the type in which a parameter without a value is planned. By default, that is text.
    #[must_use]
    pub fn planned_parameter(&self, number: Option<usize>) -> DataType {
        match number.and_then(|it| self.parameter(it)).map_or(DataType::Utf8, SqlType::data_type) {
            // Its value will bring its own precision and scale.
            decimal if decimal.is_decimal() => DataType::Decimal128(10, 0),
            other => other,
        }
    }

    #[must_use]
    pub fn has_parameters(&self) -> bool {
        self.has_parameters
    }

    pub(crate) fn note_parameter(&mut self) {
        self.has_parameters = true;
    }

    /// Where a statement has both 1.5 and 1.50, both get the longer scale, and stay equal.
    pub(crate) fn add_exact_value(&mut self, double: f64, decimal: Decimal) {
        let known = self.exact_values.entry(double.to_bits()).or_insert(decimal);
        if known.scale < decimal.scale {
            *known = decimal;
        }
    }

    pub(crate) fn exact_value(&self, double: f64) -> Option<Decimal> {
        let found = *self.exact_values.get(&double.abs().to_bits())?;
        let sign = if double.is_sign_negative() { -1 } else { 1 };
        Some(Decimal { unscaled: sign * found.unscaled, ..found })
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
        &self.columns[id.0]
    }
}

impl IndexMut<ColumnId> for Columns {
    fn index_mut(&mut self, id: ColumnId) -> &mut Column {
        &mut self.columns[id.0]
    }
}
