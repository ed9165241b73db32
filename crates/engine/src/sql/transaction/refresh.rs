//! The refresh of a materialized view: it writes the rows that differ (ADR 0108).
//!
//! The sources are not in the read set, so their writers never conflict with it.

use std::sync::Arc;
use std::time::Duration;

use alluvium_query::{
    HashJoin, Hashes, Pairing, Part, Pending, RefreshQuery, RefreshReport, Spool,
};
use alluvium_state_machine::catalog::{self, MaterializedView};
use alluvium_state_machine::record::Rebuild;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    DatasetKey, LogIndex, MaterializedViewChange, Rejection, Role, Schema, Step, ViewRefresh,
};
use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::autocommit::Autocommit;
use super::buffer::Batches;
use super::modify::table_rows;
use super::{Isolation, Transaction};
use crate::api::{Caller, SqlOptions};
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::query::SqlExecutor;
use crate::tables::write::spilling::{read_batches, select, sized};
use crate::tables::write::{WriteSet, is_new};

/// The timeout of a refresh that no client waits for.
const JOB_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns the position of the serial number among the columns of a view's table.
fn serial_place(schema: &Schema) -> usize {
    schema.fields.len() - 2
}

/// Returns rows of a view's table with other serial numbers.
fn with_serials(
    rows: &RecordBatch,
    place: usize,
    serials: Int64Array,
) -> Result<RecordBatch, Error> {
    let mut columns = rows.columns().to_vec();
    columns[place] = Arc::new(serials) as ArrayRef;
    Ok(RecordBatch::try_new(rows.schema(), columns).map_err(alluvium_rows::Error::from)?)
}

fn hashes(rows: &RecordBatch, place: usize) -> Result<Vec<u128>, Error> {
    let others = Vec::from_iter((0..rows.num_columns()).filter(|it| *it != place));
    let others = rows.project(&others).map_err(alluvium_rows::Error::from)?;
    Ok(alluvium_parquet::row_hashes(&others).expect("a table has only types that can be hashed"))
}

impl Transaction {
    pub(super) async fn change_materialized(
        &mut self,
        name: &str,
        mut change: MaterializedViewChange,
    ) -> Result<(), Error> {
        let dataset = self.writable(name)?.record.dataset;
        if let MaterializedViewChange::Create { view, .. } = &mut change {
            // Rows may be staged before the entry that would raise it.
            Box::pin(self.executor.proposer.require_format(DEPENDENCY_FORMAT)).await?;
            view.owner.clone_from(&self.executor.proposer.who.user);
            view.sources.iter().try_for_each(|source| self.expect(&source.name))?;
        }
        self.push(Step::MaterializedView(dataset, change))
    }

    /// Refreshes a view, or without `has_rows` leaves it without data. Returns the rows that it adds.
    pub(super) async fn refresh(&mut self, name: &str, has_rows: bool) -> Result<u64, Error> {
        self.executor.proposer.who.check_role(Role::Writer)?;
        let dataset = self.target(name)?.record.dataset;
        match has_rows {
            true => self.refresh_view(dataset, None).await,
            false => self.clear_view(dataset, None).map(|()| 0),
        }
    }

    fn clear_view(&mut self, dataset: DatasetKey, error: Option<String>) -> Result<(), Error> {
        let clear = MaterializedViewChange::Clear { read_at: self.at, error };
        self.push(Step::MaterializedView(dataset, clear))?;
        self.truncate(dataset);
        Ok(())
    }

    fn materialized(&self, dataset: DatasetKey) -> Result<MaterializedView, Error> {
        let view = catalog::materialized_view(&self.catalog(), dataset)?;
        let view = view.ok_or(Error::Rejected(Rejection::DatasetNotFound { dataset }))?;
        match view.progress.changed_at {
            actual if self.at < actual => {
                Err(self.reads.conflict_in(&self.executor.cx, dataset, actual))
            }
            _ => Ok(view),
        }
    }

    async fn refresh_view(
        &mut self,
        dataset: DatasetKey,
        timeout: Option<Duration>,
    ) -> Result<u64, Error> {
        let (view, target) = (self.materialized(dataset)?, self.table(dataset)?);
        let is_changed =
            |it: &DatasetKey| is_new(*it) || self.pending.of(*it).is_some_and(|it| !it.is_empty());
        let mut step = ViewRefresh::default();
        step.read_at = self.at;
        step.has_uncommitted = view.definition.tables.iter().any(is_changed);
        step.reached = view.reached_by(&self.catalog(), self.at, self.at)?;
        step.next_serial = view.progress.last.as_ref().map_or(0, |it| it.0.next_serial);
        let is_rebuild = view.progress.rebuild == Some(Rebuild::Rows);
        step.replaces_all = is_rebuild || view.definition.populated_at.is_none();
        let forced = match (is_rebuild, step.has_uncommitted) {
            (true, _) => Some("rows of a source were erased, or a source view was replaced"),
            (false, true) => Some("its transaction has changed a source"),
            (false, false) => None,
        };
        let query = RefreshQuery::new(view, forced.map(str::to_owned));
        let new = Box::pin(self.refreshed_rows(&query, &target, timeout)).await?;
        let RefreshReport { replaced, layout, is_volatile, .. } = query.report();
        let new = match replaced {
            _ if step.replaces_all => {
                // A view without data has no rows.
                is_rebuild.then(|| self.truncate(dataset));
                new
            }
            Ok(old) => {
                let (schema, mode) = (target.schema.clone(), self.mode()?);
                let old =
                    stream::iter(old.clone()).map(move |it| table_rows(&it, &schema, &[], &mode));
                Box::pin(self.remove_differing(&target, Some(old.boxed()), new)).await?
            }
            Err(_) => Box::pin(self.remove_differing(&target, None, new)).await?,
        };
        let count = Box::pin(self.add_numbered(&target, new, &mut step.next_serial)).await?;
        (step.layout, step.is_volatile) = (*layout, *is_volatile);
        (step.reason, step.rows_read) = (replaced.as_ref().err().cloned(), query.rows_read());
        self.push(Step::MaterializedView(dataset, MaterializedViewChange::Refresh(step)))?;
        Ok(count)
    }

    /// Starts the query, without the session's settings. Its rows have the serial number zero.
    async fn refreshed_rows(
        &self,
        query: &Arc<RefreshQuery>,
        target: &Target,
        timeout: Option<Duration>,
    ) -> Result<Batches, Error> {
        let mut seen = Pending::clone(&self.pending);
        (seen.names, seen.zone, seen.style, seen.effects) = Default::default();
        let options = SqlOptions { local: true, timeout, ..SqlOptions::default() };
        let output =
            self.executor.sql_at(&query.statement(), self.at, options, &Arc::new(seen)).await?;
        let (schema, mode) = (target.schema.clone(), self.mode()?);
        let rows = output.map(move |batch| {
            let (_, mut columns, count) = batch?.into_parts();
            columns.insert(serial_place(&schema), Arc::new(Int64Array::from_value(0, count)));
            let named = schema.fields.iter().map(|it| &it.name).zip(columns);
            let rows = RecordBatch::try_from_iter(named).map_err(alluvium_rows::Error::from)?;
            table_rows(&rows, &schema, &[], &mode)
        });
        Ok(rows.boxed())
    }

    /// Deletes the old rows that are not among the new ones. Returns the new rows that are not among
    /// the old ones. By default, all stored rows are old.
    async fn remove_differing(
        &mut self,
        target: &Target,
        old: Option<Batches>,
        mut new: Batches,
    ) -> Result<Batches, Error> {
        let (place, tables) = (serial_place(&target.schema), self.executor.tables.clone());
        let (mut rows, mut wanted) = (Spool::default(), Hashes::default());
        while let Some(batch) = new.try_next().await? {
            wanted.extend(hashes(&batch, place)?);
            self.advance(batch.num_rows(), false).await?;
            rows.push(batch);
            tables.spill(&mut rows).await?;
            tables.spill(&mut wanted).await?;
        }
        // With a query slot each, refreshes could wait for each other's.
        drop(new);
        let mut old = match old {
            Some(old) => old,
            None => self.scan(target, &self.pending, Part::Keys(None)).await?,
        };
        let (mut join, mut keys) = (HashJoin::new(wanted), Spool::default());
        while let Some(batch) = old.try_next().await? {
            join.probe(hashes(&batch, place)?);
            self.advance(0, false).await?;
            keys.push(batch.project(&[place - 1, place]).map_err(alluvium_rows::Error::from)?);
            tables.spill(&mut join).await?;
            tables.spill(&mut keys).await?;
        }
        let (is_stored, stays) = sized(join.size(), move || join.finish(Pairing::OneToOne)).await?;
        let keys = tables.key_list(&target.schema, &select(keys, !&stays).await?).await?;
        if !keys.is_empty() {
            Box::pin(self.remove_keys(target, &keys)).await?;
        }
        Ok(read_batches(select(rows, !&is_stored).await?))
    }

    /// Adds rows under the next serial numbers. Returns how many.
    async fn add_numbered(
        &mut self,
        target: &Target,
        rows: Batches,
        next: &mut i64,
    ) -> Result<u64, Error> {
        let (place, mut first) = (serial_place(&target.schema), *next);
        let numbered = rows.map(move |batch| {
            let batch = batch?;
            let serials = Int64Array::from_iter_values((first..).take(batch.num_rows()));
            first = first.saturating_add_unsigned(batch.num_rows() as u64);
            with_serials(&batch, place, serials)
        });
        let count = self.add_new(target, self.row_check(target)?.stream(numbered.boxed())).await?;
        *next = next.saturating_add_unsigned(count);
        Ok(count)
    }
}

impl SqlExecutor {
    /// Refreshes a view at a snapshot, in a transaction of its own. With an error, it leaves the view
    /// without data instead.
    pub(crate) async fn refresh_alone(
        &self,
        caller: Caller,
        dataset: DatasetKey,
        at: LogIndex,
        error: Option<String>,
    ) -> Result<(), Error> {
        let mut transaction = self.begin_at(caller, Isolation::Snapshot, at).await?.implicit(true);
        transaction.alone = Some(Autocommit::default());
        match error {
            Some(_) => transaction.clear_view(dataset, error)?,
            None => drop(Box::pin(transaction.refresh_view(dataset, Some(JOB_TIMEOUT))).await?),
        }
        transaction.check_admitted().await?;
        transaction.finish(WriteSet::default()).await.map(drop)
    }
}
