//! The rows of a load, and those among them that it sets aside because the table refuses them.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_types::ErrorKind;
use arrow::array::{ArrayRef, RecordBatch, StringArray, UInt64Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::{filter_record_batch, take_record_batch};
use futures::TryStreamExt as _;
use futures::stream::BoxStream;

use super::Loader;
use crate::error::Error;
use crate::tables::appender::Appender;
use crate::tables::personal;
use crate::tables::write::constraints::Rules;
use crate::tables::write::spilling::read_batches;

/// Errors by the position of their row.
type Faults = BTreeMap<usize, Error>;

impl Loader {
    /// Declares that the rows of the current table keep keys that are stored already.
    pub(crate) fn keep_keys(&mut self) {
        self.appender.keeps_keys = true;
    }

    /// Adds rows.
    ///
    /// # Errors
    /// As [`Appender::push`].
    pub async fn push(&mut self, batch: RecordBatch) -> Result<(), Error> {
        let taken = Box::pin(self.take(batch, None)).await;
        self.confirmed(taken).await
    }

    /// Adds rows, except those that violate a `CHECK`, a declared type, `NOT NULL` or the limit on
    /// keys. `labels` has a row for each, which [`Self::take_rejected`] returns if it was set aside.
    ///
    /// # Errors
    /// As [`Self::push`], if the cause is not the values of one row.
    ///
    /// # Panics
    /// If the two batches differ in length.
    pub async fn push_or_reject(
        &mut self,
        batch: RecordBatch,
        labels: &RecordBatch,
    ) -> Result<(), Error> {
        assert_eq!(batch.num_rows(), labels.num_rows(), "each row has its label");
        let taken = Box::pin(self.take(batch, Some(labels))).await;
        self.confirmed(taken).await
    }

    /// Returns the labels of the rows that were set aside, with the columns `column_name` and
    /// `reason`. Call it after [`Self::next_table`]: a load does not commit while it has any.
    pub fn take_rejected(&mut self) -> BoxStream<'static, Result<RecordBatch, Error>> {
        read_batches(std::mem::take(&mut self.rejected))
    }

    async fn confirmed(&mut self, taken: Result<(), Error>) -> Result<(), Error> {
        match taken {
            Err(error) => self.appender.confirm_schema().await.and(Err(error)),
            taken => taken,
        }
    }

    async fn take(
        &mut self,
        batch: RecordBatch,
        labels: Option<&RecordBatch>,
    ) -> Result<(), Error> {
        self.appender.target().await?;
        let (mut slices, mut first) = (self.appender.complete(batch)?, 0);
        if self.mode == super::LoadMode::Replace {
            let tables = self.appender.tables.clone();
            self.appender.target().await?.check_mutable(tables.cx.view())?;
        }
        self.may_differ |= self.appender.varying.is_some();
        while let Some(mut rows) = slices.try_next().await? {
            if let Some(labels) = labels {
                let labels = labels.slice(first, rows.num_rows());
                first += rows.num_rows();
                rows = self.sift(rows, labels).await?;
            }
            self.appender.take_complete(rows.clone()).await?;
            self.may_differ |= self.appender.is_numbered();
            if self.appender.waiting.is_empty() {
                for earlier in &mut self.write.tables {
                    Box::pin(earlier.stand_by()).await?;
                }
            }
            if self.origin.rows == 0 {
                let schema = &self.appender.target().await?.schema;
                self.origin.personal = personal::detect(schema, &rows);
            }
            self.origin.rows += rows.num_rows() as u64;
        }
        Ok(())
    }

    /// Sets the bad rows aside, and returns the others.
    async fn sift(
        &mut self,
        mut rows: RecordBatch,
        mut labels: RecordBatch,
    ) -> Result<RecordBatch, Error> {
        let Appender { table, tables, .. } = &mut self.appender;
        let rules = table.as_mut().expect("it was found").rules(tables)?.clone();
        // A `CHECK` costs a query, so it is left out of the search for the other faults.
        for rules in [Rules::default(), rules] {
            let faults = self.appender.faults(&rows, &rules).await?;
            if faults.is_empty() {
                continue;
            }
            self.rejected.push(rejected(&labels, &faults)?);
            self.appender.tables.spill(&mut self.rejected).await?;
            let good = BooleanBuffer::collect_bool(rows.num_rows(), |it| !faults.contains_key(&it));
            let kept = |batch: &RecordBatch| {
                filter_record_batch(batch, &good.clone().into()).map_err(alluvium_rows::Error::from)
            };
            (rows, labels) = (kept(&rows)?, kept(&labels)?);
        }
        Ok(rows)
    }

    pub(super) fn check_not_all_rejected(&self) -> Result<(), Error> {
        if self.origin.rows == 0 && !self.rejected.is_empty() {
            let name = &self.appender.name;
            let message = format!("every row was rejected, so table {name:?} was not replaced");
            return Err(alluvium_query::Error::refused("22000", message).into());
        }
        Ok(())
    }

    pub(super) fn check_rejected_taken(&self) -> Result<(), Error> {
        if self.rejected.is_empty() {
            return Ok(());
        }
        let message = "the load has rejected rows, and no table for them".to_owned();
        Err(alluvium_query::Error::refused("22000", message).into())
    }
}

impl Appender {
    /// Returns the rows that the table refuses. An error names no row, so they are bisected.
    async fn faults(&self, rows: &RecordBatch, rules: &Rules) -> Result<Faults, Error> {
        let (check, mut faults) = (self.row_check()?, Faults::new());
        let target = &self.table.as_ref().expect("it was found").target;
        // What fails without rows is no fault of one.
        check.slices(rows.slice(0, 0), 0).try_for_each(|checked| checked.map(drop))?;
        let (before, mut parts) = (self.rows(), vec![(0, rows.num_rows())]);
        while let Some((start, count)) = parts.pop() {
            let mut slices = check.batches(rows.slice(start, count), before + start);
            let found = async {
                let (mut first, mut found) = (start, Faults::new());
                while let Some(rows) = slices.try_next().await? {
                    let own = Box::pin(self.tables.violations(rules, target, &rows)).await?;
                    found.extend(own.into_iter().map(|(row, error)| (first + row, error)));
                    first += rows.num_rows();
                }
                Ok::<_, Error>(found)
            };
            match found.await {
                Ok(found) => faults.extend(found),
                Err(error) if count == 0 || error.kind() != ErrorKind::InvalidArgument => {
                    return Err(error);
                }
                Err(error) if count == 1 => faults.extend([(start, error)]),
                Err(_) => {
                    parts.extend([(start, count / 2), (start + count / 2, count - count / 2)])
                }
            }
        }
        Ok(faults)
    }
}

/// Returns the labels of bad rows, with what is wrong with them.
fn rejected(labels: &RecordBatch, faults: &Faults) -> Result<RecordBatch, alluvium_rows::Error> {
    let positions = UInt64Array::from_iter_values(faults.keys().map(|row| *row as u64));
    let (schema, columns, _) = take_record_batch(labels, &positions)?.into_parts();
    let reasons = StringArray::from_iter_values(faults.values().map(ToString::to_string));
    let own: [(&str, ArrayRef); 2] = [
        ("column_name", Arc::new(faults.values().map(column_of).collect::<StringArray>())),
        ("reason", Arc::new(reasons)),
    ];
    let all = schema.fields().iter().map(|it| it.name().as_str()).zip(columns).chain(own);
    Ok(RecordBatch::try_from_iter_with_nullable(all.map(|(name, values)| (name, values, true)))?)
}

fn column_of(error: &Error) -> Option<&str> {
    let (Error::Query(alluvium_query::Error::TooLong { column, .. })
    | Error::Rows(alluvium_rows::Error::Null { column, .. })) = error
    else {
        return None;
    };
    Some(column)
}
