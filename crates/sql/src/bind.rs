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
mod json;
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

use alluvium_types::{Dialect, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::datatypes::Schema;
use sqlparser::ast;
use sqlparser::tokenizer::Location;

pub use self::catalog_types::CatalogType;
pub use self::dialect::IN_DIALECT;
pub(crate) use self::dialect::number as exact_number;
pub use self::expressions::is_binary_collation;
pub use self::names::postgres_name;
use self::scope::{Clause, Level, Scope};
pub(crate) use self::set_functions::SINGLE_VALUE;
pub use self::set_functions::is_set_function;
use crate::catalog::Catalog;
use crate::columns::{ColumnId, ColumnSet, Columns};
use crate::decorrelate::Decorrelator;
use crate::error::{Result, unsupported};
use crate::expr::{Expr, Internal, Kind};
use crate::internal::Use;
use crate::rel::{Copies, Op, Rel};
use crate::sql_type::SqlType;
use crate::typing::{Coercion, Types, has_long_scale};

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

#[derive(Debug, Clone, Default)]
pub struct Options {
    pub reading: Reading,
    pub dialect: Dialect,
    /// An earlier one for SQL that was stored with it.
    pub revision: Revision,
    /// The session's time zone, unless that is UTC.
    pub zone: Option<Arc<str>>,
    /// Whether the session has floats written with fewer digits.
    pub rounds_floats: bool,
    /// Whether the query is that of a view, which returns each `jsonb` key of a group as `jsonb`.
    pub is_view: bool,
    /// The positions of the view's columns for which [`Column::is_stored`](crate::Column) holds.
    pub stored_columns: Vec<usize>,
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
    let unmarked = crate::syntax::assignment::without_unsized_columns(query);
    let mut output = binder.query(unmarked.as_ref().unwrap_or(query))?;
    let stored = output.items.iter().filter(|_| unmarked.is_some());
    let stored = Vec::from_iter(stored.map(|it| binder.type_of(&it.expr).unsized_if(true)));
    // A new column keeps the places of a quotient, which are more than those of `numeric`.
    for (item, to) in output.items.iter_mut().zip(&stored).filter(|it| has_long_scale(it.1)) {
        let narrowed = Internal::Narrowed { to: to.clone(), refuses_underflow: true };
        item.expr = Kind::Internal(narrowed).of([item.expr.take()]);
    }
    let rel = binder.result(output, &stored)?;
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
    let mut expr = binder.nested(|binder| {
        let types = row.fields().iter().map(|it| SqlType::of_field(it));
        let columns = binder.table_columns(row, types);
        binder.level().scope = Scope::of_table(Vec::new(), columns);
        binder.expr_in(Clause::windowed("a condition"), expr)
    })?;
    binder.coercion().expr(&mut expr)?;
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
        let (catalog, options) = (&*self.catalog, &self.options);
        Decorrelator { catalog, options, columns: &mut self.columns, copies: &mut self.copies }
    }

    fn types(&self) -> Types<'_> {
        Types::new(self.catalog, &self.columns, &self.options)
    }

    fn type_of(&self, expr: &Expr) -> SqlType {
        self.types().of(expr)
    }

    fn coercion(&mut self) -> Coercion<'_> {
        Coercion {
            catalog: self.catalog,
            columns: &mut self.columns,
            options: &self.options,
            is_condition: self.is_condition,
            first_terms: BTreeMap::new(),
        }
    }

    /// Returns a query as the root of a plan: sorted, with the names of its result, and decorrelated.
    /// Its first columns are assigned to columns of some types.
    fn result(&mut self, mut output: query::Output, assigned: &[SqlType]) -> Result<Rel> {
        if !output.is_sorted {
            output.rel.add(Op::Sort, std::mem::take(&mut output.order));
        }
        let list = output.items.into_iter().map(|item| self.result_column(&item.name, item.expr));
        let rel = Op::Project(list.collect()).over([output.rel]);
        let assigned = rel.columns().into_iter().zip(assigned.iter().cloned()).collect();
        let rel = self.decorrelator().rel(rel)?;
        self.completed(rel, assigned, ColumnSet::new())
    }

    /// Applies the last passes to a plan without correlation. Some of its columns are assigned,
    /// and `RETURNING` reads those in `shown`.
    fn completed(
        &mut self,
        mut rel: Rel,
        assigned: BTreeMap<ColumnId, SqlType>,
        shown: ColumnSet,
    ) -> Result<Rel> {
        let unsized_columns = assigned.iter().filter(|it| it.1.is_unsized()).map(|it| *it.0);
        let of_view =
            self.options.stored_columns.iter().filter_map(|it| rel.columns().get(*it).copied());
        let stored = unsized_columns
            .map(|it| (it, Use::STORED))
            .chain(of_view.map(|it| (it, Use::FIXED)))
            .collect();
        self.mark_columns(&mut rel, stored, shown);
        crate::volatile::evaluate_once(&mut rel, &mut self.columns);
        self.coercion().plan(&mut rel, assigned)?;
        Ok(rel)
    }

    /// Adds a column of the current query, with the type of a value.
    fn column_for(&mut self, name: &str, value: &Expr) -> ColumnId {
        let sql_type = self.types().of_value(value);
        let id = self.columns.add(name, sql_type, self.levels.len());
        self.describe_as(id, value);
        self.columns[id].catalog_type = self.catalog_type(value);
        id
    }

    /// Gives a column the size and the source of its value.
    fn describe_as(&mut self, id: ColumnId, value: &Expr) {
        (self.columns[id].has_size, self.columns[id].source) = match &value.kind {
            Kind::Column(own) => (self.columns[*own].has_size, self.columns[*own].source),
            Kind::Cast { to, .. } => (to.name().ends_with(')'), None),
            _ => (false, None),
        };
    }

    fn table_columns(
        &mut self,
        schema: &Schema,
        types: impl Iterator<Item = SqlType>,
    ) -> Vec<ColumnId> {
        let columns = schema.fields().iter().zip(types).map(|(field, sql_type)| {
            let id = self.columns.add(field.name(), sql_type, self.levels.len());
            self.columns[id].has_size = true;
            self.columns[id].catalog_type = text_search::of_field(field);
            id
        });
        columns.collect()
    }
}

fn parts_of(name: &ast::ObjectName) -> Result<Vec<String>> {
    let parts = name.0.iter().map(|part| Some(part.as_ident()?.value.clone()));
    parts.collect::<Option<_>>().map_or_else(|| unsupported("a computed name"), Ok)
}
