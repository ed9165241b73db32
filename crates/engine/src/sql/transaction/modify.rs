//! The general form of `UPDATE` and `DELETE`, `MERGE`, and `ON CONFLICT` (ADR 0062).
//!
//! Queries return the old rows and their new values. Equal rows are interchangeable, so an old row
//! is found again by the hash of its values. In a table with a key, its key is deleted and the other
//! rows of that key are written again; in one without, the same is done with its data file.

use alluvium_query::SqlMode;
use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_query::{
    Action, ActionKind, Modification, NewRows, Part, Pending, SOURCE_TABLE, Scan, Source,
    TARGET_TABLE, storable,
};
use alluvium_rows::{conform, slice_bytes};
use alluvium_types::Schema;
use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use futures::StreamExt as _;

use super::{StatementOutput, Transaction, check_bytes, count};
use crate::api::SqlOptions;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::intake::placed;
use crate::sql::stream::QueryStream;
use crate::tables::conflicts::keys_of;
use matches::Matches;

mod keyless;
mod matches;

/// What the actions of a statement come to.
#[derive(Default)]
struct Changes {
    matches: Matches,
    inserted: Vec<RecordBatch>,
    /// The keys of the old rows.
    keys: BTreeSet<Vec<u8>>,
}

impl Transaction {
    pub(super) async fn modify(&mut self, change: &Modification) -> Result<StatementOutput, Error> {
        let target = self.writable(&change.name)?;
        let (mut seen, mut changes) = (Pending::clone(&self.pending), Changes::default());
        match &change.source {
            None => {}
            Some(Source::Query(query)) => {
                let output = self.query(query, SqlOptions::default()).await?;
                let schema = alluvium_rows::from_arrow(&storable(&output.schema()), &[])?;
                let rows = self.collect(output, &schema, |_| Ok(None)).await?;
                seen.bind(SOURCE_TABLE, schema, self.at, rows);
            }
            Some(Source::Proposed(new)) => {
                changes.inserted = self.propose_rows((&target, change), new, &mut seen).await?;
            }
        }
        let seen = Arc::new(seen);
        if target.schema.key_columns.is_empty() {
            return self.modify_keyless(&target, change, (seen, changes)).await;
        }
        self.usage.searched.insert(target.record.dataset);
        self.evaluate((&target, change), &seen, &mut changes).await?;
        let keys = Vec::from_iter(std::mem::take(&mut changes.keys));
        let mut kept = Vec::new();
        for rows in self.rows_of_keys(&target, &keys).await? {
            kept.push(changes.matches.remove_from(&rows)?);
        }
        let (done, added) = finish(changes, (&target, change))?;
        let dataset = target.record.dataset;
        let returned = self.returned_by(change, &target, done.shown).await?;
        self.depend_on_keys(dataset, &keys)?;
        self.depend_on_keys(dataset, &keys_of(&target.schema, &added)?)?;
        Arc::make_mut(&mut self.pending).hide(
            dataset,
            &target.schema,
            keys.into_iter().collect(),
            None,
        )?;
        self.add(&target, kept)?;
        self.check_new_keys(&target, &added).await?;
        self.add(&target, added)?;
        Ok((done.count, returned))
    }

    /// Runs the queries of the actions.
    async fn evaluate(
        &mut self,
        (target, change): (&Target, &Modification),
        seen: &Arc<Pending>,
        changes: &mut Changes,
    ) -> Result<(), Error> {
        let (mut bytes, mode) = (self.bytes, self.mode()?);
        for Action { kind, query, columns, .. } in &change.actions {
            let mut output = self.sql_over(query, SqlOptions::default(), seen).await?;
            let intake = self.intake_of(target, columns)?;
            while let Some(batch) = output.next().await {
                let (batch, captured) = Captured::split(batch?, (target, change));
                if *kind == ActionKind::Insert {
                    let new = self.executor.complete_rows(&intake, &batch).await?;
                    let new = captured.after(
                        target.fit(&self.catalog(), conform(&new, &target.schema)?)?,
                        &mode,
                    )?;
                    bytes = check_bytes(bytes + slice_bytes(&new))?;
                    changes.inserted.push(new);
                    continue;
                }
                let (old, is_new) =
                    (table_rows(&batch, &target.schema, &[], &mode)?, *kind == ActionKind::Update);
                let kept = match is_new {
                    true => Some(target.fit(
                        &self.catalog(),
                        table_rows(&batch, &target.schema, columns, &mode)?,
                    )?),
                    false => change.returning.as_ref().map(|_| old.clone()),
                };
                if !target.schema.key_columns.is_empty() {
                    changes.keys.extend(keys_of(&target.schema, std::slice::from_ref(&old))?);
                }
                let added = changes.matches.add(
                    &old,
                    kept.map(|it| captured.after(it, &mode)).transpose()?,
                    is_new,
                );
                bytes = check_bytes(bytes + added)?;
            }
        }
        changes.matches.sort();
        Ok(())
    }

    /// Returns those rows of `INSERT .. ON CONFLICT` whose keys are new, and binds the others and the
    /// rows that they conflict with.
    async fn propose_rows(
        &mut self,
        (target, change): (&Target, &Modification),
        new: &NewRows,
        seen: &mut Pending,
    ) -> Result<Vec<RecordBatch>, Error> {
        let (mut keys, mut proposed) = (BTreeSet::new(), Vec::new());
        for rows in self.rows(&new.rows, &new.columns, target).await? {
            let first = having(&rows, &target.schema, |key| keys.insert(key))?;
            if first.num_rows() < rows.num_rows() && change.refuses_repeats {
                return Err(StatementFault::ChangedTwice { table: change.name.clone() }.into());
            }
            proposed.push(first);
        }
        let keys = Vec::from_iter(keys);
        let existing = self.rows_of_keys(target, &keys).await?;
        self.depend_on_read(target.record.dataset, Some(keys))?;
        let taken = BTreeSet::from_iter(keys_of(&target.schema, &existing)?);
        let select = |is_taken: bool| -> Result<Vec<_>, Error> {
            let is_wanted = |key: Vec<u8>| taken.contains(&key) == is_taken;
            proposed.iter().map(|rows| having(rows, &target.schema, is_wanted)).collect()
        };
        seen.bind(SOURCE_TABLE, target.schema.clone(), self.at, select(true)?);
        seen.bind(TARGET_TABLE, target.schema.clone(), self.at, existing);
        select(false)
    }

    /// Returns the rows of sorted keys.
    async fn rows_of_keys(
        &self,
        target: &Target,
        keys: &[Vec<u8>],
    ) -> Result<Vec<RecordBatch>, Error> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let output = self.scan(target, &self.pending, Part::keys(keys)).await?;
        let wanted = |rows: &RecordBatch| {
            having(rows, &target.schema, |key| keys.binary_search(&key).is_ok()).map(Some)
        };
        self.collect(output, &target.schema, wanted).await
    }

    /// Reads a part of a table. The caller records what it depends on.
    async fn scan(
        &self,
        target: &Target,
        seen: &Pending,
        part: Part,
    ) -> Result<QueryStream, Error> {
        let query = Scan::of_table(target.record.name.as_str()).all();
        let seen = Arc::new(seen.restricted(target.record.dataset, part));
        let options = SqlOptions { local: true, ..SqlOptions::default() };
        self.executor.sql_at(&query, self.at, options, &seen).await
    }

    /// Reads a result as rows of a schema. `filter` may return fewer rows to keep of each batch.
    async fn collect(
        &self,
        mut output: QueryStream,
        schema: &Schema,
        filter: impl Fn(&RecordBatch) -> Result<Option<RecordBatch>, Error>,
    ) -> Result<Vec<RecordBatch>, Error> {
        let (mut all, mut bytes) = (Vec::new(), self.bytes);
        while let Some(batch) = output.next().await {
            let rows = table_rows(&batch?, schema, &[], &self.mode()?)?;
            let rows = filter(&rows)?.unwrap_or(rows);
            bytes = check_bytes(bytes + slice_bytes(&rows))?;
            all.extend((0 < rows.num_rows()).then_some(rows));
        }
        Ok(all)
    }
}

/// The further columns of [`Modification::returned`] for one batch.
struct Captured<'a> {
    schema: Option<&'a Schema>,
    values: Vec<arrow::array::ArrayRef>,
}

impl<'a> Captured<'a> {
    /// Takes them from the result of an action.
    fn split(
        mut result: RecordBatch,
        (target, change): (&Target, &'a Modification),
    ) -> (RecordBatch, Self) {
        let schema = change.returned.as_ref();
        let count = schema.map_or(0, |it| it.fields.len() - target.schema.fields.len());
        let first = result.num_columns() - count;
        let values = (0..count).map(|_| result.remove_column(first)).collect();
        (result, Self { schema, values })
    }

    /// Adds them to rows of the table.
    fn after(&self, rows: RecordBatch, mode: &SqlMode) -> Result<RecordBatch, Error> {
        let Some(schema) = self.schema else { return Ok(rows) };
        let columns =
            schema.fields.iter().map(|it| &it.name).zip([rows.columns(), &self.values].concat());
        table_rows(
            &RecordBatch::try_from_iter(columns).map_err(alluvium_rows::Error::from)?,
            schema,
            &[],
            mode,
        )
    }
}

/// What a statement has changed.
#[derive(Default)]
struct Done {
    count: u64,
    /// The rows that `RETURNING` reads.
    shown: Vec<RecordBatch>,
}

/// Returns the outcome and the rows to add, once the old rows have been looked for.
fn finish(
    changes: Changes,
    (target, change): (&Target, &Modification),
) -> Result<(Done, Vec<RecordBatch>), Error> {
    let Changes { matches, mut inserted, .. } = changes;
    if change.refuses_repeats && matches.left() > 0 {
        return Err(StatementFault::ChangedTwice { table: target.record.name.to_string() }.into());
    }
    let count = matches.found() + count(&inserted);
    let (mut shown, mut added) = matches.into_rows()?;
    added.append(&mut inserted);
    shown.extend(added.iter().filter(|_| change.returning.is_some()).cloned());
    let own = Vec::from_iter(0..target.schema.fields.len());
    let added: Result<_, _> = added.iter().map(|rows| rows.project(&own)).collect();
    Ok((Done { count, shown }, added.map_err(alluvium_rows::Error::from)?))
}

/// Returns the first columns of a result as rows of a table. The further ones replace `columns`.
pub(super) fn table_rows(
    result: &RecordBatch,
    schema: &Schema,
    columns: &[String],
    mode: &SqlMode,
) -> Result<RecordBatch, Error> {
    let names = Vec::from_iter(schema.fields.iter().map(|field| field.name.clone()));
    let place = |(nth, name): (usize, &String)| {
        columns.iter().position(|it| it == name).map_or(nth, |later| names.len() + later)
    };
    let values = result.project(&Vec::from_iter(names.iter().enumerate().map(place)));
    let values = values.map_err(alluvium_rows::Error::from)?;
    Ok(conform(&placed(&values, &names, &alluvium_rows::to_arrow(schema), mode)?, schema)?)
}

/// Returns the rows whose keys pass a test.
fn having(
    rows: &RecordBatch,
    schema: &Schema,
    test: impl FnMut(Vec<u8>) -> bool,
) -> Result<RecordBatch, Error> {
    selected(rows, keys_of(schema, std::slice::from_ref(rows))?.into_iter().map(test).collect())
}

fn selected(rows: &RecordBatch, is_wanted: Vec<bool>) -> Result<RecordBatch, Error> {
    Ok(filter_record_batch(rows, &BooleanArray::from(is_wanted))
        .map_err(alluvium_rows::Error::from)?)
}
