//! Name resolution, and the order in which the clauses of a query apply.
//!
//! Syntax nodes are destructured in full, so that a clause which a newer parser adds cannot be
//! ignored by accident.

mod arrays;
mod calls;
mod casts;
mod catalog_types;
mod dialect;
mod expressions;
mod from;
mod grouping;
mod hypothetical;
mod joins;
mod literals;
mod names;
mod oid_aliases;
mod ordering;
mod precisions;
mod query;
mod records;
mod rows;
mod scope;
mod search;
mod select;
mod select_list;
mod set_functions;
mod set_operations;
mod subscripts;
pub(crate) mod text_search;
mod untyped;
mod windows;
mod with;
pub(crate) mod writes;

use alluvium_types::Dialect;
use std::collections::BTreeSet;

use arrow::datatypes::Schema;
use sqlparser::ast;
use sqlparser::tokenizer::Location;

pub use self::catalog_types::CatalogType;
pub use self::dialect::IN_DIALECT;
pub use self::literals::double_of;
pub use self::names::postgres_name;
use self::scope::{Clause, Level, Scope};
pub use self::set_functions::{SINGLE_VALUE, is_set_function};
use crate::catalog::Catalog;
use crate::columns::{ColumnId, Columns};
use crate::decorrelate::Decorrelator;
use crate::error::{Result, unsupported};
use crate::expr::Expr;
use crate::rel::{Copies, Op, Rel};

/// How a text is read. A stored view keeps the columns that released versions gave it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Reading {
    #[default]
    AsWritten,
    /// `*` over `USING` keeps its order, and `generate_series` in an expression is an array unless
    /// it is qualified.
    Stored,
    /// As `Stored`. Also, a join with an alias has the `USING` columns of both sides, and a quoted
    /// number beside a decimal is text.
    Released,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    pub reading: Reading,
    pub dialect: Dialect,
    /// Whether the session has another time zone than UTC.
    pub has_zone: bool,
}

/// A query without correlation.
#[derive(Debug)]
pub struct Bound {
    /// Its root is a projection, whose columns have the names of the result.
    pub rel: Rel,
    pub columns: Columns,
    /// The names of all columns that the query refers to, whatever their tables.
    pub referenced: BTreeSet<String>,
    /// Each `*` that would mean something else in a stored text.
    pub stars: Vec<StarExpansion>,
}

/// The position of a `*`, and the qualified name of each of its columns.
pub type StarExpansion = (Location, Vec<Vec<String>>);

struct Binder<'a> {
    catalog: &'a mut dyn Catalog,
    options: Options,
    /// Whether it binds a condition over one row, which cannot read the catalog.
    is_condition: bool,
    columns: Columns,
    copies: Copies,
    /// The queries that are being bound, outermost first.
    levels: Vec<Level>,
    /// The `WITH` queries in scope, outermost first.
    ctes: Vec<with::Cte>,
    referenced: BTreeSet<String>,
    stars: Vec<StarExpansion>,
    write: writes::Context,
}

/// Binds a query.
///
/// # Errors
/// If it is invalid, or has a clause that is not supported.
pub fn bind_query(
    query: &ast::Query,
    catalog: &mut dyn Catalog,
    options: Options,
) -> Result<Bound> {
    let mut binder = Binder::new(catalog, options);
    let rel = binder.query(query).and_then(|output| binder.result(output))?;
    let Binder { columns, referenced, stars, .. } = binder;
    Ok(Bound { rel, columns, referenced, stars })
}

/// Binds an expression over one row. The id of each of its columns is its position.
///
/// # Errors
/// As [`bind_query`].
pub fn bind_expr(
    expr: &ast::Expr,
    row: &Schema,
    catalog: &mut dyn Catalog,
    options: Options,
) -> Result<(Expr, Columns)> {
    let mut binder = Binder { is_condition: true, ..Binder::new(catalog, options) };
    let expr = binder.nested(|binder| {
        let columns = binder.table_columns(row);
        binder.level().scope = Scope::of_table(Vec::new(), columns);
        binder.expr_in(Clause::windowed("a condition"), expr)
    })?;
    Ok((expr, binder.columns))
}

impl<'a> Binder<'a> {
    fn is_stored(&self) -> bool {
        self.options.reading != Reading::AsWritten
    }

    fn new(catalog: &'a mut dyn Catalog, options: Options) -> Self {
        Self {
            catalog,
            options,
            is_condition: false,
            columns: Columns::default(),
            copies: Copies::default(),
            levels: Vec::new(),
            ctes: Vec::new(),
            referenced: BTreeSet::new(),
            stars: Vec::new(),
            write: writes::Context::default(),
        }
    }

    fn decorrelator(&mut self) -> Decorrelator<'_> {
        Decorrelator { catalog: self.catalog, columns: &mut self.columns, copies: &mut self.copies }
    }

    /// Returns a query as the root of a plan: sorted, with the names of its result, and decorrelated.
    fn result(&mut self, mut output: query::Output) -> Result<Rel> {
        if !output.is_sorted {
            output.rel.add(Op::Sort, std::mem::take(&mut output.order));
        }
        let list = output.items.into_iter().map(|item| self.result_column(&item.name, item.expr));
        let rel = Op::Project(list.collect()).over([output.rel]);
        self.decorrelator().rel(rel)
    }

    /// Adds a column of the current query, with the type of a value.
    fn column_for(&mut self, name: &str, value: &Expr) -> ColumnId {
        let (data_type, format) = self.full_type(value);
        let id = self.columns.add(name, data_type, self.levels.len());
        self.columns[id].format = format;
        self.columns[id].catalog_type = self.catalog_type(value);
        id
    }

    fn table_columns(&mut self, schema: &Schema) -> Vec<ColumnId> {
        let fields = schema.fields().iter();
        fields
            .map(|it| {
                let id = self.columns.add(it.name(), it.data_type().clone(), self.levels.len());
                self.columns[id].format = alluvium_rows::formatted::format_of(it);
                self.columns[id].catalog_type = text_search::of_field(it);
                id
            })
            .collect()
    }
}

fn parts_of(name: &ast::ObjectName) -> Result<Vec<String>> {
    let parts = name.0.iter().map(|part| Some(part.as_ident()?.value.clone()));
    parts.collect::<Option<_>>().map_or_else(|| unsupported("a computed name"), Ok)
}
