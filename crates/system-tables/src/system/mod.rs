//! The `system` schema: tables about the log, the metadata and this node.
//!
//! Those with a history show nothing above the query's log index.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::datasource::TableType;
use datafusion::error::Result as PlanResult;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::{StreamExt, stream};

use alluvium_scan::activity::statistics;
use alluvium_scan::delegate_scan;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_types::LogIndex;

mod bucket_requests;
mod buckets;
mod clones;
mod clustering;
mod connectors;
mod erasures;
mod indexes;
mod lineage;
mod log;
mod maintenance;
mod materialized;
mod mirror;
mod pins;
mod queries;
mod streams;
mod tables;
mod tags;
mod views;

pub use bucket_requests::{failure_rows, failures_in};

/// The name, columns and rows of a system table.
type Definition = (&'static str, fn() -> SchemaRef, Rows);

#[derive(Debug, Clone, Copy)]
enum Rows {
    /// Entries of the log, read in chunks.
    Log,
    /// One batch, as of a log index.
    At(fn(&QueryScope, LogIndex) -> Result<RecordBatch, Error>),
    /// One batch of state that has no history.
    Now(fn(&QueryScope) -> Result<RecordBatch, Error>),
}

/// A table's position gives its OID, so a new one goes last.
const TABLES: [Definition; 28] = [
    ("log", log::schema, Rows::Log),
    ("datasets", tables::datasets_schema, Rows::At(tables::datasets)),
    ("files", tables::files_schema, Rows::At(tables::files)),
    ("tombstones", tables::tombstones_schema, Rows::At(tables::tombstones)),
    ("views", views::schema, Rows::At(views::rows)),
    ("buckets", buckets::schema, Rows::Now(buckets::rows)),
    ("bucket_errors", bucket_requests::errors_schema, Rows::Now(bucket_requests::errors)),
    ("bucket_requests", bucket_requests::requests_schema, Rows::Now(bucket_requests::requests)),
    ("copies", mirror::schema, Rows::Now(mirror::rows)),
    ("queries", queries::schema, Rows::Now(queries::rows)),
    ("pins", pins::schema, Rows::Now(pins::rows)),
    ("jobs", maintenance::jobs_schema, Rows::Now(maintenance::jobs)),
    ("policies", maintenance::policies_schema, Rows::At(maintenance::policies)),
    ("indexes", indexes::schema, Rows::Now(indexes::rows)),
    ("index_trials", indexes::trials_schema, Rows::Now(indexes::trials)),
    ("lineage", lineage::lineage_schema, Rows::At(lineage::lineage)),
    ("personal_data", lineage::personal_schema, Rows::At(lineage::personal)),
    ("connectors", connectors::connectors_schema, Rows::At(connectors::connectors)),
    ("tags", tags::schema, Rows::Now(tags::rows)),
    ("clones", clones::clones_schema, Rows::Now(clones::clones)),
    ("branches", clones::branches_schema, Rows::Now(clones::branches)),
    ("dropped_tables", clones::dropped_schema, Rows::Now(clones::dropped)),
    ("erasures", erasures::schema, Rows::Now(erasures::rows)),
    (
        "statements",
        statistics::schema,
        Rows::Now(|scope| statistics::rows(&scope.queries.statistics)),
    ),
    ("clustering", clustering::schema, Rows::Now(clustering::rows)),
    ("stream_tables", streams::tables_schema, Rows::Now(streams::tables)),
    ("consumers", streams::consumers_schema, Rows::Now(streams::consumers)),
    ("materialized_views", materialized::schema, Rows::Now(materialized::rows)),
];

pub fn names() -> impl Iterator<Item = &'static str> {
    TABLES.iter().map(|(name, ..)| *name)
}

/// Returns the columns of a table by name.
pub fn schema(name: &str) -> Option<SchemaRef> {
    TABLES.iter().find(|(known, ..)| *known == name).map(|(_, schema, _)| schema())
}

/// Returns a table by name.
pub fn table(name: &str, at: LogIndex, scope: &Arc<QueryScope>) -> Option<Arc<dyn TableProvider>> {
    let (_, schema, rows) = TABLES.into_iter().find(|(known, ..)| *known == name)?;
    let (scope, bounds) = (Arc::clone(scope), log::Bounds::of(&[], at));
    Some(Arc::new(SystemTable { schema: schema(), rows, at, scope, bounds }))
}

#[derive(Debug, Clone)]
struct SystemTable {
    schema: SchemaRef,
    rows: Rows,
    at: LogIndex,
    scope: Arc<QueryScope>,
    /// The entries that a scan of `system.log` reads.
    bounds: log::Bounds,
}

/// Returns whether a table is one of this schema.
pub fn is_system_table(table: &dyn TableProvider) -> bool {
    table.is::<SystemTable>()
}

impl TableProvider for SystemTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    delegate_scan!(SystemTable);
}

impl SystemTable {
    async fn plan_scan(
        &self,
        _state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let scan = Self { bounds: log::Bounds::of(filters, self.at), ..self.clone() };
        let plan = StreamingTableExec::try_new(
            Arc::clone(&self.schema),
            vec![Arc::new(scan)],
            projection,
            Vec::new(),
            false,
            limit,
        )?;
        Ok(Arc::new(plan))
    }
}

impl PartitionStream for SystemTable {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let Self { schema, rows, at, scope, bounds, .. } = self.clone();
        let batches = match rows {
            Rows::Log => stream::iter(log::chunks(scope, bounds)).boxed(),
            Rows::At(rows) => stream::once(async move { Ok(rows(&scope, at)?) }).boxed(),
            Rows::Now(rows) => stream::once(async move { Ok(rows(&scope)?) }).boxed(),
        };
        Box::pin(RecordBatchStreamAdapter::new(schema, batches))
    }
}
