//! Runs the simplest statements on one key without a session or a plan: on the caller's thread if
//! what they read is cached, and otherwise on a query thread.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream;

use super::QueryEngine;
use crate::exec::runner;
use crate::key_lookup::{Lookup, Miss};
use crate::name_lookup::TableOrView;
use crate::request::QueryRequest;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::statement::key_statements::{KeyFilter, KeySelect, KeyUpdate};

/// What a lookup that reads files takes of the memory of streaming queries.
const LOOKUP_BYTES: usize = 32 * 1024 * 1024;

impl QueryEngine {
    /// Returns the result, or `None` if the statement has to be planned.
    pub(super) async fn select_by_key(
        &self,
        select: &KeySelect,
        scope: &Arc<QueryScope>,
    ) -> Option<SendableRecordBatchStream> {
        let (dataset, key) = table_and_key(&select.filter, scope)?;
        let columns = select.columns(&dataset.schema)?;
        let schema = Arc::new(dataset.arrow.project(&columns).ok()?);
        let mut rows = self.look_up(scope, &dataset, &key, &columns).await?;
        if 1 < rows.len() {
            rows = vec![concat_batches(&schema, &rows).ok()?];
        }
        let reference = scope.stats.note_dataset(dataset.key(), dataset.name());
        scope.stats.note_name(dataset.name(), dataset.at, scope.at);
        scope.stats.note_scan(reference, Some(key.into()));
        Some(Box::pin(RecordBatchStreamAdapter::new(
            schema,
            stream::iter(rows.into_iter().map(Ok)),
        )))
    }

    /// Returns the row that an update writes, with a column for each of the table's, or `None` if
    /// the statement has to be planned. That is also so if the key has no row, or several.
    pub async fn updated_row(
        &self,
        update: &KeyUpdate,
        request: &QueryRequest,
    ) -> Option<RecordBatch> {
        let requester = (request.rights.clone(), request.user.clone());
        let scope = Arc::new(self.scope(request.at, &request.pending, requester).ok()?);
        let (dataset, key) = table_and_key(&update.filter, &scope)?;
        let columns: Vec<usize> = (0..dataset.schema.fields.len()).collect();
        match self.look_up(&scope, &dataset, &key, &columns).await?.as_slice() {
            [row] => update.apply(row, &dataset.schema, &scope.mode),
            _ => None,
        }
    }

    async fn look_up(
        &self,
        scope: &Arc<QueryScope>,
        dataset: &DatasetAt,
        key: &[Vec<u8>; 1],
        columns: &[usize],
    ) -> Option<Vec<RecordBatch>> {
        let inline = Lookup { may_block: false, ..scope.key_lookup(dataset, columns)? };
        match inline.rows(key).await {
            Err(Miss::WouldBlock) => {}
            done => return done.ok(),
        }
        let (scope, dataset, key) = (Arc::clone(scope), dataset.clone(), key.clone());
        let (memory, columns) = (Arc::clone(&self.streaming.memory), columns.to_vec());
        let work = async move {
            let _memory = memory.take(LOOKUP_BYTES).await?;
            let lookup = scope.key_lookup(&dataset, &columns).expect("it was allowed above");
            Ok(lookup.rows(&key).await.ok())
        };
        Box::pin(runner::run(self.streaming.spawner.as_ref(), work)).await.ok()?
    }
}

/// Resolves a table that the user may read and that the transaction has not changed.
fn table_and_key(filter: &KeyFilter, scope: &QueryScope) -> Option<(DatasetAt, [Vec<u8>; 1])> {
    let found = TableOrView::by_name(&filter.table, scope.at, scope).ok()??;
    let TableOrView::Dataset(dataset) = found else { return None };
    let is_stored = !scope.pending.changes_names() && !dataset.has_formats();
    let key = filter.key(&dataset.schema)?;
    (is_stored && scope.pending.of(dataset.key()).is_none()).then_some((dataset, [key]))
}
