//! `pg_catalog`, `information_schema` and the functions that PostgreSQL drivers and tools call.

use std::borrow::Cow;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::Schema;
use datafusion::catalog::{MemTable, MemoryCatalogProvider, SchemaProvider, TableProvider};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::tokenizer::Token;
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::setup_pg_catalog;
use datafusion_pg_catalog::sql::PostgresCompatibilityParser;

use crate::error::Error;
use crate::parse::{CATALOG, Parsed, Relation, tokenize};
use crate::scope::QueryScope;
use crate::semantics::power_and_age;

pub(crate) mod definitions;
mod dependent;
mod extension;
mod functions;
mod identifiers;
mod information_schema;
mod objects;
pub(crate) mod privileges;
pub(super) mod relations;
pub(crate) mod settings;
mod sleep;
mod tables;
mod translation;
mod types;

pub(crate) use definitions::definitions;
pub(crate) use functions::user_functions;
pub(crate) use information_schema::InformationSchema;
pub(crate) use objects::object_functions;
pub(crate) use privileges::privileges;
pub(crate) use settings::settings;

/// The schema of Postgres' own tables.
pub(crate) const PG_CATALOG: &str = "pg_catalog";
/// The schema of the tables that SQL itself knows.
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";

/// Words of statements that ask about the server.
const SERVER_WORDS: [&str; 9] = [
    "current_catalog",
    "current_database",
    "current_schema",
    "current_schemas",
    "current_user",
    "regclass",
    "regtype",
    "session_user",
    "version",
];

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

    /// Returns a question about the server in a form that can be planned; every other statement as it is.
    pub(crate) fn translate<'a>(&self, sql: &'a str) -> Cow<'a, str> {
        self.translated(sql).map_or(Cow::Borrowed(sql), Cow::Owned)
    }

    fn translated(&self, sql: &str) -> Option<String> {
        let tokens = tokenize(sql).ok()?;
        let is_server_word = |token: &Token| {
            let Token::Word(word) = token else {
                return matches!(token, Token::SingleQuotedString(it) if it == "search_path");
            };
            let folded = word.value.to_lowercase();
            folded.starts_with("pg_") || SERVER_WORDS.contains(&folded.as_str())
        };
        if !tokens.iter().any(|token| is_server_word(&token.token)) {
            return None;
        }
        let resolved = translation::resolve_names(sql, &tokens);
        let mut statements = self.parser.parse(&resolved).ok()?;
        let [only] = statements.as_mut_slice() else { return None };
        translation::simplify(only);
        let text = only.to_string();
        // What the translation leaves out must not be a dataset either. Some questions parse only when they are translated.
        let relations = Parsed::new(sql).or_else(|_| Parsed::new(&text)).ok()?.relations;
        relations.iter().all(is_about_server).then_some(text)
    }
}

fn is_about_server(relation: &Relation) -> bool {
    match relation.schema() {
        Some(schema) => {
            let is = |name: &str| schema.eq_ignore_ascii_case(name);
            is(PG_CATALOG) || is(INFORMATION_SCHEMA)
        }
        None => relation.name().name.to_lowercase().starts_with("pg_"),
    }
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
        let constant = self.scope.pg_catalog.table(name).await?;
        let columns = constant.as_ref().map_or_else(|| Arc::new(Schema::empty()), |it| it.schema());
        match (tables::table(name, &self.scope, &columns)?, constant) {
            (Some(rows), _) => {
                Ok(Some(Arc::new(MemTable::try_new(rows.schema(), vec![vec![rows]])?)))
            }
            (None, Some(constant)) => extension::with_rows(name, constant).await.map(Some),
            (None, None) => Ok(None),
        }
    }

    fn table_exist(&self, name: &str) -> bool {
        self.scope.pg_catalog.table_exist(name)
    }
}

/// Makes an error of DataFusion's one of ours, on its way out of it again.
fn planned<T>(result: PlanResult<T>) -> Result<T, Error> {
    result.map_err(|source| Error::Internal { source: Arc::new(source) })
}
