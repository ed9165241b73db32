//! Conversion of incoming rows to the columns and types of a table, for `INSERT`, `UPDATE` and
//! `COPY`.

use alluvium_query::SqlMode;
use std::sync::Arc;

use alluvium_query::{Change, NewRows, Pending, Statement};
use alluvium_rows::{slice_bytes, vector};
use alluvium_state_machine::Previewed;
use alluvium_types::TEMPORARY_SCHEMA;
use arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, new_null_array};
use arrow::compute::concat_batches;
use arrow::datatypes::{Field, SchemaRef};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};

use crate::api::Caller;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::query::SqlExecutor;
use crate::sql::transaction::Isolation;
use crate::tables::ddl::Tables;
use crate::tables::defaults::{COMPUTED_BYTES_MAX, SizedDefaults, assigned, for_defaults};
use crate::tables::rounding::RoundingCheck;

/// The target table and columns of a `COPY`.
#[derive(Debug, Clone)]
pub struct Intake {
    name: String,
    columns: Vec<String>,
    schema: SchemaRef,
    defaults: SizedDefaults,
    mode: SqlMode,
    rounding: RoundingCheck,
    /// What they are evaluated with.
    seen: Arc<Pending>,
}

impl Intake {
    pub(crate) fn new(
        target: &Target,
        columns: &[String],
        executor: &SqlExecutor,
        pending: &Pending,
    ) -> Result<Self, Error> {
        let view = Previewed::new(executor.cx.view(), pending.catalog.as_ref());
        Ok(Self {
            name: target.record.name.to_string(),
            columns: columns.to_vec(),
            schema: alluvium_rows::to_arrow(&target.schema),
            defaults: SizedDefaults::of(&executor.tables, &pending.catalog, target, columns)?,
            rounding: executor.tables.rounding_check(&view, target)?,
            seen: Arc::new(for_defaults(pending)),
            mode: pending.mode(&view)?,
        })
    }

    /// Returns whether a retry may get other values from the defaults.
    pub(crate) fn may_vary(&self) -> bool {
        self.defaults.defaults.may_vary()
    }

    /// Returns whether the table is temporary. Only a transaction can append to one.
    #[must_use]
    pub fn is_temporary(&self) -> bool {
        is_temporary(&self.name)
    }

    /// Returns the table's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the columns that the input provides.
    #[must_use]
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Returns the fields of those columns.
    #[must_use]
    pub fn fields(&self) -> Vec<&Field> {
        let found = "an INSERT found it there";
        let field = |name: &String| self.schema.field_with_name(name).expect(found);
        self.columns.iter().map(field).collect()
    }

    /// Parses text values into rows of the table. Vectors are parsed when the rows are appended.
    ///
    /// # Errors
    /// [`StatementFault::NotAValue`] if a value is invalid for its column's type.
    pub fn rows(&self, texts: &RecordBatch) -> Result<RecordBatch, Error> {
        self.rounding.check_all(&self.columns, texts.columns())?;
        placed(texts, &self.columns, &self.schema, &self.mode)
    }

    /// Returns values for its columns as rows of its table, with the defaults of the other columns.
    /// Those may be large, so the rows come in slices.
    pub(crate) fn complete(
        &self,
        tables: &Tables,
        given: RecordBatch,
    ) -> BoxStream<'static, Result<RecordBatch, Error>> {
        let start = (self.clone(), tables.clone(), Some(given));
        let slices = stream::try_unfold(start, |(mut intake, tables, rest)| async move {
            let Some(rest) = rest else { return Ok::<_, Error>(None) };
            let all = rest.num_rows();
            let count = vector::batch_rows(&intake.schema, intake.defaults.rows_max()).min(all);
            let rows = intake.complete_slice(&tables, &rest.slice(0, count)).await?;
            let rest = (count < all).then(|| rest.slice(count, all - count));
            Ok(Some((rows, (intake, tables, rest))))
        });
        slices.boxed()
    }

    async fn complete_slice(
        &mut self,
        tables: &Tables,
        given: &RecordBatch,
    ) -> Result<RecordBatch, Error> {
        let Self { columns, schema, defaults, seen, mode, rounding, .. } = self;
        let (found, expected) = (given.num_columns(), columns.len());
        if found != expected {
            return Err(StatementFault::ColumnCount { found, expected }.into());
        }
        rounding.check_all(columns, given.columns())?;
        if defaults.defaults.is_empty() || given.num_rows() == 0 {
            return placed(given, columns, schema, mode);
        }
        let mut values = defaults.values(tables, given.num_rows(), seen).await?;
        values.iter().try_for_each(|(name, own)| rounding.check(name, own))?;
        values.splice(0..0, columns.iter().cloned().zip(given.columns().iter().cloned()));
        let all = Vec::from_iter(values.iter().map(|(name, _)| name.clone()));
        let values = RecordBatch::try_from_iter(values).map_err(alluvium_rows::Error::from)?;
        placed(&values, &all, schema, mode)
    }
}

impl SqlExecutor {
    pub(crate) fn intake<'a>(
        &'a self,
        insert: &'a Statement,
    ) -> BoxFuture<'a, Result<Intake, Error>> {
        Box::pin(async move {
            let mut pending = self.pending();
            Arc::make_mut(&mut pending).is_copy = true;
            let (at, change) = self.plan_change_over(insert, &pending).await?;
            let new = new_rows(change);
            if is_temporary(&new.name) {
                let transaction = self.begin(Caller::default(), Isolation::Snapshot).await?;
                return transaction.intake(insert).await;
            }
            let target = self.proposer.current_target(&new.name, None, at)?;
            Intake::new(&target, &new.columns, self, &pending)
        })
    }

    /// As [`Intake::complete`], in one batch of limited size.
    pub(crate) async fn complete_rows(
        &self,
        intake: &Intake,
        given: &RecordBatch,
    ) -> Result<RecordBatch, Error> {
        let limit = slice_bytes(given).saturating_add(COMPUTED_BYTES_MAX);
        let (mut slices, mut all, mut value) =
            (intake.complete(&self.tables, given.clone()), Vec::new(), 0);
        while let Some(rows) = slices.next().await.transpose()? {
            value += slice_bytes(&rows);
            if limit < value {
                return Err(Error::TooLarge {
                    what: "batch with defaults (in bytes)",
                    value,
                    limit,
                });
            }
            all.push(rows);
        }
        Ok(concat_batches(all[0].schema_ref(), &all).map_err(alluvium_rows::Error::from)?)
    }
}

/// Returns the rows of a planned `INSERT`.
pub fn new_rows(change: Change) -> NewRows {
    let Change::Insert(new) = change else { unreachable!("a plain INSERT was analyzed") };
    new
}

/// Returns whether a name in the catalog is that of a temporary table.
pub(crate) fn is_temporary(name: &str) -> bool {
    name.split_once('.').is_some_and(|(schema, _)| schema == TEMPORARY_SCHEMA)
}

/// Puts the columns of an answer where they belong, as values of the dataset's types; the others are NULL.
pub fn placed(
    batch: &RecordBatch,
    columns: &[String],
    schema: &SchemaRef,
    mode: &SqlMode,
) -> Result<RecordBatch, Error> {
    let of_field = |field: &Arc<Field>| match columns.iter().position(|name| name == field.name()) {
        Some(place) => assigned(batch.column(place), field, mode),
        None => Ok(nulls(field, batch.num_rows())),
    };
    let values = schema.fields().iter().map(of_field).collect::<Result<Vec<_>, _>>()?;
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    // Whether a column may be NULL is checked with the rows, which name the row then.
    let nullable = schema.fields().iter().zip(&values).map(|(field, column)| {
        field.as_ref().clone().with_nullable(true).with_data_type(column.data_type().clone())
    });
    let nullable = Arc::new(arrow::datatypes::Schema::new(nullable.collect::<Vec<_>>()));
    let placed = RecordBatch::try_new_with_options(nullable, values, &options);
    Ok(placed.map_err(alluvium_rows::Error::from)?)
}

fn nulls(field: &Field, rows: usize) -> ArrayRef {
    match vector::dimensions(field.data_type()) {
        Some(dimensions) => Arc::new(vector::nulls(dimensions, rows)),
        None => new_null_array(field.data_type(), rows),
    }
}
