//! Looks up the keys of a write without a plan: on the caller's thread if what it reads is cached,
//! and otherwise on a query thread.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use futures::FutureExt as _;

use alluvium_relations::name_lookup::{TableOrView, qualify};
use alluvium_scan::key_lookup::{Lookup, Miss};
use alluvium_scan::request::QueryRequest;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;

use super::QueryEngine;
use crate::exec::runner;
use crate::keyed::{KeyFilter, KeyUpdate, KeyWrite};

/// What a lookup that reads files takes of the memory of streaming queries.
pub(super) const LOOKUP_BYTES: usize = 32 * 1024 * 1024;

impl QueryEngine {
    /// Returns a write that may need no plan. Nothing is read but the statement cache.
    #[must_use]
    pub fn key_write(&self, sql: &Statement) -> Option<KeyWrite> {
        KeyWrite::of(sql, &self.planner.statements)
    }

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
            self.look_up(&scope, &unchanged_table(table, &scope)?, keys, &[0]).await
        };
        found.boxed().await.map(|rows| !rows.is_empty())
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
        let dataset = table_of(update.filter(), &scope)
            .filter(|it| it.name() == update.table() && !it.has_formats())?;
        let key = [update.key(&dataset.schema)?];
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
        keys: &[Vec<u8>],
        columns: &[usize],
    ) -> Option<Vec<RecordBatch>> {
        let inline = Lookup { may_block: false, ..scope.key_lookup(dataset, columns)? };
        match inline.rows(keys).await {
            Err(Miss::WouldBlock) => {}
            done => return done.ok(),
        }
        let (scope, dataset, keys) = (Arc::clone(scope), dataset.clone(), keys.to_vec());
        let (memory, columns) = (Arc::clone(&self.streaming.memory), columns.to_vec());
        let work = async move {
            let _memory = memory.take(LOOKUP_BYTES).await?;
            let lookup = scope.key_lookup(&dataset, &columns).expect("it was allowed above");
            Ok(lookup.rows(&keys).await.ok())
        };
        Box::pin(runner::run(self.streaming.spawner.as_ref(), work)).await.ok()?
    }
}

fn table_of(filter: &KeyFilter, scope: &QueryScope) -> Option<DatasetAt> {
    unchanged_table(&qualify(&filter.relation(), scope).ok()?.parts[0].value, scope)
}

/// Resolves a table that the user may read and that the transaction has not changed.
fn unchanged_table(name: &str, scope: &QueryScope) -> Option<DatasetAt> {
    let (found, pending) = (TableOrView::by_name(name, scope.at, scope).ok()??, &scope.pending);
    let TableOrView::Dataset(dataset) = found else { return None };
    let is_stored = pending.catalog.is_empty() && pending.made(name).is_none();
    let is_whole = pending.of(dataset.key()).is_none() && pending.part_of(dataset.key()).is_none();
    (is_stored && is_whole).then_some(dataset)
}
