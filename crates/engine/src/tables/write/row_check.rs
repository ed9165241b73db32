//! The check that every row passes before it enters a write (ADR 0089).
//!
//! It numbers events, computes the generated columns, conforms the rows to the table's schema and declared types,
//! and refuses keys that are too long to be deleted. A write takes only [`Checked`] rows, and checks
//! their constraints itself, because those need queries.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;

use alluvium_query::{Spill as _, Spool};
use alluvium_rows::slice_bytes;
use alluvium_state_machine::{View, catalog};
use alluvium_types::{Object, Schema};
use arrow::array::RecordBatch;
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::error::Error;
use crate::log::targets::Target;
use crate::runtime::blocking::blocking;
use crate::tables::ddl::Tables;
use crate::tables::declared_types::fit;
use crate::tables::generated::Generator;
use crate::tables::write::numbering::{Events, Numbering};
use crate::tables::write::spilling::{read_batches, select};
use crate::tables::write::table_write::joined;

/// The generated columns of a batch with more bytes are computed on a blocking thread.
const INLINE_BYTES_MAX: u64 = 16 * 1024;

/// Rows that their table can store. They can be read, selected and combined, but not changed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Checked<T>(T);

pub(crate) type CheckedBatches = BoxStream<'static, Result<Checked<RecordBatch>, Error>>;

/// The check of one table.
#[derive(Debug, Clone)]
pub(crate) struct RowCheck {
    table: Arc<Definition>,
    has_new_keys: bool,
    /// Without one, each batch is numbered by itself.
    numbering: Option<Numbering>,
}

#[derive(Debug)]
struct Definition {
    schema: Schema,
    declared_types: BTreeMap<String, String>,
    generator: Generator,
    events: Option<Events>,
}

/// Checks a batch in slices, so that large generated values need not all be in memory at once.
#[derive(Debug)]
pub(crate) struct Slices {
    check: RowCheck,
    rest: Option<RecordBatch>,
    first_row: usize,
    is_numbered: bool,
}

impl Tables {
    pub(crate) fn row_check(&self, view: &dyn View, table: &Target) -> Result<RowCheck, Error> {
        let declared_types = catalog::declared_types(view, &Object::Dataset(table.record.dataset))?;
        let generator = self.generator(view, table, &declared_types)?;
        let events = Events::of(&self.cx, view, table)?;
        let table = Definition { schema: table.schema.clone(), declared_types, generator, events };
        Ok(RowCheck { table: Arc::new(table), has_new_keys: true, numbering: None })
    }
}

impl RowCheck {
    /// With `true`, accepts keys of any length. That is for rows that keep keys which are stored
    /// already, because earlier versions did not limit them.
    pub(crate) fn keeping_keys(self, keeps_keys: bool) -> Self {
        Self { has_new_keys: !keeps_keys, ..self }
    }

    /// Makes the events that it checks continue those of a numbering.
    pub(crate) fn numbered_by(self, numbering: impl FnOnce() -> Numbering) -> Self {
        Self { numbering: self.table.events.as_ref().map(|_| numbering()), ..self }
    }

    fn numbered(&self, rows: RecordBatch, first_row: usize) -> Result<RecordBatch, Error> {
        let Definition { declared_types, events: Some(events), .. } = self.table.as_ref() else {
            return Ok(rows);
        };
        events.complete(
            &self.numbering.clone().unwrap_or_default(),
            declared_types,
            rows,
            first_row,
        )
    }

    pub(crate) fn has_generated(&self) -> bool {
        !self.table.generator.is_empty()
    }

    /// Checks rows on this thread. Errors count rows from `first_row`.
    pub(crate) fn slices(&self, rows: RecordBatch, first_row: usize) -> Slices {
        Slices { check: self.clone(), rest: Some(rows), first_row, is_numbered: false }
    }

    /// As [`Self::slices`], on a blocking thread where that is worth it.
    pub(crate) fn batches(&self, rows: RecordBatch, first_row: usize) -> CheckedBatches {
        let is_inline = !self.has_generated() || slice_bytes(&rows) <= INLINE_BYTES_MAX;
        let slices = self.slices(rows, first_row);
        if is_inline {
            return stream::iter(slices).boxed();
        }
        stream::unfold(slices, |mut slices| {
            blocking(move || slices.next().map(|checked| (checked, slices)))
        })
        .boxed()
    }

    /// Checks all rows of a stream.
    pub(crate) fn stream(
        &self,
        rows: BoxStream<'static, Result<RecordBatch, Error>>,
    ) -> CheckedBatches {
        let (check, mut count) = (self.clone(), 0);
        let checked = rows.map_ok(move |rows| {
            let first_row = count;
            count += rows.num_rows();
            check.batches(rows, first_row)
        });
        checked.try_flatten().boxed()
    }

    /// Checks the first rows of a batch, and at least one if it has any.
    fn first(&self, rows: &RecordBatch, first_row: usize) -> Result<RecordBatch, Error> {
        let Definition { schema, declared_types, generator, .. } = self.table.as_ref();
        let rows = generator.fill_first(declared_types, rows, first_row)?;
        let rows =
            alluvium_rows::conform(&rows, schema).map_err(|error| error.moved_by(first_row))?;
        let rows = fit(declared_types, rows)?;
        if self.has_new_keys
            && let Some((row, error)) = alluvium_rows::long_keys(schema, &rows)?.into_iter().next()
        {
            // A row that no entry can carry has the same error in every table.
            alluvium_rows::split(&rows.slice(row, 1), None)
                .map_err(|it| it.moved_by(first_row + row))?;
            return Err(error.into());
        }
        Ok(rows)
    }
}

impl Iterator for Slices {
    type Item = Result<Checked<RecordBatch>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut rest = self.rest.take()?;
        if !std::mem::replace(&mut self.is_numbered, true) {
            rest = match self.check.numbered(rest, self.first_row) {
                Ok(rows) => rows,
                Err(error) => return Some(Err(error)),
            };
        }
        Some(self.check.first(&rest, self.first_row).map(|rows| {
            let (done, all) = (rows.num_rows(), rest.num_rows());
            self.rest = (done < all).then(|| rest.slice(done, all - done));
            self.first_row += done;
            Checked(rows)
        }))
    }
}

impl<T> Checked<T> {
    /// Takes rows that the table or its transaction holds already, under the same definition.
    pub(crate) fn stored(rows: T) -> Self {
        Self(rows)
    }

    pub(crate) fn into_inner(self) -> T {
        self.0
    }
}

impl<T> Deref for Checked<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl Checked<RecordBatch> {
    pub(crate) fn filter(&self, wanted: BooleanBuffer) -> Result<Self, Error> {
        Ok(Self(filter_record_batch(&self.0, &wanted.into()).map_err(alluvium_rows::Error::from)?))
    }

    pub(crate) fn into_spool(self) -> Checked<Spool> {
        Checked(self.0.into())
    }
}

impl Checked<Vec<RecordBatch>> {
    pub(crate) fn push(&mut self, rows: Checked<RecordBatch>) {
        self.0.push(rows.0);
    }

    /// Returns the rows as one batch, if there are any.
    pub(crate) fn joined(self) -> Result<Option<Checked<RecordBatch>>, Error> {
        Ok(joined(&self.0)?.map(Checked))
    }
}

impl Checked<Spool> {
    /// Adds rows, and spills them if they are many.
    pub(crate) async fn add(&mut self, tables: &Tables, rows: Self) -> Result<(), Error> {
        self.0.append(rows.0);
        if self.0.is_full() { tables.spill_now(&mut self.0).await } else { Ok(()) }
    }

    /// Returns the rows whose bits are set.
    pub(crate) async fn select(self, wanted: BooleanBuffer) -> Result<Self, Error> {
        select(self.0, wanted).await.map(Self)
    }

    pub(crate) fn into_batches(self) -> CheckedBatches {
        read_batches(self.0).map_ok(Checked).boxed()
    }
}
