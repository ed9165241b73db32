//! What the binder needs from a query engine.

use alluvium_types::Constraint;
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use sqlparser::ast;

use crate::columns::Columns;
use crate::error::{Error, Result};
use crate::expr::{Call, Expr, Literal};
use crate::rel::Rel;
use crate::sql_type::SqlType;

/// One use of a table, a view or a table function.
#[derive(Debug, Clone)]
pub struct Table {
    /// The catalog's number for this use.
    pub id: usize,
    /// Text columns are marked with their declared types.
    pub schema: SchemaRef,
    /// For each column.
    pub types: Vec<SqlType>,
    /// The place of a column that is read only by its name, and not by `*`.
    pub hidden: Option<usize>,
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

/// The functions that a name stands for.
#[derive(Debug, Clone)]
pub struct Callee {
    /// The catalog's first name for it, if it has several.
    pub name: String,
    /// Its name in the function library, if that has it.
    pub library: Option<&'static str>,
    /// Whether the catalog has a function of its own, perhaps beside that of the library.
    pub is_own: bool,
}

/// What decides the signature of a call.
#[derive(Debug, Clone)]
pub enum Argument<'a> {
    Constant(&'a Literal),
    Of(DataType),
}

/// A function of the catalog, for some arguments.
#[derive(Debug, Clone)]
pub struct Signature {
    /// Its own name, if it is called by another.
    pub name: String,
    /// The types that the arguments of a scalar function are converted to, if one of them has none or
    /// they must be vectors.
    pub parameters: Vec<DataType>,
    pub result: DataType,
}

/// The tables, functions and types that a statement can name.
pub trait Catalog {
    fn table(&mut self, name: &[String]) -> Result<Table>;

    fn has_table_function(&self, name: &str) -> bool;

    /// Calls a table function with typed constants. Returns `None` if it does not take them.
    fn table_function(&mut self, name: &str, args: &[Expr]) -> Result<Option<Table>>;

    fn function(&self, name: &str) -> Result<FunctionKind>;

    /// Returns a type that is not built into SQL, such as `vector(3)`.
    fn extension_type(&self, name: &ast::DataType) -> Result<Option<FieldRef>>;

    fn callee(&self, function: &str) -> Callee;

    /// Returns its own function for a call, if that takes the arguments.
    fn signature(&self, call: &Call, arguments: Vec<Argument<'_>>) -> Option<Signature>;

    /// Returns the name of a result column without an alias, in a query at this nesting level.
    fn name_of(&self, expr: &Expr, columns: &Columns, level: usize) -> Option<String>;

    /// Returns what a write needs besides. A catalog for queries refuses.
    fn for_writes(&mut self) -> Result<&mut dyn WriteCatalog> {
        Err(Error::NotAQuery { statement: "a write" })
    }
}

/// The definitions of the tables that a statement changes, each by its [`Table::id`].
pub trait WriteCatalog {
    fn definition(&self, table: usize) -> Result<Definition>;

    /// Returns the default of a column, or NULL, with its names folded.
    fn default_value(&mut self, table: usize, column: &str) -> Result<ast::Expr>;

    /// Returns the primary key, and then the unique constraints.
    fn unique_keys(&self, table: usize) -> Result<Vec<Constraint>>;

    /// Adds a table that the engine fills while the statement runs.
    fn intermediate(&mut self, table: Intermediate<'_>, columns: &Columns) -> Result<Table>;
}

/// What a write needs to know of its target, besides the columns.
#[derive(Debug, Clone, Default)]
pub struct Definition {
    /// Its name in the catalog.
    pub name: String,
    /// The columns that are computed from others.
    pub generated: Vec<String>,
    /// The columns that are `GENERATED ALWAYS AS IDENTITY`.
    pub identities: Vec<String>,
}

/// A table without a key for the rows that pass from one plan of a statement to another.
#[derive(Debug, Clone, Copy)]
pub struct Intermediate<'a> {
    pub name: &'a str,
    /// The table whose columns it begins with.
    pub like: Option<usize>,
    /// A plan, and the number of its last columns that follow.
    pub further: Option<(&'a Rel, usize)>,
}
