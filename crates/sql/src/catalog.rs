//! What the binder needs from a query engine.

use alluvium_types::TextFormat;
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use sqlparser::ast;

use crate::columns::Columns;
use crate::error::Result;
use crate::expr::Expr;

/// One use of a table, a view or a table function.
#[derive(Debug, Clone)]
pub struct Table {
    /// The catalog's number for this use.
    pub id: usize,
    /// Text columns are marked with their formats.
    pub schema: SchemaRef,
    /// The columns of the primary key.
    pub key: Vec<String>,
    /// Whether two scans in one query return the same rows.
    pub is_repeatable: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FunctionKind {
    Scalar,
    /// A scalar function that may return another value for each call.
    Volatile,
    Aggregate,
    /// An aggregate that takes `WITHIN GROUP`.
    OrderedSet,
    Window,
}

/// The tables, functions and types that a statement can name.
pub trait Catalog {
    fn table(&mut self, name: &[String]) -> Result<Table>;

    /// Calls a table function with constants. Returns `None` if the call is not of a table.
    fn table_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Table>>;

    fn function(&self, name: &str) -> Result<FunctionKind>;

    /// Returns a type that is not built into SQL, such as `vector(3)`.
    fn extension_type(&self, name: &ast::DataType) -> Result<Option<FieldRef>>;

    /// Returns the type of an expression before implicit casts, or `Null` if it has none.
    fn type_of(&self, expr: &Expr, columns: &Columns) -> DataType;

    /// Returns whether a text is a `uuid`, a `json` or a `jsonb`.
    fn format_of(&self, expr: &Expr, columns: &Columns) -> Option<TextFormat>;

    /// Returns the name of a result column without an alias, in a query at this nesting level.
    fn name_of(&self, expr: &Expr, columns: &Columns, level: usize) -> Option<String>;
}
