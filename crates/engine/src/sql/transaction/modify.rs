//! `UPDATE`, `DELETE`, `MERGE` and `ON CONFLICT` (ADR 0062).
//!
//! One query returns the old rows and their new values. Equal rows are interchangeable, so an old row
//! is found again by the hash of its values. Then its key is deleted and the other rows of that key
//! are written again, or the same is done with its data file.

use std::sync::Arc;

use alluvium_query::{
    Action, ActionKind, EXISTING_TABLE, HashJoin, Hashes, Modification, PROPOSED_TABLE, Pairing,
    Pending, Spool, SqlMode,
};
use alluvium_rows::conform;
use alluvium_types::Schema;
use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use arrow::record_batch::RecordBatch;
use futures::{StreamExt as _, TryStreamExt, stream};

use super::StatementOutput;
use super::arbiters::Conflicts;
use crate::api::SqlOptions;
use crate::error::{Error, StatementFault};
use crate::log::targets::Target;
use crate::sql::intake::{Intake, placed};
use crate::sql::transaction::Transaction;
use crate::sql::transaction::rewrite::Matching;
use crate::tables::rounding::RoundingCheck;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::row_check::{Checked, CheckedBatches, RowCheck};
use crate::tables::write::spilling::{read_batches, select, sized};

/// A statement in progress.
struct Run<'a> {
    target: &'a Target,
    change: &'a Modification,
    /// See [`Transaction::add`].
    is_final: bool,
    key_budget: usize,
    count: usize,
    /// The rows that `RETURNING` reads.
    shown: Spool,
    /// The rows whose keys may be new. They are added last.
    with_new_keys: Checked<Spool>,
}

/// What the actions return for the table, or for a part of it.
#[derive(Default)]
struct Matches {
    /// The old rows. A join returns one once for each of its partners.
    old: Hashes,
    keys: KeyList,
    rows: Vec<ActionRows>,
}

/// The rows of one action.
#[derive(Default)]
struct ActionRows {
    /// The position and the number of its old rows, for each batch.
    old: Vec<(usize, usize)>,
    added: Checked<Spool>,
    /// What `RETURNING` reads, unless that is `added`.
    shown: Option<Spool>,
}

/// What completes and checks the rows of one action.
struct ActionStep<'a> {
    action: &'a Action,
    /// An insert has one.
    intake: Option<Intake>,
    check: RowCheck,
    rounding: &'a RoundingCheck,
    mode: &'a SqlMode,
}

fn sets_key(action: &Action, schema: &Schema) -> bool {
    action.kind == ActionKind::Insert
        || action.columns.iter().any(|it| schema.key_columns.contains(it))
}

impl Transaction {
    pub(super) async fn modify(&mut self, change: &Modification) -> Result<StatementOutput, Error> {
        let (target, mut seen) =
            (&self.writable_table(&change.name)?, Pending::clone(&self.seen()));
        let (dataset, is_keyed) = (target.record.dataset, !target.schema.key_columns.is_empty());
        if change.actions.iter().any(|it| it.kind != ActionKind::Insert) {
            self.check_mutable(target)?;
        }
        let proposed = Box::pin(self.without_conflicts(target, change, &mut seen)).await?;
        let has_new_keys =
            !proposed.is_empty() || change.actions.iter().any(|it| sets_key(it, &target.schema));
        let is_enforced = target.is_key_enforced(&self.catalog())?;
        let is_final = !(has_new_keys && is_enforced);
        let mut run = Run {
            target,
            change,
            key_budget: self.key_budget(target, change.is_range)?,
            is_final,
            count: 0,
            shown: Spool::default(),
            with_new_keys: Checked::default(),
        };
        self.usage.searched.extend(is_keyed.then_some(dataset));
        let seen = Arc::new(seen);
        Box::pin(self.change_rows(&mut run, &seen)).await?;

        run.count += proposed.len();
        run.shown.append(Spool::clone(&proposed));
        run.with_new_keys.add(&self.executor.tables, proposed).await?;
        let returned = self.returned(change.returning.as_ref(), run.shown, &seen).await?;
        if is_keyed && !is_enforced {
            let keys = self.executor.tables.key_list(&target.schema, &run.with_new_keys).await?;
            self.depend_on_keys(dataset, &keys).await?;
        }
        self.add_new(target, run.with_new_keys.into_batches()).await?;
        Ok((run.count as u64, returned))
    }

    /// Returns those rows of `INSERT .. ON CONFLICT` whose keys are new, and binds the others and
    /// the rows that they conflict with.
    async fn without_conflicts(
        &mut self,
        target: &Target,
        change: &Modification,
        seen: &mut Pending,
    ) -> Result<Checked<Spool>, Error> {
        let Some(new) = &change.proposed else { return Ok(Checked::default()) };
        let output = self.subquery(&new.rows, SqlOptions::default()).await?;
        let numbered = self.numbering.counts();
        let rows = self.collect_checked(self.completed(output, &new.columns, target)?).await?;
        let Conflicts { existing, is_taken, is_new, has_repeat } = match change.arbiters.is_empty()
        {
            true => self.conflicts_on_key(target, &rows).await?,
            false => Box::pin(self.conflicts_on_unique(target, change, &rows)).await?,
        };
        if has_repeat && change.refuses_repeats {
            return Err(StatementFault::ChangedTwice { table: change.name.clone() }.into());
        }
        let columns = target.bound_columns(&self.catalog())?;
        let taken = select(Spool::clone(&rows), is_taken).await?;
        seen.bind(PROPOSED_TABLE, columns.clone(), self.at, taken);
        seen.bind(EXISTING_TABLE, columns, self.at, existing);
        let (proposed, new) = (rows.len(), rows.select(is_new).await?);
        self.check_skipped(numbered, proposed, new.len()).map(|()| new)
    }

    /// Runs the actions, and removes their old rows in the cheapest way.
    async fn change_rows(&mut self, run: &mut Run<'_>, seen: &Arc<Pending>) -> Result<(), Error> {
        let (target, is_keyed) = (run.target, !run.target.schema.key_columns.is_empty());
        if is_keyed || !run.change.is_row_by_row {
            let Matches { old, keys, rows } =
                Box::pin(self.evaluate(run, seen, run.change.is_row_by_row)).await?;
            if is_keyed && keys.set_bytes <= run.key_budget {
                let found = Box::pin(self.remove_by_key(run, old, &keys)).await?;
                return self.add_changed(run, rows, &keys, &found).await;
            }
            if !run.change.is_row_by_row {
                let mut rewrite = self.begin_rewrite(target, run.is_final).await?;
                let parts = rewrite.parts.clone();
                let found = self.remove_rows(&mut rewrite, &parts, old, Matching::Rows).await?;
                return self.add_changed(run, rows, &keys, &found).await;
            }
        }
        // Part by part, statistics skip the files without a match.
        let mut rewrite = self.begin_rewrite(target, run.is_final).await?;
        for part in rewrite.parts.clone() {
            let only = Arc::new(seen.restricted(target.record.dataset, part.clone()));
            let Matches { old, keys, rows } = Box::pin(self.evaluate(run, &only, false)).await?;
            let found = self.remove_rows(&mut rewrite, &[part], old, Matching::RowsOfPart).await?;
            self.add_changed(run, rows, &keys, &found).await?;
        }
        Ok(())
    }

    /// Runs the query of the actions. With `may_stop`, only until the keys need a rewrite.
    async fn evaluate(
        &mut self,
        run: &Run<'_>,
        seen: &Arc<Pending>,
        may_stop: bool,
    ) -> Result<Matches, Error> {
        let (&Run { target, change, .. }, mut matches) = (run, Matches::default());
        let Some(query) = &change.query else { return Ok(matches) };
        let mut output = self.sql_over(query, SqlOptions::default(), seen).await?;
        let (mut steps, mode) = (Vec::new(), self.mode()?);
        let rounding = self.executor.tables.rounding_check(&self.catalog(), target)?;
        for action in &change.actions {
            let is_insert = action.kind == ActionKind::Insert;
            let intake = is_insert.then(|| self.intake_of(target, &action.columns)).transpose()?;
            let check = self.row_check(target)?.keeping_keys(!sets_key(action, &target.schema));
            steps.push(ActionStep { action, intake, check, rounding: &rounding, mode: &mode });
            matches.rows.push(ActionRows::default());
        }
        while let Some(batch) = output.try_next().await? {
            let parts = change.split(&batch, target.schema.fields.len());
            for (nth, part) in parts.map_err(alluvium_rows::Error::from)?.into_iter().enumerate() {
                if 0 < part.num_rows() {
                    Box::pin(self.take(run, &mut matches, nth, &steps[nth], part)).await?;
                }
            }
            self.executor.tables.spill(&mut matches.old).await?;
            self.advance(batch.num_rows(), matches.rows.iter().any(|it| it.added.is_spilled()))
                .await?;
            if run.key_budget < matches.keys.set_bytes {
                self.hold(target.record.dataset, true).await?;
                if may_stop {
                    break;
                }
            }
        }
        Ok(matches)
    }

    /// Adds a batch to the rows of the action at a position.
    async fn take(
        &self,
        &Run { target, change, .. }: &Run<'_>,
        matches: &mut Matches,
        nth: usize,
        ActionStep { action, intake, check, rounding, mode }: &ActionStep<'_>,
        batch: RecordBatch,
    ) -> Result<(), Error> {
        let (schema, tables) = (&target.schema, &self.executor.tables);
        let (batch, captured) = Captured::split(batch, target, change);
        let kept = if let Some(intake) = intake {
            check.stream(intake.complete(tables, batch))
        } else {
            rounding.check_all(&action.columns, &batch.columns()[schema.fields.len()..])?;
            let old = table_rows(&batch, schema, &[], mode)?;
            matches.rows[nth].old.push((matches.old.len(), old.num_rows()));
            matches.old.extend(Matching::Rows.hashes(schema, &old)?);
            if !schema.key_columns.is_empty() {
                tables.add_keys(&mut matches.keys, schema, &old).await?;
            }
            let shown = change.returning.is_some().then(|| Ok(Checked::stored(old)));
            match action.kind == ActionKind::Update {
                true => check.batches(assigned_rows(&batch, schema, &action.columns, mode)?, 0),
                false => stream::iter(shown).boxed(),
            }
        };
        self.keep(&mut matches.rows[nth], kept, &captured, mode).await
    }

    /// Keeps the rows that an action adds or returns for one batch.
    async fn keep(
        &self,
        rows: &mut ActionRows,
        mut slices: CheckedBatches,
        captured: &Captured<'_>,
        mode: &SqlMode,
    ) -> Result<(), Error> {
        let (tables, mut first) = (&self.executor.tables, 0);
        while let Some(slice) = slices.try_next().await? {
            if let Some(all) = captured.after(&slice, first, mode)? {
                let shown = rows.shown.get_or_insert_default();
                shown.push(all);
                tables.spill(shown).await?;
            }
            first += slice.num_rows();
            rows.added.add(tables, slice.into_spool()).await?;
        }
        Ok(())
    }

    /// Deletes the keys of the old rows, and adds their other rows again. Returns which old rows
    /// are not repeats.
    async fn remove_by_key(
        &mut self,
        run: &Run<'_>,
        old: Hashes,
        keys: &KeyList,
    ) -> Result<BooleanBuffer, Error> {
        let target = run.target;
        let (found, others) = if target.is_key_enforced(&self.catalog())?
            && !self.unchecked.contains(&target.record.dataset)
        {
            (keys.distinct().await?.0, Spool::default())
        } else {
            let (all, _) = self.rows_of_keys(target, keys).await?;
            let (mut join, mut batches) = (HashJoin::new(old), read_batches(all.clone()));
            while let Some(batch) = batches.try_next().await? {
                join.probe(Matching::Rows.hashes(&target.schema, &batch)?);
                self.executor.tables.spill(&mut join).await?;
            }
            let (found, removed) =
                sized(join.size(), move || join.finish(Pairing::OneToOne)).await?;
            (found, select(all, !&removed).await?)
        };
        self.hide(target, keys, run.change.predicate.clone()).await?;
        self.add(target, Checked::stored(others), run.is_final).await?;
        Ok(found)
    }

    /// Adds the new rows, given which of the old ones have been removed.
    async fn add_changed(
        &mut self,
        run: &mut Run<'_>,
        rows: Vec<ActionRows>,
        keys: &KeyList,
        found: &BooleanBuffer,
    ) -> Result<(), Error> {
        let Run { target, change, .. } = *run;
        if change.refuses_repeats && found.count_set_bits() < found.len() {
            return Err(StatementFault::ChangedTwice { table: change.name.clone() }.into());
        }
        self.depend_on_keys(target.record.dataset, keys).await?;
        run.count += found.count_set_bits();
        for (action, ActionRows { old, mut added, mut shown }) in change.actions.iter().zip(rows) {
            if action.kind == ActionKind::Insert {
                run.count += added.len();
            } else if !added.is_empty() {
                let mut own = BooleanBufferBuilder::new(added.len());
                old.into_iter()
                    .for_each(|(first, len)| own.append_buffer(&found.slice(first, len)));
                let own = own.finish();
                added = added.select(own.clone()).await?;
                if let Some(all) = shown {
                    shown = Some(select(all, own).await?);
                }
            }
            if change.returning.is_some() {
                run.shown.append(shown.unwrap_or_else(|| Spool::clone(&added)));
            }
            if sets_key(action, &target.schema) {
                run.with_new_keys.add(&self.executor.tables, added).await?;
            } else if action.kind == ActionKind::Update {
                self.add(target, added, run.is_final).await?;
            }
        }
        self.executor.tables.spill(&mut run.shown).await
    }
}

/// The columns that `RETURNING` reads of other tables, for one batch.
struct Captured<'a> {
    schema: Option<&'a Schema>,
    values: Vec<arrow::array::ArrayRef>,
}

impl<'a> Captured<'a> {
    /// Takes them from the result of an action.
    fn split(
        mut result: RecordBatch,
        target: &Target,
        change: &'a Modification,
    ) -> (RecordBatch, Self) {
        let schema = change.returning.as_ref().map(|it| &it.table.columns.schema);
        let schema = schema.filter(|it| target.schema.fields.len() < it.fields.len());
        let count = schema.map_or(0, |it| it.fields.len() - target.schema.fields.len());
        let first = result.num_columns() - count;
        let values = (0..count).map(|_| result.remove_column(first)).collect();
        (result, Self { schema, values })
    }

    /// Adds them, if there are any, to the rows of the table for the batch's rows from `first` on.
    fn after(
        &self,
        rows: &RecordBatch,
        first: usize,
        mode: &SqlMode,
    ) -> Result<Option<RecordBatch>, Error> {
        let Some(schema) = self.schema else { return Ok(None) };
        let own = self.values.iter().map(|it| it.slice(first, rows.num_rows()));
        let columns =
            schema.fields.iter().map(|it| &it.name).zip(rows.columns().iter().cloned().chain(own));
        let all = RecordBatch::try_from_iter(columns).map_err(alluvium_rows::Error::from)?;
        table_rows(&all, schema, &[], mode).map(Some)
    }
}

/// As [`assigned_rows`], conformed.
pub(super) fn table_rows(
    result: &RecordBatch,
    schema: &Schema,
    columns: &[String],
    mode: &SqlMode,
) -> Result<RecordBatch, Error> {
    Ok(conform(&assigned_rows(result, schema, columns, mode)?, schema)?)
}

/// Returns the first columns of a result as rows of a table. The further ones replace `columns`.
fn assigned_rows(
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
    placed(&values, &names, &alluvium_rows::to_arrow(schema), mode)
}
