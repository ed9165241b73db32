//! The steps of a kept plan, and one run of them.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::{
    SortColumn, SortOptions, concat_batches, filter_record_batch, lexsort_to_indices,
    take_record_batch,
};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::{ColumnarValue, Expr, lit};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use alluvium_relations::view::redaction::Redactor;
use alluvium_scan::key_lookup::{BYTES_MAX, Miss};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::with_schema;
use alluvium_scan::stats::{ReadNames, ScanKeys};
use alluvium_scan::table::KeptScan;
use alluvium_sql::parser::SlotValue;
use alluvium_stdx::HashSet;
use alluvium_types::LogIndex;

use super::aggregate::Aggregation;
use super::join::Join;
use super::unnest::Unnest;
use super::value::{Value, filled};

/// How often one run may count the input of a limit. Each time it runs the joins below that.
const COUNTS_MAX: usize = 32;

/// One row without columns.
pub(super) static UNIT: LazyLock<RecordBatch> = LazyLock::new(|| {
    let one = RecordBatchOptions::new().with_row_count(Some(1));
    RecordBatch::try_new_with_options(Schema::empty().into(), Vec::new(), &one)
        .expect("it is valid")
});

#[derive(Debug)]
pub(crate) struct KeptPlan {
    /// It is valid while this is the last change of a definition.
    pub(super) defined_at: LogIndex,
    /// The slots after those of the statement. Each reads only earlier ones.
    pub(super) computed: Vec<Computed>,
    pub(super) rows: Pipeline,
    /// The number of its joins.
    pub(super) joins: usize,
    /// The columns of its result.
    pub(super) schema: SchemaRef,
    pub(super) read: ReadNames,
    /// Whether a function of it could take much time or memory, even for few rows.
    pub(crate) is_heavy: bool,
    /// The size of its largest literal.
    pub(super) literal_bytes: usize,
}

#[derive(Debug)]
pub(super) enum Computed {
    /// It depends only on the statement.
    Constant(Value),
    Value(Value),
    /// In a time zone.
    Now(Option<Arc<str>>),
    Subquery(Pipeline),
}

#[derive(Debug)]
pub(super) struct Pipeline {
    pub(super) source: Source,
    pub(super) steps: Vec<Step>,
}

#[derive(Debug)]
pub(super) enum Source {
    Rows(RecordBatch),
    Scan {
        scan: Box<KeptScan>,
        filters: Vec<Expr>,
        /// Columns that have one of the outer values of a join.
        joined: Vec<(Expr, Keys)>,
    },
    Union(Vec<Pipeline>, SchemaRef),
    Join(Box<Join>),
}

/// The number of a join, and the position of one of its keys.
pub(super) type Keys = (usize, usize);

#[derive(Debug)]
pub(super) enum Step {
    Filter(Value),
    Project(Vec<Value>, SchemaRef),
    Sort(Vec<(Value, SortOptions)>),
    Limit { skip: usize, fetch: Option<usize> },
    Aggregate(Aggregation),
    Unnest(Unnest),
    Redact(Redactor),
}

/// The values of the slots that are known before a run. The others are NULL.
#[derive(Debug, Clone)]
pub(crate) struct Slots(Vec<ScalarValue>);

pub(super) struct Run<'a> {
    scope: &'a QueryScope,
    may_block: bool,
    pub(super) values: Vec<ScalarValue>,
    /// For each join whose inner side runs, the values of each key on its outer side.
    pub(super) outer: Vec<Vec<ArrayRef>>,
    /// The largest value that a step can copy into each row.
    constant_bytes: usize,
    scans: Vec<ScanKeys>,
    /// The input of the nearest operator that may need only its first rows.
    limited: Option<(&'a Source, &'a [Step])>,
    /// While that input is counted: the scan that it is counted for, and the rows of that.
    given: Option<(&'a KeptScan, RecordBatch)>,
    /// Shared with the runs that count.
    counts: &'a AtomicUsize,
}

fn scalar(value: ColumnarValue) -> Result<ScalarValue, Miss> {
    match value {
        ColumnarValue::Scalar(value) => Ok(value),
        ColumnarValue::Array(one) => Ok(ScalarValue::try_from_array(&one, 0)?),
    }
}

pub(super) fn batch(
    schema: &SchemaRef,
    columns: Vec<ArrayRef>,
    rows: usize,
) -> Result<RecordBatch, Miss> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}

/// Fails for more than a step may hold. No memory pool accounts for that.
pub(super) fn check_bytes(bytes: usize) -> Result<(), Miss> {
    if bytes as u64 <= BYTES_MAX { Ok(()) } else { Err(Miss::NeedsScan) }
}

/// Returns the condition that a column, given under a cast to its own type, has one of some values.
pub(super) fn among(column: &Expr, values: &ArrayRef) -> Result<InList, Miss> {
    let Expr::Cast(column) = column else { unreachable!("it has the type of the column") };
    // A value that the column cannot hold becomes NULL, and matches no row.
    let values = arrow::compute::cast(values, column.field.data_type())?;
    let (mut list, mut seen) = (Vec::new(), HashSet::default());
    for row in (0..values.len()).filter(|row| values.is_valid(*row)) {
        let value = ScalarValue::try_from_array(&values, row)?;
        list.extend(seen.insert(value.clone()).then(|| lit(value)));
    }
    Ok(InList::new(column.expr.clone(), list, false))
}

impl KeptPlan {
    /// Computes what depends only on the statement. Returns `None` if that fails.
    pub(crate) fn slots(&self, given: &[SlotValue]) -> Option<Slots> {
        let mut values = Vec::with_capacity(given.len() + self.computed.len());
        values.extend(given.iter().map(|it| match it {
            SlotValue::Integer(number) => ScalarValue::from(*number),
            SlotValue::Text(text) => ScalarValue::from(text.as_str()),
        }));
        for computed in &self.computed {
            values.push(match computed {
                Computed::Constant(value) => scalar(value.evaluate(&UNIT, &values).ok()?).ok()?,
                _ => ScalarValue::Null,
            });
        }
        Some(Slots(values))
    }

    pub(crate) fn is_current(&self, scope: &QueryScope) -> bool {
        super::cache::defined_at(scope) == Some(self.defined_at)
    }

    /// Returns the result. Only then does it note what it has read.
    pub(crate) async fn run(
        &self,
        Slots(values): Slots,
        scope: &QueryScope,
        may_block: bool,
    ) -> Result<RecordBatch, Miss> {
        let (first, outer) = (values.len() - self.computed.len(), vec![Vec::new(); self.joins]);
        let constant_bytes =
            values.iter().map(ScalarValue::size).fold(self.literal_bytes, usize::max);
        let ((scans, limited, given), counts) = (Default::default(), &AtomicUsize::new(0));
        let mut run =
            Run { scope, may_block, values, outer, constant_bytes, scans, limited, given, counts };
        for (nth, computed) in self.computed.iter().enumerate() {
            let value = match computed {
                Computed::Constant(_) => continue,
                Computed::Value(value) => scalar(value.evaluate(&UNIT, &run.values)?)?,
                Computed::Now(zone) => {
                    let now_ms =
                        scope.pending.now_ms.unwrap_or_else(|| scope.sources.clock.wall_ms());
                    ScalarValue::TimestampNanosecond(
                        i64::try_from(now_ms)?.checked_mul(1_000_000),
                        zone.clone(),
                    )
                }
                Computed::Subquery(rows) => match run.rows(rows).await? {
                    rows if rows.num_rows() == 0 => {
                        ScalarValue::try_from(rows.column(0).data_type())?
                    }
                    rows if rows.num_rows() == 1 => ScalarValue::try_from_array(rows.column(0), 0)?,
                    _ => return Err(Miss::NeedsScan),
                },
            };
            run.constant_bytes = run.constant_bytes.max(value.size());
            run.values[first + nth] = value;
        }
        let result = with_schema(&self.schema, &run.rows(&self.rows).await?)?;
        scope.stats.note_read(&self.read, run.scans);
        Ok(result)
    }
}

impl<'a> Run<'a> {
    pub(super) fn rows(&mut self, rows: &'a Pipeline) -> BoxFuture<'_, Result<RecordBatch, Miss>> {
        self.through(&rows.source, &rows.steps)
    }

    fn through(
        &mut self,
        source: &'a Source,
        steps: &'a [Step],
    ) -> BoxFuture<'_, Result<RecordBatch, Miss>> {
        async move {
            let limits =
                |it| matches!(it, &Step::Sort(_) | Step::Limit { .. } | Step::Aggregate(_));
            let enclosing = self.limited;
            self.limited =
                steps.iter().position(limits).map(|it| (source, &steps[..it])).or(enclosing);
            let rows = self.source(source).await?;
            self.limited = enclosing;
            steps.iter().try_fold(rows, |rows, step| self.step(step, rows))
        }
        .boxed()
    }

    /// Returns how many rows the operator that limits a scan gets from some rows of it.
    async fn count(&self, scan: &'a KeptScan, rows: Vec<RecordBatch>) -> Result<usize, Miss> {
        let may_count = self.counts.fetch_add(1, Ordering::Relaxed) < COUNTS_MAX;
        let (source, steps) = self.limited.filter(|_| may_count).ok_or(Miss::NeedsScan)?;
        let (values, outer) = (self.values.clone(), self.outer.clone());
        let given = Some((scan, scan.concat(rows)?));
        let mut trial = Self { values, outer, scans: Vec::new(), given, ..*self };
        Ok(trial.through(source, steps).await?.num_rows())
    }

    async fn source(&mut self, source: &'a Source) -> Result<RecordBatch, Miss> {
        match source {
            Source::Rows(rows) => Ok(rows.clone()),
            Source::Scan { scan, filters, joined } => {
                if let Some((_, rows)) = self.given.take_if(|it| std::ptr::eq(it.0, &**scan)) {
                    return Ok(rows);
                }
                let (rows, keys) = match self.filters(filters, joined)? {
                    Some(filters) => {
                        let run = &*self;
                        let count = |rows| run.count(scan, rows).boxed();
                        scan.rows(self.scope, &filters, &count, self.may_block).await?
                    }
                    None => scan.nothing(),
                };
                self.scans.push(keys);
                Ok(rows)
            }
            Source::Union(inputs, schema) => {
                let (mut all, mut bytes) = (Vec::with_capacity(inputs.len()), 0);
                for input in inputs {
                    let rows = self.rows(input).await?;
                    bytes += rows.get_array_memory_size();
                    check_bytes(bytes)?;
                    all.push(rows);
                }
                Ok(concat_batches(schema, &all)?)
            }
            Source::Join(join) => join.run(self).await,
        }
    }

    /// Returns the filters of a scan with their values, unless the outer side of a join has none.
    fn filters(
        &self,
        filters: &[Expr],
        joined: &[(Expr, Keys)],
    ) -> Result<Option<Vec<Expr>>, Miss> {
        let filled = filters.iter().map(|it| filled(it, |slot, _| Ok(self.values[slot].clone())));
        let mut all = filled.collect::<Result<Vec<_>, _>>()?;
        for (column, (join, key)) in joined {
            let condition = among(column, &self.outer[*join][*key])?;
            if condition.list.is_empty() {
                return Ok(None);
            }
            all.push(Expr::InList(condition));
        }
        Ok(Some(all))
    }

    pub(super) fn filter(
        &self,
        condition: &Value,
        rows: &RecordBatch,
    ) -> Result<RecordBatch, Miss> {
        let passes = condition.array(rows, &self.values)?;
        let passes = passes.as_boolean_opt().ok_or(Miss::NeedsScan)?;
        match passes.true_count() == rows.num_rows() {
            true => Ok(rows.clone()),
            false => Ok(filter_record_batch(rows, passes)?),
        }
    }

    pub(super) fn arrays<'v>(
        &self,
        list: impl IntoIterator<Item = &'v Value>,
        rows: &RecordBatch,
    ) -> Result<Vec<ArrayRef>, Miss> {
        let mut bytes = 0;
        let array = |value: &Value| {
            let array = value.array(rows, &self.values)?;
            if !matches!(value, Value::Column(_)) {
                bytes += array.get_buffer_memory_size();
                check_bytes(bytes)?;
            }
            Ok(array)
        };
        list.into_iter().map(array).collect()
    }

    fn step(&self, step: &Step, rows: RecordBatch) -> Result<RecordBatch, Miss> {
        let count = rows.num_rows();
        check_bytes(count * self.constant_bytes)?;
        match step {
            Step::Filter(_) | Step::Sort(_) if count == 0 => Ok(rows),
            Step::Filter(condition) => self.filter(condition, &rows),
            Step::Project(_, schema) if count == 0 => {
                Ok(RecordBatch::new_empty(Arc::clone(schema)))
            }
            Step::Project(list, schema) => batch(schema, self.arrays(list, &rows)?, count),
            Step::Sort(keys) => {
                let arrays = self.arrays(keys.iter().map(|it| &it.0), &rows)?.into_iter().zip(keys);
                let keys = arrays.map(|(values, key)| SortColumn { values, options: Some(key.1) });
                let order = lexsort_to_indices(&Vec::from_iter(keys), None)?;
                match order.values().is_sorted() {
                    true => Ok(rows),
                    false => Ok(take_record_batch(&rows, &order)?),
                }
            }
            Step::Limit { skip, fetch } => {
                let skip = count.min(*skip);
                Ok(rows.slice(skip, fetch.unwrap_or(count).min(count - skip)))
            }
            Step::Aggregate(aggregation) => aggregation.run(self, &rows),
            Step::Unnest(unnest) => unnest.run(&rows),
            Step::Redact(redactor) => Ok(redactor.show(&rows)?),
        }
    }
}
