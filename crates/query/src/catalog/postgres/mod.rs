//! `pg_catalog`, `information_schema` and the functions that PostgreSQL drivers and tools call.

use std::borrow::Cow;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{MemTable, MemoryCatalogProvider, SchemaProvider, TableProvider};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Expr, SelectItem, Statement as SqlStatement};
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::setup_pg_catalog;
use datafusion_pg_catalog::sql::PostgresCompatibilityParser;

use crate::error::Error;
use crate::parse::{CATALOG, Parsed, Relation, normalized, offsets, sql_statement_mut, tokenize};
use crate::scope::QueryScope;
use crate::semantics::power_and_age;

mod built_in;
pub(crate) mod definitions;
mod dependent;
mod extension;
mod functions;
pub(crate) mod identifiers;
mod information_schema;
mod objects;
pub(crate) mod oid_aliases;
pub(crate) mod privileges;
mod recognition;
pub(crate) mod relations;
mod server;
pub(crate) mod settings;
mod sleep;
mod tables;
mod translation;
pub(crate) mod types;

pub(crate) use built_in::is_catalog_table;
pub(crate) use definitions::definitions;
pub(crate) use functions::user_functions;
pub(crate) use information_schema::InformationSchema;
pub(crate) use objects::object_functions;
pub(crate) use privileges::privileges;
pub use recognition::reads_only_catalog;
pub(crate) use server::current_database;
pub(crate) use settings::settings;

/// The schema of Postgres' own tables.
pub(crate) const PG_CATALOG: &str = "pg_catalog";
/// The schema of the tables that SQL itself knows.
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";

/// What is the same for all queries.
pub(crate) struct Compatibility {
    parser: PostgresCompatibilityParser,
    /// The tables, as they are without a dataset.
    pub(crate) constant: Arc<dyn SchemaProvider>,
}

impl Compatibility {
    /// Adds the functions about a server to those that statements may call.
    pub(crate) fn install(template: SessionState) -> Result<(SessionState, Self), Error> {
        let context = SessionContext::new_with_state(template);
        context.register_catalog(CATALOG, Arc::new(MemoryCatalogProvider::new()));
        setup_pg_catalog(&context, CATALOG, EmptyContextProvider)
            .map_err(|error| Error::setup(*error))?;
        let functions = functions::all().into_iter().chain(power_and_age::arithmetic());
        functions.for_each(|function| context.register_udf(function));
        let constant = context.catalog(CATALOG).and_then(|catalog| catalog.schema(PG_CATALOG));
        let constant = constant.expect("it was just registered");
        Ok((context.state(), Self { parser: PostgresCompatibilityParser::new(), constant }))
    }

    /// Returns a statement in which the tables of `pg_catalog` have their schema: it comes first on
    /// every search path.
    pub(crate) fn translate<'a>(&self, sql: &'a str) -> Cow<'a, str> {
        if !sql.as_bytes().windows(3).any(|start| start.eq_ignore_ascii_case(b"pg_")) {
            return Cow::Borrowed(sql);
        }
        self.empty_result(sql).or_else(|| qualified(sql)).map_or(Cow::Borrowed(sql), Cow::Owned)
    }

    /// Returns a query without rows, if the library knows this one by its whole text. Those are the
    /// queries of psql and pgcli for policies, publications, foreign keys and the like.
    ///
    /// The library's other rewrites change what a query means, so their results are not used.
    fn empty_result(&self, sql: &str) -> Option<String> {
        if !reads_only_catalog(sql) || tokenize(sql).is_err() {
            return None;
        }
        let statements = self.parser.parse(sql).ok()?;
        let [SqlStatement::Query(query)] = statements.as_slice() else { return None };
        let select = query.body.as_select().filter(|select| select.from.is_empty())?;
        let is_null = |item: &SelectItem| {
            matches!(item, SelectItem::ExprWithAlias { expr: Expr::Cast { expr, .. }, .. }
                if expr.to_string() == "NULL")
        };
        let text = query.to_string();
        (text.ends_with(" WHERE false") && select.projection.iter().all(is_null)).then_some(text)
    }
}

fn qualified(sql: &str) -> Option<String> {
    let is_catalog = |relation: &&Relation| matches!(relation.parts.as_slice(), [name] if is_catalog_table(&normalized(name)));
    let relations = Parsed::of_any_kind(sql).ok()?.relations;
    let mut places = Vec::from_iter(relations.iter().filter(is_catalog).map(Relation::location));
    places.sort();
    let mut text = sql.to_owned();
    for offset in offsets(sql, places.into_iter()).into_iter().rev() {
        text.insert_str(offset, " pg_catalog.");
    }
    Some(text)
}

/// Rewrites the parts of a statement that read `pg_catalog` and could not be planned. Its names must
/// be resolved.
pub(crate) fn simplify(
    statement: &mut Statement,
    is_aggregate: &dyn Fn(&str) -> bool,
) -> Result<(), Error> {
    sql_statement_mut(statement).map(|statement| translation::simplify(statement, is_aggregate))
}

/// The schema of Postgres' own tables in one query.
#[derive(Debug)]
pub(crate) struct PgSchema {
    pub(super) scope: Arc<QueryScope>,
}

#[async_trait]
impl SchemaProvider for PgSchema {
    fn table_names(&self) -> Vec<String> {
        self.scope.pg_catalog.table_names()
    }

    async fn table(&self, name: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        let name = name.to_ascii_lowercase();
        if !is_catalog_table(&name) {
            return Ok(None);
        }
        let rows = tables::table(&name, &self.scope)?;
        Ok(Some(Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?)))
    }

    fn table_exist(&self, name: &str) -> bool {
        is_catalog_table(name)
    }
}

/// Makes an error of DataFusion's one of ours, on its way out of it again.
fn planned<T>(result: PlanResult<T>) -> Result<T, Error> {
    result.map_err(|source| Error::Internal { source: Arc::new(source) })
}
