//! Runs statements on one key without a session: on the caller's thread if what they read is cached
//! and they compute nothing, and otherwise on a query thread.

use std::any::Any;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{FutureExt as _, stream};

use alluvium_relations::name_lookup::{TableOrView, qualify};
use alluvium_scan::cache::statements::Key;
use alluvium_scan::key_lookup::{Lookup, Miss};
use alluvium_scan::request::QueryRequest;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::cancellation::CancelOnDrop;
use alluvium_sql::parser::Template;
use alluvium_state_machine::catalog::declared_types;
use alluvium_types::Object;

use super::QueryEngine;
use crate::exec::runner;
use crate::keyed::{KeyFilter, KeyUpdate, KeyWrite, NamedKey, filter_of};
use crate::plan::row_plan::RowPlan;
use crate::statement::describe::Described;

/// What a lookup that reads files takes of the memory of streaming queries.
const LOOKUP_BYTES: usize = 32 * 1024 * 1024;

/// A query of one table.
pub(super) type KeyQuery<'a> = (Template<'a>, Arc<KeyFilter>);

/// `None` for a lookup that needs a whole plan.
type Compiled = Option<Arc<RowPlan>>;

impl QueryEngine {
    /// Returns a write that may need no plan. Nothing is read but the statement cache.
    #[must_use]
    pub fn key_write(&self, sql: &Statement) -> Option<KeyWrite> {
        KeyWrite::of(sql, &self.planner.statements)
    }

    /// Returns a query of one table, if it has a constant that may be a key.
    pub(super) fn key_query<'a>(&self, sql: &'a Statement) -> Option<KeyQuery<'a>> {
        let template = sql.written()?.template().filter(|it| !it.constants.is_empty())?;
        filter_of(&template, &self.planner.statements).map(|filter| (template, filter))
    }

    /// Returns the cache key for the description of a query, if it reads one table.
    pub(super) fn description_key(
        &self,
        sql: &Statement,
        scope: &QueryScope,
    ) -> Option<Key<Described>> {
        let template = sql.written().filter(|it| !it.is_change())?.template()?;
        let filter = filter_of(&template, &self.planner.statements)?;
        let table = table_of(&filter, scope)?;
        let key = filter.key(&table.schema, &template.constants);
        cache_key(&template, &key.map(|it| it.slots).unwrap_or_default(), &table, scope)
    }

    /// Returns the result, or `None` if the statement has to be planned.
    pub(super) async fn select_by_key(
        &self,
        sql: &Statement,
        query: Option<KeyQuery<'_>>,
        scope: &Arc<QueryScope>,
    ) -> Option<SendableRecordBatchStream> {
        let query = query.filter(|_| scope.allows_indexes())?;
        let (template, filter) = &query;
        let dataset = table_of(filter, scope)?;
        let NamedKey { encoded, slots } = filter.key(&dataset.schema, &template.constants)?;
        let (key, keys) = (cache_key(template, &slots, &dataset, scope)?, vec![encoded]);
        let plan = match self.planner.statements.get::<Compiled>(&key) {
            Some(plan) => Option::clone(&plan),
            None => self.compile((sql, &query), slots, key, &dataset, scope).boxed().await,
        }?;
        let rows = self.look_up(scope, &dataset, &keys, &plan.columns).await?;
        let result = if plan.computes && !rows.is_empty() {
            let (memory, bytes) = (Arc::clone(&self.streaming.memory), self.streaming.memory_bytes);
            let work = async move { memory.take(bytes).await.map(|_memory| plan.run(rows)) };
            runner::run(self.streaming.spawner.as_ref(), work).boxed().await.ok()?
        } else {
            plan.run(rows)
        }?;
        let reference = scope.stats.note_dataset(dataset.key(), dataset.name());
        scope.stats.note_name(dataset.name(), dataset.at, scope.at);
        scope.stats.note_scan(reference, Some(keys));
        let schema = result.schema();
        let batches = stream::iter((0 < result.num_rows()).then_some(Ok(result)));
        Some(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
    }

    /// Compiles a query without its key, and caches the plan or its absence.
    async fn compile(
        &self,
        (sql, (template, filter)): (&Statement, &KeyQuery<'_>),
        slots: Vec<usize>,
        exact: Key<Compiled>,
        table: &DatasetAt,
        query: &QueryScope,
    ) -> Compiled {
        // Other values rarely help, and to try each would plan every run twice.
        let (cache, mut general) = (&self.planner.statements, Key::over(table, &query.mode));
        template.hash_without(&slots, false, &mut general);
        if cache.get::<Compiled>(&general).is_some_and(|plan| plan.is_none()) {
            return None;
        }
        let (sql, filter) = (sql.clone(), Arc::clone(filter));
        let requester = (query.rights.clone(), query.user.clone());
        let scope = self.scope(query.at, &query.pending, requester).ok()?;
        let scope = Arc::new(QueryScope { mode: query.mode.clone(), ..scope });
        // The cached plan holds this cancellation flag, which is set below. An expensive function
        // checks it and fails, so its query falls back to a full plan that can be cancelled.
        let stop = CancelOnDrop(scope.stop.clone());
        let (planner, key, memory_bytes) =
            (Arc::clone(&self.planner), table.key(), self.config.memory_bytes);
        let work = move || async move {
            planner.row_plan((&filter.without(sql.sql(), &slots)?, key), &scope, memory_bytes)
        };
        let plan = self.plan(&self.streaming, work).await.ok()?.map(Arc::new);
        drop(stop);
        let bytes = plan.as_ref().map_or(0, |it| it.constant_bytes + it.schema.fields().size());
        cache.put(if plan.is_some() { exact } else { general }, plan.clone(), bytes);
        plan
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

/// Returns the key of a query without the constants of some slots. The PostgreSQL dialect describes
/// the lengths of columns and the OID of their table, which change without a schema version.
fn cache_key<T: Any>(
    template: &Template<'_>,
    slots: &[usize],
    table: &DatasetAt,
    scope: &QueryScope,
) -> Option<Key<T>> {
    let mut key = Key::over(table, &scope.mode);
    template.hash_without(slots, true, &mut key);
    if !scope.mode.is_postgresql() {
        return Some(key);
    }
    let key = key.and(&scope.source_oid(table).ok()?);
    let (view, table) = (scope.sources.view.as_ref(), Object::Dataset(table.key()));
    Some(key.and(&declared_types(view, &table).ok()?))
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
