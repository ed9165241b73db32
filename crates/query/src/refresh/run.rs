//! Runs the plans of one refresh, and holds their results in memory.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use datafusion::arrow::array::{ArrayRef, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{cast, concat, take_record_batch};
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::exec_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use futures::TryStreamExt as _;

use alluvium_relations::lower::{self, SessionCatalog, columns_read};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::table::shares::is_scan;
use alluvium_semantics::corrections::fix_instants;
use alluvium_sql::{Bound, ColumnId, ColumnSet, Columns, Op, Options, Reading, Rel, bind_query};

use super::Prepared;
use super::encoding::{GroupSets, batch_of};
use super::rule::Rule;
use super::sources::{self, Changed};
use crate::exec::slot::PoolCell;
use crate::plan::execution::{ExecutedPlans, Execution};

/// What a statement gives its plans.
pub(super) struct Context {
    pub(super) memory_bytes: usize,
    pub(super) pool: PoolCell,
    pub(super) plans: ExecutedPlans,
}

/// Rows in memory.
#[derive(Debug, Clone)]
pub(super) struct Rows {
    pub(super) columns: Vec<ColumnId>,
    pub(super) batch: RecordBatch,
}

impl Rows {
    pub(super) fn len(&self) -> usize {
        self.batch.num_rows()
    }

    pub(super) fn column(&self, id: ColumnId) -> Option<&ArrayRef> {
        Some(self.batch.column(self.columns.iter().position(|it| *it == id)?))
    }

    /// Returns the rows at some positions.
    pub(super) fn take(&self, positions: impl IntoIterator<Item = usize>) -> PlanResult<Self> {
        let positions = UInt64Array::from_iter_values(positions.into_iter().map(|it| it as u64));
        Ok(Self {
            columns: self.columns.clone(),
            batch: take_record_batch(&self.batch, &positions)?,
        })
    }
}

/// One refresh, with the view's bound query.
pub(super) struct Run<'a> {
    prepared: &'a Prepared,
    context: Context,
    pub(super) scope: &'a Arc<QueryScope>,
    pub(super) sets: &'a GroupSets,
    pub(super) catalog: SessionCatalog<'a>,
    pub(super) columns: Columns,
    /// The view's columns, and then those that its rule needs.
    pub(super) root: Rel,
    /// The types of the view's columns in that plan.
    pub(super) types: Vec<DataType>,
    /// The columns that the result depends on.
    pub(super) needed: ColumnSet,
    /// In a change: how often a row was added, or if negative removed.
    pub(super) weight: ColumnId,
    /// By the number of each use of a table that has changed.
    pub(super) changed: BTreeMap<usize, Changed>,
    pub(super) is_volatile: bool,
    /// The changes and the rows of lookups that it has read.
    pub(super) rows_found: u64,
    /// The tables below this number are not in memory, nor are those in this set.
    stored: (usize, Vec<usize>),
    held_bytes: usize,
}

impl<'a> Run<'a> {
    /// Binds a view's query, and chooses its rule.
    pub(super) fn of(prepared: &'a Prepared, context: Context) -> PlanResult<(Self, Rule)> {
        let Prepared { query, state, scope, sets } = prepared;
        let mut catalog = SessionCatalog::new(state);
        let options = Options { is_view: true, ..lower::options(&scope.mode, Reading::Stored) };
        let Bound { rel: mut root, mut columns, .. } =
            bind_query(query, &mut catalog, options).map_err(lower::from_binder)?;
        let plan = catalog.plan(&root, &columns)?;
        let is_volatile = sources::is_volatile(&plan, state)?;
        let rule = match sources::obstacle(&root, &catalog) {
            Some(reason) => Rule::Full(reason),
            None if is_volatile => Rule::Full("it calls a function that is not immutable"),
            None => Rule::of(&mut root, &mut columns),
        };
        let run = Self {
            prepared,
            context,
            scope,
            sets,
            types: plan.schema().fields().iter().map(|it| plain(it.data_type())).collect(),
            needed: columns_read(&root),
            weight: columns.hidden("weight"),
            changed: BTreeMap::new(),
            is_volatile,
            rows_found: 0,
            stored: (catalog.tables(), Vec::new()),
            held_bytes: 0,
            catalog,
            columns,
            root,
        };
        Ok((run, rule))
    }

    /// Returns the columns of a plan that the result depends on.
    pub(super) fn needed_of(&self, rel: &Rel) -> Vec<ColumnId> {
        let mut seen = ColumnSet::new();
        let is_needed = |id: &ColumnId| self.needed.contains(id) && seen.insert(*id);
        rel.columns().into_iter().filter(is_needed).collect()
    }

    /// Adds a table that is read from storage, and returns its number.
    pub(super) fn add_table(&mut self, table: Arc<dyn TableProvider>) -> PlanResult<usize> {
        let id = self.catalog.add(vec!["source".to_owned()], table)?.id;
        self.stored.1.push(id);
        Ok(id)
    }

    pub(super) fn scan(&mut self, Rows { columns, batch }: Rows) -> PlanResult<Rel> {
        let rows = MemTable::try_new(batch.schema(), vec![vec![batch]])?;
        let table = self.catalog.add(vec!["rows".to_owned()], Arc::new(rows))?.id;
        Ok(Op::Scan { table, columns, is_repeatable: true }.over([]))
    }

    /// Returns the memory that results may still take.
    pub(super) fn free_bytes(&self) -> usize {
        (self.context.memory_bytes / 2).saturating_sub(self.held_bytes)
    }

    pub(super) fn reserve(&mut self, bytes: usize) -> PlanResult<()> {
        self.held_bytes = self.held_bytes.saturating_add(bytes);
        match self.free_bytes() {
            0 => exec_err!("the changes of a refresh exceed its memory"),
            _ => Ok(()),
        }
    }

    pub(super) fn why_failed(&self) -> &'static str {
        match self.free_bytes() {
            0 => "the changes do not fit in the memory of a query",
            _ => "applying the changes has failed",
        }
    }

    /// Starts a plan whose root is a projection.
    pub(super) async fn start(
        &self,
        rel: &Rel,
        memory_bytes: usize,
    ) -> PlanResult<SendableRecordBatchStream> {
        let plan: LogicalPlan = self.catalog.plan(rel, &self.columns)?;
        let (plan, mut state) =
            (fix_instants(plan, &self.scope.mode, false)?, self.prepared.state.clone());
        let is_stored = |table: &usize| *table < self.stored.0 || self.stored.1.contains(table);
        if !rel.any(&mut |it| matches!(&it.op, Op::Scan { table, .. } if is_stored(table))) {
            state.config_mut().options_mut().execution.target_partitions = 1;
        }
        let Context { pool, plans, .. } = &self.context;
        let execution = Execution::local(plan, state, self.scope, memory_bytes)?;
        Execution { pool: Arc::clone(pool), plans: Some(Arc::clone(plans)), ..execution }
            .start()
            .await
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.context.memory_bytes
    }

    /// Returns some distinct columns of a plan's rows. There must be at least one.
    pub(super) async fn collect(&mut self, rel: Rel, columns: Vec<ColumnId>) -> PlanResult<Rows> {
        let rel = rel.keep(columns.iter().copied());
        let mut rows = Box::pin(self.start(&rel, self.memory_bytes() / 2)).await?;
        let mut all = vec![RecordBatch::new_empty(rows.schema())];
        while let Some(batch) = rows.try_next().await? {
            self.reserve(
                usize::try_from(alluvium_rows::slice_bytes(&batch)).unwrap_or(usize::MAX),
            )?;
            all.push(batch);
        }
        Ok(Rows { columns, batch: joined(&all)? })
    }
}

/// Returns the type that a table has for the same values.
pub(super) fn plain(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Utf8View | DataType::LargeUtf8 => DataType::Utf8,
        DataType::BinaryView | DataType::LargeBinary => DataType::Binary,
        DataType::Dictionary(_, values) => plain(values),
        other => other.clone(),
    }
}

/// Returns at least one batch as one, with the [`plain`] types of the first.
pub(super) fn joined(batches: &[RecordBatch]) -> PlanResult<RecordBatch> {
    let mut columns = Vec::new();
    for (nth, first) in batches[0].columns().iter().enumerate() {
        let to = plain(first.data_type());
        let parts =
            batches.iter().map(|it| it.column(nth)).map(|part| match part.data_type() == &to {
                true => Ok(Arc::clone(part)),
                false => cast(part, &to),
            });
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        columns.push(concat(&Vec::from_iter(parts.iter().map(AsRef::as_ref)))?);
    }
    batch_of(columns)
}

pub(super) fn rows_scanned(plans: &ExecutedPlans) -> u64 {
    fn of_plan(plan: &Arc<dyn ExecutionPlan>) -> u64 {
        let own = plan.metrics().filter(|_| is_scan(plan)).and_then(|it| it.output_rows());
        own.unwrap_or(0) as u64 + plan.children().into_iter().map(of_plan).sum::<u64>()
    }
    plans.lock().unwrap_or_else(PoisonError::into_inner).iter().map(of_plan).sum()
}
