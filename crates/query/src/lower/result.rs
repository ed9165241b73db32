//! Duplicate column names, as in `SELECT 1, 1`. A result may have them, and a plan may not.
//!
//! Duplicates get a suffix for planning, which is removed from the result.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::StreamExt as _;

use alluvium_rows::formatted::{format_of, marked};

/// Begins the suffix.
pub(super) const MARK: char = '\u{2}';

/// Returns the columns of an answer as they are called.
pub(crate) fn with_output_names(schema: &SchemaRef) -> SchemaRef {
    if !schema.fields().iter().any(|field| field.name().contains(MARK)) {
        return Arc::clone(schema);
    }
    let fields = schema.fields().iter().map(|field| {
        let name = field.name().split(MARK).next().unwrap_or_default();
        field.as_ref().clone().with_name(name)
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()))
}

/// Gives the columns of a result their names in the statement, and the text formats in `planned`.
pub(crate) fn restore_columns(
    answer: SendableRecordBatchStream,
    planned: &Schema,
) -> SendableRecordBatchStream {
    let mut schema = with_output_names(&answer.schema());
    if planned.fields().iter().any(|field| format_of(field).is_some()) {
        let fields = schema.fields().iter().zip(planned.fields()).map(|(field, planned)| {
            format_of(planned).into_iter().fold(field.as_ref().clone(), marked)
        });
        schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    }
    if schema == answer.schema() {
        return answer;
    }
    let called = Arc::clone(&schema);
    let batches = answer.map(move |batch| {
        let batch = batch?;
        let rows = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let (called, columns) = (Arc::clone(&called), batch.columns().to_vec());
        RecordBatch::try_new_with_options(called, columns, &rows).map_err(DataFusionError::from)
    });
    Box::pin(RecordBatchStreamAdapter::new(schema, batches))
}
