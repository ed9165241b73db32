//! The DataFusion catalog of one query. A name is looked up when the statement uses it.
//!
//! Names arrive here in their exact spelling; `parse` has folded them.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{CatalogProvider, CatalogProviderList, SchemaProvider, TableProvider};
use datafusion::error::DataFusionError;

use alluvium_state_machine::catalog;

use crate::error::Error;
use crate::name_lookup::{TableOrView, read_index};
use crate::parse::{CATALOG, MAIN, MAIN_ALIAS, SYSTEM, split_version};
use crate::scope::QueryScope;
use crate::system;
use crate::view::ViewAt;
use postgres::{INFORMATION_SCHEMA, InformationSchema, PG_CATALOG, PgSchema};

pub(crate) mod postgres;

/// The catalog of one query.
#[derive(Debug)]
pub(crate) struct QueryCatalog {
    scope: Arc<QueryScope>,
}

impl QueryCatalog {
    pub(crate) fn new(scope: Arc<QueryScope>) -> Self {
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
        vec![CATALOG.to_owned()]
    }

    fn catalog(&self, name: &str) -> Option<Arc<dyn CatalogProvider>> {
        let scope = Arc::clone(&self.scope);
        (name == CATALOG).then(|| Arc::new(Self { scope }) as Arc<dyn CatalogProvider>)
    }
}

impl CatalogProvider for QueryCatalog {
    fn schema_names(&self) -> Vec<String> {
        vec![MAIN.to_owned(), SYSTEM.to_owned()]
    }

    fn schema(&self, name: &str) -> Option<Arc<dyn SchemaProvider>> {
        let scope = Arc::clone(&self.scope);
        match name {
            MAIN | MAIN_ALIAS => Some(Arc::new(MainSchema { scope })),
            SYSTEM => Some(Arc::new(SystemSchema { scope })),
            PG_CATALOG => Some(Arc::new(PgSchema { scope })),
            INFORMATION_SCHEMA => Some(Arc::new(InformationSchema::new(scope))),
            _ => None,
        }
    }
}

#[derive(Debug)]
struct MainSchema {
    scope: Arc<QueryScope>,
}

#[async_trait]
impl SchemaProvider for MainSchema {
    fn table_names(&self) -> Vec<String> {
        let scope = &self.scope;
        let datasets = scope.pending.names(&scope.sources.view, scope.at);
        let views = catalog::views(scope.sources.view.as_ref()).map_err(Error::from);
        match datasets.and_then(|datasets| Ok((datasets, views?))) {
            Ok((mut names, views)) => {
                let whole = views.into_iter().filter_map(|(name, record)| {
                    // One that is broken says so when it is read.
                    ViewAt::of(scope, name, record, scope.at).ok().map(|view| view.name.to_string())
                });
                names.extend(whole);
                // One that was dropped since cannot be described any more.
                names.retain(|name| {
                    TableOrView::is_seen(name, scope.at, scope)
                        && !matches!(
                            TableOrView::by_name(name, scope.at, scope),
                            Err(Error::BelowFloor { .. })
                        )
                });
                names
            }
            Err(error) => {
                // The trait has no error; information_schema stays empty and the handler of errors knows.
                tracing::error!(%error, "could not list the tables for information_schema");
                Vec::new()
            }
        }
    }

    async fn table(&self, word: &str) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        let name = split_version(word);
        let at = read_index(&name, true, &self.scope)?;
        let scope = Arc::clone(&self.scope);
        let found = TableOrView::by_name(&name.name, at, &scope)?;
        if let Some(found) = &found {
            scope.dependencies.plan(|state| found.add_to(state, scope.sources.view.as_ref()))?;
        }
        Ok(found.map(|found| found.into_provider(at, &scope)))
    }

    fn table_exist(&self, word: &str) -> bool {
        let name = split_version(word);
        let at = read_index(&name, true, &self.scope);
        matches!(at.and_then(|at| TableOrView::by_name(&name.name, at, &self.scope)), Ok(Some(_)))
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
        // They show names, statistics and keys of every dataset.
        self.scope.require_read_all(&format!("reading system.{}", name.name))?;
        Ok(system::table(&name.name, at, &self.scope))
    }

    fn table_exist(&self, word: &str) -> bool {
        system::schema(&split_version(word).name).is_some()
    }
}
