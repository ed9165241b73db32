//! The DataFusion catalog of one query. A name is looked up when the statement uses it.
//!
//! Names arrive here in their exact spelling; `parse` has folded them.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{
    CatalogProvider, CatalogProviderList, MemTable, SchemaProvider, TableProvider,
};
use datafusion::datasource::TableType;
use datafusion::error::DataFusionError;
use postgres::{
    INFORMATION_SCHEMA, InformationSchema, PG_CATALOG, PgSchema, current_database, relations,
};

use alluvium_relations::name_lookup::{TableOrView, read_index};
use alluvium_relations::schemas;
use alluvium_relations::sequences;
use alluvium_relations::view_sources;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::{CATALOG, SYSTEM, split_version};
use alluvium_state_machine::catalog;
use alluvium_types::TEMPORARY_SCHEMA;

use crate::system;

pub mod postgres;

/// The catalog of one query.
#[derive(Debug)]
pub struct QueryCatalog {
    scope: Arc<QueryScope>,
}

impl QueryCatalog {
    pub fn new(scope: Arc<QueryScope>) -> Self {
        Self { scope }
    }
}

impl CatalogProviderList for QueryCatalog {
    fn register_catalog(
        &self,
        _name: String,
        _catalog: Arc<dyn CatalogProvider>,
    ) -> Option<Arc<dyn CatalogProvider>> {
        None
    }

    fn catalog_names(&self) -> Vec<String> {
        vec![current_database(&self.scope).to_owned()]
    }

    fn catalog(&self, name: &str) -> Option<Arc<dyn CatalogProvider>> {
        let scope = Arc::clone(&self.scope);
        [CATALOG, current_database(&self.scope)]
            .contains(&name)
            .then(|| Arc::new(Self { scope }) as Arc<dyn CatalogProvider>)
    }
}

impl CatalogProvider for QueryCatalog {
    fn schema_names(&self) -> Vec<String> {
        let all = listed(relations::schemas(&self.scope)).into_iter().map(|schema| schema.name);
        all.filter(|name| name != PG_CATALOG && name != INFORMATION_SCHEMA).collect()
    }

    fn schema(&self, name: &str) -> Option<Arc<dyn SchemaProvider>> {
        let scope = Arc::clone(&self.scope);
        match name {
            SYSTEM => Some(Arc::new(SystemSchema { scope })),
            PG_CATALOG => Some(Arc::new(PgSchema { scope })),
            INFORMATION_SCHEMA => Some(Arc::new(InformationSchema::new(scope))),
            _ => Some(Arc::new(UserSchema { name: name.to_owned(), scope })),
        }
    }
}

/// DataFusion's traits have no error for a list, so `information_schema` stays empty.
fn listed<T>(list: Result<Vec<T>, Error>) -> Vec<T> {
    list.inspect_err(
        |error| tracing::error!(target: "alluvium_query", %error, "could not list the catalog"),
    )
    .unwrap_or_default()
}

/// A schema of tables and views.
#[derive(Debug)]
struct UserSchema {
    name: String,
    scope: Arc<QueryScope>,
}

impl UserSchema {
    fn find(&self, word: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        let (word, scope) = (schemas::stored(&self.name, word), &self.scope);
        if let Some(bound) = scope.bound().get(&word) {
            return Ok(Some(Arc::clone(bound)));
        }
        if let Some(view) = &scope.within {
            let source = view_sources::within((&word, true), view, view.at, scope)?;
            return source.map(|source| source.into_provider(view.at, scope)).transpose();
        }
        if !schemas::exists(&self.name, scope)? {
            return Ok(None);
        }
        let name = split_version(&word);
        let at = read_index(&name, true, scope)?;
        let found = TableOrView::by_name(&name.name, at, scope)?;
        if let Some(found) = &found {
            scope.dependencies.plan(|state| found.add_to(state, scope.sources.view.as_ref()))?;
        } else if let Some(sequence) = sequences::by_name(&name.name, scope)? {
            let row = sequences::row(sequences::position(&sequence, scope));
            return Ok(Some(Arc::new(MemTable::try_new(row.schema(), vec![vec![row]])?)));
        }
        Ok(found.map(|found| found.into_provider(at, scope)))
    }
}

#[async_trait]
impl SchemaProvider for UserSchema {
    fn table_names(&self) -> Vec<String> {
        let all = listed(relations::relations(&self.scope)).into_iter();
        all.filter(|it| it.has_rows() && it.schema() == self.name).map(|it| it.name).collect()
    }

    async fn table_type(&self, name: &str) -> Result<Option<TableType>, DataFusionError> {
        let Ok(name) = schemas::stored(&self.name, name).parse() else { return Ok(None) };
        let view = catalog::view_changed_at(self.scope.sources.view.as_ref(), &name);
        Ok(Some(match view.map_err(Error::from)? {
            Some(_) => TableType::View,
            None if self.name == TEMPORARY_SCHEMA => TableType::Temporary,
            None => TableType::Base,
        }))
    }

    async fn table(&self, word: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        self.find(word)
    }

    fn table_exist(&self, word: &str) -> bool {
        matches!(self.find(word), Ok(Some(_)))
    }
}

#[derive(Debug)]
struct SystemSchema {
    scope: Arc<QueryScope>,
}

#[async_trait]
impl SchemaProvider for SystemSchema {
    fn table_names(&self) -> Vec<String> {
        system::names().filter(|_| self.scope.can_read_all()).map(str::to_owned).collect()
    }

    async fn table(&self, word: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        let name = split_version(word);
        let at = self.scope.read_index(name.version.as_ref())?;
        // The others show names, statistics and keys of every dataset.
        if !["consumers", "stream_tables", "materialized_views"].contains(&name.name.as_str()) {
            self.scope.require_read_all(&format!("reading system.{}", name.name))?;
        }
        Ok(system::table(&name.name, at, &self.scope))
    }

    fn table_exist(&self, word: &str) -> bool {
        system::schema(&split_version(word).name).is_some()
    }
}
