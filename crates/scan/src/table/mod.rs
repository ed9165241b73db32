//! The DataFusion table provider: data files, unsealed rows and uncommitted rows as one table.
//!
//! Planning touches neither an object store nor the log, except to look up keys.
//!
//! Invariant INV-Q4: the hidden index column is in no schema that leaves this module, so no
//! statement can name it.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::DFSchema;
use datafusion::datasource::TableType;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use datafusion::physical_expr::expressions::{Column, cast};
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ExecutionPlan, PhysicalExpr};
use index::IndexSearch;
use log_rows::empty_scan;
use probes::Choice;
use views::comparing_views;

use alluvium_materialize::lance::index::segment_column;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::{self, FileList};
use alluvium_state_machine::record::IndexRecord;
use alluvium_types::Incarnation;
use alluvium_types::POSITION_COLUMN;

use crate::scope::QueryScope;
use crate::snapshot::not_hidden::NotHidden;
use crate::snapshot::uncommitted::{ChangedRows, Part};
use crate::snapshot::{Contents, DatasetAt};

#[macro_use]
pub mod provider;

mod by_key;
mod by_values;
mod conditions;
pub mod index;
mod kept_scan;
pub mod local_files;
mod log_rows;
mod lookup;
mod parquet;
mod probes;

pub mod search_exec;
pub mod shares;
mod spooled;
pub mod views;
pub mod whole_file;

pub use kept_scan::KeptScan;
pub use log_rows::{LogScan, written_rows};
pub use parquet::FileScan;
pub use probes::{FirstRows, SortKey};

/// A dataset at an index.
#[derive(Debug, Clone)]
pub struct DatasetTable {
    dataset: Arc<DatasetAt>,
    scope: Arc<QueryScope>,
    /// With it, the scan leaves out the indexed rows that the search cannot return.
    search: Option<Arc<IndexSearch>>,
    /// With any, the scan may leave out the later rows.
    first_rows: Vec<FirstRows>,
    /// The table's schema, in which some text columns may be string views.
    schema: SchemaRef,
    /// Whether it shows the internal columns of a materialized view, which come last.
    is_whole: bool,
    /// Its number in the query's statistics.
    reference: usize,
    /// The predicate of a scan, for the files that it reads with string views.
    view_predicate: Option<Arc<dyn PhysicalExpr>>,
}

impl DatasetTable {
    /// Returns the OID of the table and the number of a column, if a result names its sources.
    pub fn source_of(&self, position: usize) -> Result<Option<(i32, i16)>, Error> {
        let is_stored = position < self.dataset.schema.fields.len();
        let number = i16::try_from(position + 1).ok().filter(|_| is_stored);
        Ok(self.scope.source_oid(&self.dataset)?.zip(number))
    }

    pub fn new(dataset: DatasetAt, scope: Arc<QueryScope>) -> Self {
        let reference = scope.stats.note_dataset(dataset.key(), dataset.name());
        scope.stats.note_name(dataset.name(), dataset.at, scope.at);
        let shows_index = scope.pending.shows_row_indexes;
        let schema = if shows_index { &dataset.arrow_with_index } else { &dataset.arrow };
        let (schema, dataset) = (Arc::clone(schema), Arc::new(dataset));
        Self {
            is_whole: scope.pending.is_restricted(dataset.key()),
            dataset,
            scope,
            search: None,
            first_rows: Vec::new(),
            schema,
            reference,
            view_predicate: None,
        }
    }

    /// As [`Self::new`], for a reader within the engine: it gets all columns and rows that are stored.
    pub fn whole(dataset: DatasetAt, scope: Arc<QueryScope>) -> Self {
        Self { is_whole: true, ..Self::new(dataset, scope) }
    }

    /// Returns whether it is a materialized view as users see it.
    fn is_materialized_view(&self) -> bool {
        !self.is_whole && self.dataset.schema.is_materialized_view()
    }

    /// Refuses to read a materialized view without data.
    fn check_populated(&self) -> Result<(), Error> {
        if !self.is_materialized_view() {
            return Ok(());
        }
        let view =
            catalog::materialized_definition(self.scope.sources.view.as_ref(), self.dataset.key())?;
        if view.is_none_or(|it| it.populated_at.is_some_and(|since| since <= self.dataset.at)) {
            return Ok(());
        }
        let name = self.dataset.name();
        let message = format!(
            "materialized view {name:?} has not been populated; use REFRESH MATERIALIZED VIEW"
        );
        Err(Error::refused("55000", message))
    }

    pub fn dataset(&self) -> &DatasetAt {
        &self.dataset
    }

    pub fn scope(&self) -> &QueryScope {
        &self.scope
    }

    /// Returns the files that a scan reads, and its rows including the deleted ones.
    pub fn files_and_rows(&self) -> Result<(Arc<FileList>, u64), Error> {
        let uncommitted = self.changes().map_or(0, |it| it.rows.len() as u64);
        if self.is_uncommitted() {
            return Ok((Arc::default(), uncommitted));
        }
        let Contents { files, deltas } = self.contents()?;
        let sealed = files.live.iter().filter_map(|it| it.attested()).map(|it| it.rows);
        let rows: u64 = sealed.chain(deltas.iter().map(|it| it.1.rows)).sum();
        Ok((files, rows + uncommitted))
    }

    /// Returns whether other nodes would see the same rows.
    pub fn is_committed(&self) -> bool {
        !self.is_uncommitted()
            && self.changes().is_none_or(ChangedRows::is_empty)
            && self.scope.pending.part_of(self.dataset.key()).is_none()
    }

    /// Returns whether a transaction has created the table or replaced all its rows.
    fn is_uncommitted(&self) -> bool {
        self.dataset.key().incarnation == Incarnation::UNMADE
            || self.changes().is_some_and(|changed| changed.is_all)
    }

    /// Returns the indexes that find rows by a column.
    pub fn indexes_on(&self, column: &str) -> Result<Vec<IndexRecord>, Error> {
        let mut indexes = catalog::usable_indexes(
            self.scope.sources.view.as_ref(),
            self.dataset.key(),
            &self.dataset.schema,
        )?;
        indexes.retain(|index| {
            segment_column(index, &self.dataset.schema).is_some_and(|it| it.name == column)
        });
        Ok(indexes)
    }

    /// Returns the table with a scan that uses an index, unless the session forbids that.
    pub fn searching(&self, search: IndexSearch) -> Option<Self> {
        self.scope.allows_indexes().then(|| Self { search: Some(Arc::new(search)), ..self.clone() })
    }

    /// Returns the table with a scan of which only the first rows in some orders are needed.
    #[must_use]
    pub fn with_first_rows(&self, first_rows: Vec<FirstRows>) -> Self {
        Self { first_rows, ..self.clone() }
    }

    /// Returns the table with the text columns among `names` as string views, if there is one. The
    /// filters of its scan may read them only in ways that [`comparing_views`] rewrites.
    pub fn with_views(&self, names: &[&str]) -> Option<Self> {
        let as_view = |field: &FieldRef| match *field.data_type() == DataType::Utf8
            && names.contains(&field.name().as_str())
        {
            true => Arc::new(Field::clone(field).with_data_type(DataType::Utf8View)),
            false => Arc::clone(field),
        };
        let fields: Fields = self.schema.fields().iter().map(as_view).collect();
        let schema = Arc::new(Schema::new_with_metadata(fields, self.schema.metadata().clone()));
        let is_changed = schema != self.schema && !self.scope.pending.shows_row_indexes;
        is_changed.then(|| Self { schema, ..self.clone() })
    }

    fn view_predicate(
        &self,
        state: &dyn Session,
        filters: &[Expr],
    ) -> PlanResult<Option<Arc<dyn PhysicalExpr>>> {
        let filter = conjunction(filters.iter().cloned());
        let Some(filter) = filter.filter(|_| self.schema != self.dataset.arrow) else {
            return Ok(None);
        };
        let is_view = |name: &str| {
            self.schema.field_with_name(name).is_ok_and(|it| *it.data_type() == DataType::Utf8View)
        };
        let schema = DFSchema::try_from(alluvium_rows::with_index(&self.schema))?;
        state.create_physical_expr(comparing_views(filter, is_view)?, &schema).map(Some)
    }

    /// Casts the columns of one part of a scan that it has not read as views itself.
    fn as_views(
        &self,
        part: Arc<dyn ExecutionPlan>,
        projection: &[usize],
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        let (found, mut columns, mut is_cast) = (part.schema(), Vec::new(), false);
        for (place, wanted) in projection.iter().map(|it| self.schema.field(*it)).enumerate() {
            let mut column: Arc<dyn PhysicalExpr> = Arc::new(Column::new(wanted.name(), place));
            if *wanted.data_type() == DataType::Utf8View
                && *found.field(place).data_type() == DataType::Utf8
            {
                (column, is_cast) = (cast(column, &found, DataType::Utf8View)?, true);
            }
            columns.push((column, wanted.name().clone()));
        }
        Ok(if is_cast { Arc::new(ProjectionExec::try_new(columns, part)?) } else { part })
    }

    /// Returns the name of the column that `*` leaves out, if it has one.
    pub fn hidden_column(&self) -> Result<Option<&'static str>, Error> {
        Ok(self.dataset.hidden_column(&self.scope.sources.view)?.map(|_| POSITION_COLUMN))
    }

    /// Returns the columns that tell its rows apart, if there are any.
    pub fn key_columns(&self) -> &[String] {
        if self.is_materialized_view() { &[] } else { &self.dataset.schema.key_columns }
    }

    fn contents(&self) -> Result<Contents, Error> {
        let (dataset, scope) = (&self.dataset, &self.scope);
        let Contents { mut files, mut deltas } = dataset.contents(&scope.sources.view)?;
        let part = scope.pending.part_of(dataset.key());
        if self.changes().is_some_and(ChangedRows::loses_files) || part.is_some() {
            Arc::make_mut(&mut files)
                .live
                .retain(|file| scope.pending.shows_file(dataset.key(), file.file));
        }
        if matches!(part, Some(Part::File(_) | Part::Uncommitted))
            || self.changes().is_some_and(|it| it.loses_unsealed)
        {
            deltas.clear();
        }
        Ok(Contents { files, deltas })
    }

    fn plan(
        &self,
        state: &dyn Session,
        projection: Vec<usize>,
        predicate: Option<&Arc<dyn PhysicalExpr>>,
    ) -> PlanResult<Vec<Arc<dyn ExecutionPlan>>> {
        let (dataset, scope) = (&self.dataset, &self.scope);
        let Contents { files, deltas } = self.contents()?;
        let (total, matching) =
            (files.live.len(), scope.file_statistics.matching(dataset, &files.live, predicate));
        let mut files = dataset.records(&scope.sources.view, matching)?;
        // For the error of a read, which knows a file only by its key.
        let owners = BTreeSet::from_iter(files.iter().map(|file| file.owner(dataset.key())));
        scope.stats.note_owners(owners, dataset.name());
        let partitions = state.config().target_partitions();
        let is_pinned = scope.pins.wants(scope.sources.view.as_ref(), dataset.key())?;
        let projected = &projection;
        // A transaction's deletes, and index searches, read keys in the table's own types.
        let is_plain = self.search.is_none()
            && scope.pending.of(dataset.key()).is_none()
            && !scope.pending.shows_row_indexes;
        let views = Some(&self.schema).filter(|schema| is_plain && **schema != dataset.arrow);
        let scan = FileScan {
            dataset,
            scope,
            projection: projected,
            predicate,
            partitions,
            is_pinned,
            views: views.map(|schema| (schema, self.view_predicate.as_ref())),
        };
        let pruned = total - files.len();
        let mut parts = match &self.search {
            Some(search) => index::plan(state, &scan, search, &mut files)?,
            None => Vec::new(),
        };
        parts.extend(scan.plan(&files, pruned)?);
        let columns = projection.clone();
        // Deltas are pruned by what this node has cached, and all nodes must get the same plan.
        let is_divisible = state.config().get_extension::<shares::Divisible>().is_some();
        let predicate = predicate.filter(|_| !is_divisible);
        let scan = LogScan { dataset, scope, projection: columns, predicate, partitions };
        parts.extend(scan.plan(deltas)?);
        if is_divisible {
            parts = parts
                .into_iter()
                .map(|it| shares::padded(it, partitions))
                .collect::<PlanResult<_>>()?;
        }
        if parts.is_empty() {
            // So that EXPLAIN says at which index there is nothing, and of how many files.
            parts.push(empty_scan(dataset, scope, projection, total)?);
        }
        Ok(parts)
    }

    /// Returns the transaction's changes, unless the scan reads the past.
    fn changes(&self) -> Option<&ChangedRows> {
        self.scope.pending.of(self.dataset.key()).filter(|_| self.dataset.at == self.scope.at)
    }

    /// Returns a plan with the committed rows that the query needs, if a lookup finds them.
    async fn looked_up(
        &self,
        state: &dyn Session,
        filters: &[Expr],
        projection: &[usize],
    ) -> PlanResult<Option<Arc<dyn ExecutionPlan>>> {
        let (scope, table, first_rows) = (&*self.scope, &*self.dataset, &self.first_rows[..]);
        let is_restricted = scope.pending.part_of(table.key()).is_some()
            || (self.search.is_none() && !(filters.is_empty() && first_rows.is_empty()));
        if !is_restricted {
            scope.stats.note_scan(self.reference, None);
            return Ok(None);
        }
        let (indexes, changes) =
            (&probes::indexes(table, scope.sources.view.as_ref())?, self.changes());
        let scan = by_key::Scan { scope, table, indexes, changes, projection, filters, first_rows };
        let (keys, choice) = scan.choose();
        // A probe can miss on one node, and all nodes must get the same plan.
        let is_divisible = state.config().get_extension::<shares::Divisible>().is_some();
        let choice = choice.filter(|_| !self.is_uncommitted() && (keys.is_some() || !is_divisible));
        scope.stats.note_scan(self.reference, keys.or_else(|| scan.streams()));
        Ok(match choice.filter(Choice::beats_pruning) {
            Some(choice) => by_key::plan(&scan, &choice, state).await.ok(),
            None => None,
        })
    }

    /// Returns the rows of the log at the index, with what a transaction changed laid over them.
    fn parts(
        &self,
        state: &dyn Session,
        projection: &[usize],
        predicate: Option<&Arc<dyn PhysicalExpr>>,
        looked_up: Option<Arc<dyn ExecutionPlan>>,
    ) -> PlanResult<Vec<Arc<dyn ExecutionPlan>>> {
        let dataset = &self.dataset;
        let changed = self.changes();
        let mut parts = match changed.filter(|changed| !changed.hidden.is_empty()) {
            _ if self.is_uncommitted() || looked_up.is_some() => Vec::from_iter(looked_up),
            None => self.plan(state, projection.to_vec(), predicate)?,
            Some(changed) => self.without(&changed.hidden, state, projection, predicate)?,
        };
        let part = self.scope.pending.part_of(dataset.key());
        let changed = changed.filter(|_| !matches!(part, Some(Part::File(_) | Part::Unsealed)));
        if let Some(ChangedRows { rows, .. }) = changed.filter(|changed| !changed.rows.is_empty()) {
            parts.push(spooled::plan(rows, &dataset.arrow, projection)?);
        }
        Ok(parts)
    }

    /// Returns the rows of the log without those that have one of the keys.
    fn without(
        &self,
        hidden: &Arc<BTreeSet<Vec<u8>>>,
        state: &dyn Session,
        projection: &[usize],
        predicate: Option<&Arc<dyn PhysicalExpr>>,
    ) -> PlanResult<Vec<Arc<dyn ExecutionPlan>>> {
        let arrow = &self.dataset.arrow;
        let (mut read, mut keys) = (projection.to_vec(), Vec::new());
        for name in &self.dataset.schema.key_columns {
            let column = arrow.index_of(name)?;
            let place = read.iter().position(|read| *read == column).unwrap_or_else(|| {
                read.push(column);
                read.len() - 1
            });
            keys.push(Arc::new(Column::new(name, place)) as Arc<dyn PhysicalExpr>);
        }
        let wanted = projection.iter().enumerate().map(|(place, column)| {
            let name = arrow.field(*column).name();
            (Arc::new(Column::new(name, place)) as Arc<dyn PhysicalExpr>, name.clone())
        });
        let wanted: Vec<_> = wanted.collect();
        let left = |part: Arc<dyn ExecutionPlan>| {
            let is_left = Arc::new(NotHidden::new(&self.dataset, hidden, keys.clone())?);
            let left = Arc::new(FilterExec::try_new(is_left, part)?);
            Ok(Arc::new(ProjectionExec::try_new(wanted.clone(), left)?) as Arc<dyn ExecutionPlan>)
        };
        self.plan(state, read, predicate)?.into_iter().map(left).collect()
    }
}

impl TableProvider for DatasetTable {
    fn schema(&self) -> SchemaRef {
        if self.is_whole { Arc::clone(&self.schema) } else { self.dataset.shown(&self.schema) }
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> PlanResult<Vec<TableProviderFilterPushDown>> {
        // Statistics rule out files, row groups and pages; rows are filtered above the scan.
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    delegate_scan!(DatasetTable);
}

impl DatasetTable {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        _limit: Option<usize>,
    ) -> PlanResult<Arc<dyn ExecutionPlan>> {
        self.check_populated()?;
        let all = || (0..self.schema().fields().len()).collect();
        let projection = projection.cloned().unwrap_or_else(all);
        let schema = DFSchema::try_from(Arc::clone(&self.dataset.arrow_with_index))?;
        let predicate = conjunction(filters.iter().cloned())
            .map(|filter| state.create_physical_expr(filter, &schema))
            .transpose()?;
        let looked_up = self.looked_up(state, filters, &projection).await?;
        let searching = match (&looked_up, &self.search) {
            (None, None) => lookup::choose(self, filters)?.and_then(|it| self.searching(it)),
            (Some(_), _) | (None, Some(_)) => None,
        };
        let view_predicate = self.view_predicate(state, filters)?;
        let table = Self { view_predicate, ..searching.unwrap_or_else(|| self.clone()) };
        let parts = table.parts(state, &projection, predicate.as_ref(), looked_up)?;
        let parts = parts.into_iter().map(|part| self.as_views(part, &projection));
        let mut parts = parts.collect::<PlanResult<Vec<_>>>()?;
        match (parts.pop(), parts.is_empty()) {
            (None, _) => {
                let empty = Arc::new(self.schema.project(&projection)?);
                Ok(Arc::new(EmptyExec::new(empty)))
            }
            (Some(only), true) => Ok(only),
            (Some(last), false) => {
                parts.push(last);
                UnionExec::try_new(parts)
            }
        }
    }
}
