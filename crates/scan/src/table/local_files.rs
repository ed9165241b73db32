//! `read_parquet`, `read_csv` and `read_json`. The program that embeds the node does the reading,
//! and without its [`FileOpener`] they are refused.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::plan_err;
use datafusion::datasource::TableType;
use datafusion::error::Result as PlanResult;
use datafusion::execution::TaskContext;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::Expr;
use futures::{StreamExt as _, stream};

use alluvium_semantics::error::invalid;

use crate::snapshot::{with_schema, without_ids};
use crate::table::search_exec::{Batches, Plan, Search, SearchExec};

/// The rows of a [`LocalFile`], or a message.
pub type FileBatches = Box<dyn Iterator<Item = Result<RecordBatch, String>> + Send>;
/// Opens a path, or returns a message.
pub type FileOpener = fn(&str) -> Result<Arc<dyn LocalFile>, String>;

/// One or more files that a query reads as a table.
pub trait LocalFile: fmt::Debug + Send + Sync {
    /// Returns the columns.
    fn schema(&self) -> SchemaRef;

    /// Reads all rows. A query may do that more than once.
    fn read(&self) -> FileBatches;
}

pub const FUNCTIONS: [&str; 3] = ["read_csv", "read_json", "read_parquet"];

/// Registers the functions. A view must not have them, because other nodes evaluate it too.
pub fn install(state: &mut SessionState, open: Option<FileOpener>) {
    for name in FUNCTIONS {
        state.register_udtf(name, Arc::new(ReadFunction { name, open }));
    }
}

#[derive(Debug)]
struct ReadFunction {
    name: &'static str,
    open: Option<FileOpener>,
}

impl TableFunctionImpl for ReadFunction {
    fn call_with_args(
        &self,
        arguments: TableFunctionArgs<'_, '_>,
    ) -> PlanResult<Arc<dyn TableProvider>> {
        let (name, arguments) = (self.name, arguments.exprs());
        let Some(open) = self.open else {
            return plan_err!(
                "{name} works only in `alluvium sql --data-dir`, and not in a view; load the file"
            );
        };
        let only = arguments.first().filter(|_| arguments.len() == 1);
        let Some(path) = only.and_then(|it| it.as_literal()?.try_as_str()?) else {
            return plan_err!(
                "{name} takes one argument: the path of a file or folder, or a pattern"
            );
        };
        let file = open(path).map_err(invalid)?;
        let schema = without_ids(&file.schema());
        let projection = (0..schema.fields().len()).collect();
        Ok(Arc::new(FileTable { path: path.to_owned(), file, schema, projection }))
    }
}

/// The table of a call, and with a projection its scan.
#[derive(Debug, Clone)]
struct FileTable {
    path: String,
    file: Arc<dyn LocalFile>,
    schema: SchemaRef,
    projection: Vec<usize>,
}

impl TableProvider for FileTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    delegate_scan!(FileTable);
}

impl FileTable {
    async fn plan_scan(
        &self,
        _state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> PlanResult<Plan> {
        let projection = projection.unwrap_or(&self.projection).clone();
        let columns = Arc::new(self.schema.project(&projection)?);
        Ok(SearchExec::plan(Self { projection, ..self.clone() }, columns, Vec::new()))
    }
}

impl Search for FileTable {
    fn name(&self) -> &'static str {
        "LocalFileExec"
    }

    fn run(self: Arc<Self>, _inputs: Vec<Plan>, _context: Arc<TaskContext>) -> Batches {
        let batches = self.file.read().map(move |batch| {
            Ok(with_schema(&self.schema, &batch.map_err(invalid)?)?.project(&self.projection)?)
        });
        stream::iter(batches).boxed()
    }
}

impl fmt::Display for FileTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "path={}", self.path)
    }
}
