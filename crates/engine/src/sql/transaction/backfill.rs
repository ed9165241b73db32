//! The default of an added column, for the rows that a table has (ADR 0069).
//!
//! The table is copied. The commit then copies the rows that were inserted meanwhile, until it has
//! caught up. Any other concurrent change is a conflict.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_query::Part;
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, LogIndex, Rejection, Schema, SchemaVersion, Step};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::Transaction;
use super::buffer::Batches;
use super::modify::table_rows;
use crate::error::Error;
use crate::log::targets::Target;
use crate::sql::intake::Intake;
use crate::tables::ddl::Tables;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::row_check::{Checked, CheckedBatches, RowCheck};
use crate::tables::write::validation::has_only;
use crate::tables::write::{WriteSet, is_new};

/// For each table, the defaults that its rows get, in order.
pub(super) type Backfills = BTreeMap<DatasetKey, Vec<Backfill>>;

/// The defaults of one statement. A later one may change them, or rename their columns.
#[derive(Debug, Clone)]
pub(super) struct Backfill {
    /// The table and its check as the statement has left them.
    target: Target,
    check: RowCheck,
    /// Takes the other columns, which have these positions.
    intake: Intake,
    others: Vec<usize>,
}

impl Backfill {
    /// Returns rows of an earlier schema as the statement would have left them.
    fn apply(&self, tables: &Tables, rows: Batches, schema: &Schema) -> CheckedBatches {
        let (this, tables) = (self.clone(), tables.clone());
        let completed = adapted(rows, schema, &self.target.schema).map(move |rows| {
            let others = rows?.project(&this.others).map_err(alluvium_rows::Error::from)?;
            Ok::<_, Error>(this.intake.complete(&tables, others))
        });
        self.check.stream(completed.try_flatten().boxed())
    }
}

fn adapted(rows: Batches, from: &Schema, to: &Schema) -> Batches {
    let (from, to) = (from.clone(), to.clone());
    rows.map(move |rows| Ok(alluvium_rows::adapt(&rows?, &from, &to)?)).boxed()
}

impl Transaction {
    pub(super) async fn backfill(
        &mut self,
        dataset: DatasetKey,
        columns: &[String],
    ) -> Result<(), Error> {
        let (target, before) = (self.table(dataset)?, Arc::clone(&self.pending));
        if self.check_mutable(&target).is_err() {
            return Err(super::define::unsupported(
                "giving the events of a stream table a new value; add the column, then SET DEFAULT",
            ));
        }
        let names = target.schema.fields.iter().map(|it| it.name.clone()).enumerate();
        let (others, names): (Vec<_>, Vec<_>) =
            names.filter(|(_, name)| !columns.contains(name)).unzip();
        let intake = self.intake_of(&target, &names)?;
        let check = self.row_check(&target)?.keeping_keys(true);
        let fill = Backfill { target: target.clone(), check, intake, others };
        let rows = self.scan(&target, &before, Part::Keys(None)).await?;
        let mut batches = fill.apply(&self.executor.tables, rows, &target.schema);
        // These keys would otherwise be forgotten with the rest of the changes.
        let earlier = before.of(dataset).cloned().unwrap_or_default();
        self.depend_on_keys(dataset, &KeyList::of(earlier.hidden.iter())).await?;
        let pending = Arc::make_mut(&mut self.pending);
        pending.take_rows(dataset);
        if !is_new(dataset) && !earlier.is_all {
            pending.remove_committed(dataset);
            pending.of_mut(dataset).is_copied = true;
            self.backfills.insert(dataset, Vec::new());
        }
        self.backfills.entry(dataset).and_modify(|all| all.push(fill.clone()));
        while let Some(batch) = batches.try_next().await? {
            self.add(&target, batch.into_spool(), true).await?;
        }
        Ok(())
    }

    /// Commits a write, together with the rows that others have inserted into its copied tables.
    pub(super) async fn propose_with_backfills(
        &mut self,
        write: &mut WriteSet,
    ) -> Result<LogIndex, Error> {
        self.backfills.retain(|dataset, _| !self.reads.covers(*dataset));
        if self.backfills.is_empty() {
            return self.propose(write).await;
        }
        let (tables, caller, since) = (self.executor.tables.clone(), self.caller.clone(), self.at);
        // The change feed has no trace of an erased row.
        write
            .first_steps
            .extend(self.backfills.keys().map(|&dataset| Step::NotErased { dataset, since }));
        Box::pin(write.stage(&tables, &mut self.activity)).await?;
        // The outer result is an error if catching up again may help.
        tables
            .retry(&caller, (self, write, since), |(this, write, since), round| {
                Box::pin(async move {
                    let upto = this.executor.proposer.linearizable().await?;
                    if let Err(error) =
                        this.catch_up(write, std::mem::replace(since, upto), upto).await
                    {
                        return Ok(Err(error));
                    }
                    this.reads.priority.append(&mut round.priority);
                    let committed = this.propose(write).await;
                    if let Err(Error::Rejected(Rejection::ExpectedIndex { expected, .. })) =
                        committed
                    {
                        round.tables = this.reads.tables.clone();
                        round.tables.retain(|dataset, at| {
                            *at == expected && this.backfills.contains_key(dataset)
                        });
                    }
                    // The rejection of a sequence number may be its final result.
                    if round.tables.is_empty()
                        || this.executor.proposer.is_recorded(&this.caller)?
                    {
                        return Ok(committed);
                    }
                    round.priority.append(&mut this.reads.priority);
                    committed.map(Ok)
                })
            })
            .await?
    }

    /// Adds the rows that were inserted in a range, and makes the commit depend on its end.
    async fn catch_up(
        &mut self,
        write: &mut WriteSet,
        since: LogIndex,
        upto: LogIndex,
    ) -> Result<(), Error> {
        let tables = &self.executor.tables;
        for table in &mut write.tables {
            let dataset = table.dataset();
            let Some(fills) = self.backfills.get(&dataset) else { continue };
            let changed_at = catalog::counters(tables.cx.view(), dataset)?.changed_at;
            // If the table has changed after the range, the condition has to fail.
            self.reads.tables.insert(dataset, changed_at.min(upto));
            if changed_at <= since {
                continue;
            }
            let all = |schema: &Schema| schema.fields.iter().map(|it| it.name.clone()).collect();
            let Ok(Some((own, mut changes))) =
                tables.changes_between(dataset, since, upto, &all).await
            else {
                return Err(self.conflict_now(dataset));
            };
            if own
                != catalog::schema(
                    tables.cx.view(),
                    dataset,
                    self.first_version(dataset)?,
                    self.at,
                )?
            {
                return Err(self.conflict_now(dataset));
            }
            while let Some(mut batch) = changes.try_next().await? {
                if !has_only(&batch, &["insert"]) {
                    return Err(self.conflict_now(dataset));
                }
                batch.remove_column(0);
                let rows = table_rows(&batch, &own, &[], &self.mode()?);
                let (mut rows, mut schema): (Batches, _) = (stream::iter([rows]).boxed(), &own);
                for fill in fills {
                    rows = fill.apply(tables, rows, schema).map_ok(Checked::into_inner).boxed();
                    schema = &fill.target.schema;
                }
                let check = self.row_check(&table.target)?.keeping_keys(true);
                let mut slices = check.stream(adapted(rows, schema, &table.target.schema));
                while let Some(rows) = slices.try_next().await? {
                    table.add(tables, rows.into_spool()).await?;
                }
            }
        }
        Ok(())
    }

    /// Returns the schema version that a table has in the snapshot.
    fn first_version(&self, dataset: DatasetKey) -> Result<SchemaVersion, Error> {
        let record = catalog::dataset(self.executor.cx.view(), dataset, self.at)?;
        Ok(record.ok_or_else(|| self.conflict_now(dataset))?.schema_version)
    }
}
