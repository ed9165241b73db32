//! The scan of rows that a transaction has added.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::TaskContext;
use futures::{StreamExt, TryStreamExt, stream};

use super::search_exec::{Batches, Plan, Search, SearchExec};
use crate::snapshot::with_schema;
use crate::spill::spool::Spool;

pub(super) fn plan(rows: &Spool, schema: &SchemaRef, projection: &[usize]) -> PlanResult<Plan> {
    let (schema, projection) = (Arc::clone(schema), projection.to_vec());
    if let Some(batches) = rows.in_memory() {
        let batches =
            batches.iter().map(|batch| with_schema(&schema, batch)).collect::<Result<_, _>>()?;
        return Ok(MemorySourceConfig::try_new_exec(&[batches], schema, Some(projection))?);
    }
    let output = Arc::new(schema.project(&projection)?);
    Ok(SearchExec::plan(SpillScan { rows: rows.clone(), schema, projection }, output, Vec::new()))
}

struct SpillScan {
    rows: Spool,
    schema: SchemaRef,
    projection: Vec<usize>,
}

impl fmt::Display for SpillScan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rows={}", self.rows.len())
    }
}

impl Search for SpillScan {
    fn name(&self) -> &'static str {
        "SpillScanExec"
    }

    fn rows(&self) -> Option<usize> {
        Some(self.rows.len())
    }

    fn run(self: Arc<Self>, _inputs: Vec<Plan>, _context: Arc<TaskContext>) -> Batches {
        let groups = stream::iter(self.rows.clone().groups()).map_err(DataFusionError::from);
        let batches =
            groups.map_ok(|group| stream::iter(group).map(Ok::<_, DataFusionError>)).try_flatten();
        batches
            .map(move |batch| Ok(with_schema(&self.schema, &batch?)?.project(&self.projection)?))
            .boxed()
    }
}
