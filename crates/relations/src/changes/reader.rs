//! Turns the changes of a range into rows, one entry after the other.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, RecordBatch, RecordBatchOptions, StringArray, UInt64Array,
};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{Schema as ArrowSchema, SchemaRef};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::execute_stream;
use futures::{StreamExt, TryStreamExt, stream};

use alluvium_rows::vector::batch_rows;
use alluvium_rows::{adapt, slice_bytes};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::{DatasetAt, with_schema};
use alluvium_scan::table::search_exec::{Batches, Plan, Search};
use alluvium_scan::table::whole_file;
use alluvium_semantics::error::Error;
use alluvium_state_machine::catalog::TableChange;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{LogIndex, Schema};

use super::deleted::{DeletedAt, DoomedRows, Row, gather};
use super::rewrite::{Rewrite, Selection};

/// The rows and bytes up to which small entries are joined into one batch.
const JOINED_ROWS: usize = 1_024;
const JOINED_BYTES: u64 = 1024 * 1024;

/// Rows that the table had before the range. Without any, the plan's input has them.
pub(super) struct Before {
    pub(super) schema: Schema,
    pub(super) rows: Vec<RecordBatch>,
}

/// The changes of a table above `after`, up to the index of `dataset`.
pub(super) struct ChangeScan {
    pub(super) dataset: Arc<DatasetAt>,
    pub(super) scope: Arc<QueryScope>,
    /// All columns of the feed.
    pub(super) schema: SchemaRef,
    pub(super) projection: Vec<usize>,
    pub(super) after: LogIndex,
    pub(super) changes: Vec<(LogIndex, TableChange)>,
    /// The rows of the deltas among `changes`. It is no input, which the optimizer could reorder.
    pub(super) deltas: Plan,
    pub(super) deleted_at: DeletedAt,
    pub(super) before: Option<Before>,
}

impl fmt::Display for ChangeScan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "dataset={}, after={}, index={}",
            self.dataset.name(),
            self.after,
            self.dataset.at
        )
    }
}

impl Search for ChangeScan {
    fn name(&self) -> &'static str {
        "ChangeScanExec"
    }

    fn run(self: Arc<Self>, inputs: Vec<Plan>, context: Arc<TaskContext>) -> Batches {
        let batches = |reader: Reader| {
            stream::try_unfold(reader, |mut reader| async move {
                Ok::<_, DataFusionError>(reader.next_batch().await?.map(|batch| (batch, reader)))
            })
        };
        stream::once(Reader::new(self, inputs, context)).map_ok(batches).try_flatten().boxed()
    }
}

impl ChangeScan {
    /// Returns a row of the table's columns, all NULL.
    fn null_row(&self) -> PlanResult<RecordBatch> {
        let mut nullable = self.dataset.schema.clone();
        nullable.fields.iter_mut().for_each(|field| field.nullable = true);
        let (none, one) =
            (Arc::new(ArrowSchema::empty()), RecordBatchOptions::new().with_row_count(Some(1)));
        let row = RecordBatch::try_new_with_options(none, Vec::new(), &one)?;
        let empty = Schema { fields: Vec::new(), key_columns: Vec::new() };
        Ok(adapt(&row, &empty, &nullable).map_err(Error::rows)?)
    }

    fn labelled(&self, index: LogIndex, kind: &str, rows: &RecordBatch) -> PlanResult<RecordBatch> {
        let count = rows.num_rows();
        let mut columns: Vec<ArrayRef> = vec![
            Arc::new(UInt64Array::from_value(index.0, count)),
            Arc::new(StringArray::from_iter_values(std::iter::repeat_n(kind, count))),
        ];
        columns.extend_from_slice(&rows.columns()[..self.dataset.schema.shown_fields().len()]);
        Ok(RecordBatch::try_new(Arc::clone(&self.schema), columns)?)
    }
}

/// Returns rows of another schema with the columns of a table.
pub(super) fn adapted(
    rows: &RecordBatch,
    own: &Schema,
    table: &DatasetAt,
) -> PlanResult<RecordBatch> {
    let adapted = adapt(rows, own, &table.schema).map_err(Error::rows)?;
    // Without the hidden index column.
    let columns = Vec::from_iter(0..table.schema.fields.len());
    Ok(with_schema(&table.arrow, &adapted.project(&columns)?)?)
}

/// Returns all rows of a file with the columns of a table.
pub(super) async fn file_rows(
    table: &Arc<DatasetAt>,
    scope: &QueryScope,
    (file, index): (&FileRecord, LogIndex),
) -> PlanResult<Batches> {
    let own = table.schema_version(&scope.sources.view, file.schema_version)?;
    let (rows, table) = (whole_file::open(table, scope, (file, index)).await?, Arc::clone(table));
    Ok(rows
        .map(move |rows| {
            adapted(
                &rows.map_err(|source| whole_file::failed(&table, index, source))?,
                &own,
                &table,
            )
        })
        .boxed())
}

/// What is left of the change that is being read.
enum Rest {
    Nothing,
    /// In reverse order.
    Deleted(Vec<Row>),
    File(Batches),
    Removed(Batches),
    /// So many rows of the stream of deltas.
    Delta(u64),
}

struct Reader {
    scan: Arc<ChangeScan>,
    doomed: DoomedRows,
    deltas: SendableRecordBatchStream,
    /// Rows of `deltas` that belong to later entries.
    unread: Option<RecordBatch>,
    /// The position of the next change.
    next: usize,
    index: LogIndex,
    rest: Rest,
    /// The new ones among the rows that this entry adds, if it also adds copies.
    new_rows: Option<Selection>,
    context: Arc<TaskContext>,
}

impl Reader {
    async fn new(
        scan: Arc<ChangeScan>,
        inputs: Vec<Plan>,
        context: Arc<TaskContext>,
    ) -> PlanResult<Self> {
        let (index, deleted_at) = (scan.after, Arc::clone(&scan.deleted_at));
        let mut doomed = DoomedRows::new(&scan.dataset.schema, deleted_at, &context)?;
        if let Some(Before { schema, rows }) = &scan.before {
            for rows in rows {
                doomed.add(&adapted(rows, schema, &scan.dataset)?, index)?;
            }
            for input in inputs {
                let mut all = execute_stream(input, Arc::clone(&context))?;
                while let Some(rows) = all.try_next().await? {
                    doomed.add(&adapted(&rows, schema, &scan.dataset)?, index)?;
                }
            }
        }
        let deltas = scan.deltas.execute(0, Arc::clone(&context))?;
        Ok(Self {
            scan,
            doomed,
            deltas,
            unread: None,
            next: 0,
            index,
            rest: Rest::Nothing,
            new_rows: None,
            context,
        })
    }

    async fn next_batch(&mut self) -> PlanResult<Option<RecordBatch>> {
        let (mut parts, mut rows, mut bytes) = (Vec::new(), 0, 0);
        while rows < JOINED_ROWS
            && bytes < JOINED_BYTES
            && let Some(part) = self.next_part().await?
        {
            (rows, bytes) = (rows + part.num_rows(), bytes + slice_bytes(&part));
            parts.extend((0 < part.num_rows()).then_some(part));
        }
        if parts.is_empty() {
            return Ok(None);
        }
        Ok(Some(concat_batches(&self.scan.schema, &parts)?.project(&self.scan.projection)?))
    }

    async fn next_part(&mut self) -> PlanResult<Option<RecordBatch>> {
        let scan = Arc::clone(&self.scan);
        loop {
            if let Some(part) = self.next_of_rest().await? {
                return Ok(Some(part));
            }
            let Some((index, change)) = scan.changes.get(self.next) else { return Ok(None) };
            self.new_rows.take_if(|_| self.index < *index);
            (self.next, self.index, self.rest) = (self.next + 1, *index, Rest::Nothing);
            let marker = |kind| scan.labelled(*index, kind, &scan.null_row()?).map(Some);
            self.rest = match change {
                TableChange::Create => return marker("create"),
                TableChange::Schema => return marker("schema"),
                TableChange::Erase => return marker("erase"),
                TableChange::Truncate => {
                    self.doomed.clear();
                    return marker("truncate");
                }
                TableChange::Delete(keys) => {
                    Rest::Deleted(self.doomed.take(keys).into_iter().rev().collect())
                }
                TableChange::File(file) => {
                    Rest::File(file_rows(&scan.dataset, &scan.scope, (file, *index)).await?)
                }
                TableChange::Remove(file) => {
                    Rest::Removed(file_rows(&scan.dataset, &scan.scope, (file, *index)).await?)
                }
                TableChange::Rewrite { files, is_all } => {
                    let rewrite = Rewrite::new(&scan, *index, &self.context)?;
                    let (deleted, new_rows) = Box::pin(rewrite.compare(files, *is_all)).await?;
                    self.new_rows = Some(new_rows);
                    Rest::Removed(deleted)
                }
                TableChange::Delta(delta) => Rest::Delta(delta.rows),
            };
        }
    }

    async fn next_of_rest(&mut self) -> PlanResult<Option<RecordBatch>> {
        let inserted = match &mut self.rest {
            Rest::Nothing | Rest::Delta(0) => None,
            Rest::Deleted(rows) if rows.is_empty() => None,
            Rest::Deleted(rows) => {
                let count = batch_rows(&self.scan.dataset.arrow, JOINED_ROWS).min(rows.len());
                let first: Vec<Row> = rows.drain(rows.len() - count..).rev().collect();
                return self.scan.labelled(self.index, "delete", &gather(&first)?).map(Some);
            }
            Rest::Removed(batches) => {
                let rows = batches.try_next().await?;
                rows.iter().try_for_each(|rows| self.doomed.remove(rows))?;
                return rows
                    .map(|rows| self.scan.labelled(self.index, "delete", &rows))
                    .transpose();
            }
            Rest::File(batches) => batches.try_next().await?,
            Rest::Delta(left) => {
                let batch = match self.unread.take() {
                    Some(batch) => Some(batch),
                    None => self.deltas.try_next().await?,
                };
                let Some(batch) = batch else {
                    let (dataset, index) = (self.scan.dataset.name().to_owned(), self.index);
                    return Err(Error::DeltaGone { dataset, index }.into());
                };
                let count = batch.num_rows().min(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= count as u64;
                self.unread = Some(batch.slice(count, batch.num_rows() - count))
                    .filter(|it| 0 < it.num_rows());
                Some(batch.slice(0, count))
            }
        };
        let Some(rows) = inserted else { return Ok(None) };
        let rows = match &mut self.new_rows {
            Some(selection) => selection.next(&rows)?,
            None => rows,
        };
        self.doomed.add(&rows, self.index)?;
        self.scan.labelled(self.index, "insert", &rows).map(Some)
    }
}
