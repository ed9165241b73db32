//! The path of `INSERT .. VALUES` with only literals: straight to the appender, without a query
//! plan or a read index.

use alluvium_query::LiteralInsert;
use alluvium_query::{NewRows, SqlMode};
use alluvium_state_machine::{Preview, View, catalog};
use alluvium_types::{DatasetKey, ErrorKind, Generated, LogIndex, Schema, SequenceDefault};
use arrow::array::RecordBatch;
use futures::StreamExt;

use crate::api::{Caller, SqlOptions, Written};
use crate::error::Error;
use crate::sql::intake::{Intake, placed};
use crate::sql::query::SqlExecutor;
use crate::tables::defaults::SizedDefaults;

impl SqlExecutor {
    /// Appends constants that need a query plan. As for any append, the log compares the rows of a
    /// retry with those of the first attempt.
    pub(super) async fn insert_constants(
        &self,
        caller: &Caller,
        new: &NewRows,
        at: LogIndex,
    ) -> Result<Written, Error> {
        let pending = self.pending();
        let mut output = self.sql_over(&new.rows, SqlOptions::default(), &pending).await?;
        let mut appender = self.tables.appender(caller.clone(), &new.name, new.replaces);
        let target = appender.target().await?;
        let (dataset, mut count) = (target.record.dataset, 0);
        let intake = Intake::new(target, &new.columns, self, &pending)?;
        if intake.may_vary() {
            appender.vary();
        }
        while let Some(batch) = output.next().await {
            let mut slices = intake.complete(&self.tables, batch?);
            while let Some(rows) = slices.next().await.transpose()? {
                count += rows.num_rows();
                appender.push_completed(rows, |it| new.columns.iter().any(|own| own == it)).await?;
            }
        }
        match count {
            0 => self
                .proposer
                .check_unchanged(caller, dataset)
                .map(|()| Written { index: at, count: 0 }),
            _ => appender.finish_combined().await,
        }
    }

    /// Returns `None`, with nothing proposed, if the statement has to be planned. The planner then
    /// also reports what is wrong with its names or values.
    pub(super) async fn insert_literals(
        &self,
        caller: &Caller,
        insert: &LiteralInsert,
    ) -> Result<Option<Written>, Error> {
        let Ok(name) = insert.table().parse() else { return Ok(None) };
        let Some(dataset) = catalog::key_of(self.proposer.names(), &name, LogIndex::MAX)? else {
            return Ok(None);
        };
        let mut appender = self.tables.appender(caller.clone(), insert.table(), insert.is_upsert());
        let target = match appender.target().await {
            Ok(target) => target,
            // The planner would wait for a leader a second time.
            Err(error) if error.kind() == ErrorKind::Unavailable => return Err(error),
            Err(_) => return Ok(None),
        };
        let mut schema = std::borrow::Cow::Borrowed(&target.schema);
        if let Some((place, _)) = catalog::position_column(self.cx.view(), dataset, &schema)? {
            schema.to_mut().fields.remove(place);
        }
        let schema = schema.as_ref();
        let Some((rows, given)) = table_rows(insert, schema, &self.mode()?) else {
            return Ok(None);
        };
        let defaults =
            SizedDefaults::of(&self.tables, &Preview::default(), target, &given)?.defaults;
        let is_omitted = |(column, _): &(String, _)| insert.omits(column);
        // The planner knows the keyword `DEFAULT`, and refuses values for `GENERATED ALWAYS`.
        if !defaults.columns().is_empty()
            || !defaults.sequences().iter().all(is_omitted)
            || is_generated(self.cx.view(), dataset, |column| !insert.omits(column))?
        {
            return Ok(None);
        }
        let fields = schema.fields.iter().enumerate();
        let kept = fields.filter(|(_, it)| defaults.sequences().iter().all(|own| own.0 != it.name));
        let kept = rows.project(&Vec::from_iter(kept.map(|(nth, _)| nth)));
        appender.push(kept.map_err(alluvium_rows::Error::from)?).await?;
        appender.finish_combined().await.map(Some)
    }
}

/// Returns whether one of some columns of a table is `GENERATED ALWAYS`.
fn is_generated(
    view: &dyn View,
    table: DatasetKey,
    is_meant: impl Fn(&String) -> bool,
) -> Result<bool, Error> {
    let is_always = |default: &str| {
        SequenceDefault::of_stored(default).and_then(|it| it.identity) == Some(Generated::Always)
    };
    Ok(catalog::defaults(view, table)?
        .iter()
        .any(|(column, default)| is_meant(column) && is_always(default))
        || catalog::generated_columns(view, table)?.iter().any(is_meant))
}

/// Returns the rows, and the columns for which each of them has a value of its own.
pub fn table_rows(
    insert: &LiteralInsert,
    schema: &Schema,
    mode: &SqlMode,
) -> Option<(RecordBatch, Vec<String>)> {
    let table = alluvium_rows::to_arrow(schema);
    let rows = insert.rows(&table, &schema.key_columns, mode)?;
    let columns: Vec<String> = rows.schema().fields().iter().map(|it| it.name().clone()).collect();
    let rows = placed(&rows, &columns, &table, mode).ok()?;
    let given = columns.into_iter().enumerate().filter(|(at, _)| !insert.has_default(*at));
    Some((rows, given.map(|(_, name)| name).collect()))
}
