//! `pg_catalog`, `information_schema` and the functions that PostgreSQL drivers and tools call.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{MemTable, MemoryCatalogProvider, SchemaProvider, TableProvider};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::cte_worktable::CteWorkTable;
use datafusion::datasource::source_as_provider;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::SessionContext;
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::setup_pg_catalog;

use alluvium_relations::lower::is_catalog_scan;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::corrections::power_and_age;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::CATALOG;

mod built_in;
mod constraints;
pub mod cursors;
pub mod definitions;
mod dependent;
mod effects;
mod extension;
mod functions;
pub mod identifiers;
mod information_schema;
mod objects;
pub mod privileges;
pub mod relations;
mod sequences;
mod server;
pub mod settings;
mod sleep;
mod system_views;
mod tables;
pub mod types;

pub use built_in::is_catalog_table;
pub use definitions::definitions;
pub use effects::{effect_functions, has_effect};
pub use functions::user_functions;
pub(crate) use information_schema::InformationSchema;
pub use objects::object_functions;
pub use privileges::privileges;
pub(crate) use server::current_database;
pub use settings::settings;

/// The schema of Postgres' own tables.
pub const PG_CATALOG: &str = "pg_catalog";
/// The schema of the tables that SQL itself knows.
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";

/// What is the same for all queries.
pub struct Compatibility {
    /// The tables, as they are without a dataset.
    pub constant: Arc<dyn SchemaProvider>,
}

impl Compatibility {
    /// Adds the functions about a server to those that statements may call.
    pub fn install(template: SessionState) -> Result<(SessionState, Self), Error> {
        let context = SessionContext::new_with_state(template);
        context.register_catalog(CATALOG, Arc::new(MemoryCatalogProvider::new()));
        setup_pg_catalog(&context, CATALOG, EmptyContextProvider)
            .map_err(|error| Error::setup(*error))?;
        let functions = functions::all().into_iter().chain(power_and_age::arithmetic());
        functions.for_each(|function| context.register_udf(function));
        let constant = context.catalog(CATALOG).and_then(|catalog| catalog.schema(PG_CATALOG));
        let constant = constant.expect("it was just registered");
        Ok((context.state(), Self { constant }))
    }
}

/// Returns whether a plan scans only catalog tables. Partitioning them costs more than it saves.
pub fn scans_only_catalog(plan: &LogicalPlan) -> PlanResult<bool> {
    let mut is_catalog = false;
    plan.apply_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && !source_as_provider(&scan.source)?.is::<CteWorkTable>()
        {
            is_catalog = is_catalog_scan(&scan.table_name);
            if !is_catalog {
                return Ok(TreeNodeRecursion::Stop);
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(is_catalog)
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
