//! Looks up the keys of a write without a plan: on the caller's thread if what it reads is cached,
//! and otherwise on a query thread.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use futures::FutureExt as _;

use alluvium_relations::name_lookup::TableOrView;
use alluvium_scan::key_lookup::{Lookup, Miss};
use alluvium_scan::request::QueryRequest;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;

use super::QueryEngine;
use crate::exec::runner;

/// What a lookup that reads files takes of the memory of streaming queries.
pub(super) const LOOKUP_BYTES: usize = 32 * 1024 * 1024;

impl QueryEngine {
    /// Returns whether a table has any of the encoded keys, or `None` if that needs a scan.
    pub async fn has_any_key(
        &self,
        table: &str,
        keys: &[Vec<u8>],
        request: &QueryRequest,
    ) -> Option<bool> {
        let found = async {
            let requester = (request.rights.clone(), request.user.clone());
            let scope = Arc::new(self.scope(request.at, &request.pending, requester).ok()?);
            self.look_up(&scope, &unchanged_table(table, &scope)?, keys).await
        };
        found.boxed().await.map(|rows| !rows.is_empty())
    }

    async fn look_up(
        &self,
        scope: &Arc<QueryScope>,
        dataset: &DatasetAt,
        keys: &[Vec<u8>],
    ) -> Option<Vec<RecordBatch>> {
        let inline = Lookup { may_block: false, ..scope.key_lookup(dataset, &[0])? };
        match inline.rows(keys).await {
            Err(Miss::WouldBlock) => {}
            done => return done.ok(),
        }
        let (scope, dataset, keys) = (Arc::clone(scope), dataset.clone(), keys.to_vec());
        let memory = Arc::clone(&self.streaming.memory);
        let work = async move {
            let _memory = memory.take(LOOKUP_BYTES).await?;
            let lookup = scope.key_lookup(&dataset, &[0]).expect("it was allowed above");
            Ok(lookup.rows(&keys).await.ok())
        };
        Box::pin(runner::run(self.streaming.spawner.as_ref(), work)).await.ok()?
    }
}

/// Resolves a table that the user may read and that the transaction has not changed.
fn unchanged_table(name: &str, scope: &QueryScope) -> Option<DatasetAt> {
    let (found, pending) = (TableOrView::by_name(name, scope.at, scope).ok()??, &scope.pending);
    let TableOrView::Dataset(dataset) = found else { return None };
    let is_stored = pending.catalog.is_empty() && pending.made(name).is_none();
    let is_whole = pending.of(dataset.key()).is_none() && pending.part_of(dataset.key()).is_none();
    (is_stored && is_whole).then_some(dataset)
}
