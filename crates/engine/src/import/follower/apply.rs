//! Applies source transactions. An entry holds several whole ones, with all their tables.

use std::collections::{BTreeMap, VecDeque};

use alluvium_import::{Changes, Commit, Followed, Layout, LogOffset, Position, Verdict};
use alluvium_query::{Fragment, Statement, compose};
use alluvium_state_machine::record::FollowPhase;
use alluvium_types::limits::TRANSACTION_STEPS_MAX;
use alluvium_types::{DataType, LogIndex, LogWitness, TableProgress};
use arrow::record_batch::RecordBatch;
use futures::future::join_all;

use super::definitions::progress_of;
use super::{Failure, Follower, activity};
use crate::api::SqlOptions;
use crate::error::Error;
use crate::import::connectors::check_key;
use crate::import::sources::FollowedTable;
use crate::log::targets::Target;
use crate::tables::write::WriteSet;
use crate::tables::write::table_write::TableWrite;

/// The tables after which an entry takes no further transaction. Each needs two uploads.
const TABLES_PER_ENTRY: usize = 64;
/// The tables that one transaction can change. Each needs two steps, and the progress one.
const TABLES_MAX: usize = (TRANSACTION_STEPS_MAX - 1) / 2;
/// Keys in one query for the values that the source has omitted.
const KEYS_PER_QUERY: usize = 64;

pub(super) struct StreamedTable {
    /// As of the stream's last entry.
    pub(super) table: FollowedTable,
    pub(super) source: Followed,
    offset: LogOffset,
}

impl StreamedTable {
    pub(super) fn new(table: FollowedTable, source: Followed) -> Self {
        Self { offset: table.checkpoint().position.offset(), table, source }
    }
}

/// What the transactions of an entry do to a table.
#[derive(Debug, Default)]
struct Effect {
    changes: Changes,
    verdict: Verdict,
    witness: Option<LogWitness>,
}

pub(super) struct Applier<'a> {
    follower: &'a Follower,
    pub(super) tables: Vec<StreamedTable>,
    /// The end of the last transaction that was taken, and its witness if all tables share one.
    position: Position,
    witness: Option<LogWitness>,
}

impl<'a> Applier<'a> {
    pub(super) fn new(follower: &'a Follower, tables: Vec<StreamedTable>) -> Self {
        Self { follower, tables, position: Position::default(), witness: None }
    }

    pub(super) fn reached(&self) -> LogOffset {
        self.position.offset()
    }

    /// Returns the tables that need the stream's next transaction.
    pub(super) fn waiting(&self) -> Vec<&FollowedTable> {
        let next = self.tables.iter().map(|it| it.offset).min().max(Some(self.reached()));
        self.tables.iter().filter(|it| Some(it.offset) <= next).map(|it| &it.table).collect()
    }

    /// Commits the first transactions, up to `barrier` at most, in one entry. A table that they do not
    /// change records the position only with `records_all`. Fails if a table has left the stream.
    pub(super) async fn apply(
        &mut self,
        commits: &mut VecDeque<Commit>,
        barrier: Option<LogOffset>,
        records_all: bool,
    ) -> Result<(), Failure> {
        let effects = self.take(commits, barrier);
        let (mut write, mut progress) = (WriteSet::default(), BTreeMap::<usize, Vec<_>>::new());
        let staged = join_all(
            effects.iter().map(|(at, effect)| Box::pin(self.stage(&self.tables[*at], effect))),
        )
        .await;
        for (at, staged) in effects.keys().zip(staged) {
            let (tables, steps) = match staged {
                Ok(staged) => staged,
                Err(failure) => {
                    (Vec::new(), vec![failure.pause_of(&self.tables[*at].table).ok_or(failure)?])
                }
            };
            write.tables.extend(tables);
            progress.insert(*at, steps);
        }
        let leaves = |it: &TableProgress| {
            matches!(it, TableProgress::Stale { .. } | TableProgress::Paused { .. })
        };
        let is_last = progress.values().flatten().any(leaves);
        if !is_last {
            self.add_idle(&mut progress, records_all);
        }
        let entry =
            progress.iter().map(|(at, steps)| (&self.tables[*at].table, steps.clone())).collect();
        let index = match self.follower.commit(write, entry).await.map_err(Failure::from) {
            Ok(index) => index,
            Err(failure) => {
                let changed = Vec::from_iter(effects.keys().map(|at| &self.tables[*at].table));
                if let Some(TableProgress::Paused { reason }) =
                    changed.first().and_then(|it| failure.pause_of(it))
                {
                    // Their copies show which of them must pause.
                    self.follower.mark(&changed, &TableProgress::Stale { reason }).await?;
                }
                return Err(failure);
            }
        };
        for (at, steps) in progress {
            self.note(at, index, steps);
        }
        if is_last { Err(Failure::Outdated) } else { Ok(()) }
    }

    fn take(
        &mut self,
        commits: &mut VecDeque<Commit>,
        barrier: Option<LogOffset>,
    ) -> BTreeMap<usize, Effect> {
        let mut effects = BTreeMap::<usize, Effect>::new();
        while let Some(commit) = commits.pop_front_if(|next| {
            let tables =
                effects.len() + next.tables.keys().filter(|at| !effects.contains_key(at)).count();
            barrier.is_none_or(|it| next.position.offset() <= it)
                && (effects.is_empty() || tables <= TABLES_PER_ENTRY)
        }) {
            (self.position, self.witness) = (commit.position, commit.witness);
            for (at, own) in commit.tables {
                let effect = effects.entry(at).or_default();
                effect.verdict.raise(own.verdict);
                effect.witness = own.witness.or(effect.witness);
                effect.changes.add(own);
            }
        }
        for effect in effects.values_mut().filter(|it| !it.changes.is_empty()).skip(TABLES_MAX) {
            effect.verdict = Verdict::Stale("a transaction has changed too many tables");
        }
        effects
    }

    fn advanced(&self, table: &FollowedTable, own: Option<LogWitness>, rows: u64) -> TableProgress {
        let witness = own.or(self.witness).unwrap_or(table.state.witness);
        TableProgress::Advanced { position: self.position.to_string(), witness, rows }
    }

    /// Adds the progress that comes from the position alone.
    fn add_idle(&self, progress: &mut BTreeMap<usize, Vec<TableProgress>>, records_all: bool) {
        let (reached, is_following) =
            (self.reached(), |it: &StreamedTable| it.table.state.phase == FollowPhase::Following);
        let is_level =
            self.tables.iter().filter(|it| is_following(it)).all(|it| it.offset <= reached);
        for (at, own) in self.tables.iter().enumerate() {
            if records_all && own.offset < reached {
                progress.entry(at).or_insert_with(|| vec![self.advanced(&own.table, None, 0)]);
            }
            if is_level && own.offset <= reached && !is_following(own) {
                progress.entry(at).or_default().push(TableProgress::CaughtUp);
            }
        }
    }

    /// Notes as much of a committed progress as the next entry builds on.
    fn note(&mut self, at: usize, index: LogIndex, steps: Vec<TableProgress>) {
        let StreamedTable { table, offset, .. } = &mut self.tables[at];
        table.record.changed_at = index;
        for step in steps {
            if let TableProgress::Advanced { witness, .. } = step {
                (*offset, table.state.witness) = (self.position.offset(), witness);
            } else if step == TableProgress::CaughtUp {
                table.state.phase = FollowPhase::Following;
            }
        }
    }

    /// Stages the changes of a table, and returns them with its progress.
    async fn stage(
        &self,
        own: &StreamedTable,
        Effect { changes, verdict, witness }: &Effect,
    ) -> Result<(Vec<TableWrite>, Vec<TableProgress>), Failure> {
        let mut progress = Vec::from_iter(progress_of(*verdict));
        if let Verdict::Stale(_) = verdict {
            return Ok((Vec::new(), progress));
        }
        progress.push(self.advanced(&own.table, *witness, changes.count));
        if changes.is_empty() {
            return Ok((Vec::new(), progress));
        }
        let (tables, target) = (
            &self.follower.importer.executor.tables,
            self.follower.target(own.table.dataset, LogIndex::MAX)?,
        );
        let layout = Layout::new(&own.source.description, &target.schema)?;
        check_key(&layout, &target.schema)?;
        let present = self.rows_of(&target, &layout, &changes.needed_keys()).await?;
        let Some(rows) = changes.rows(&layout, &present)? else {
            return Ok((
                Vec::new(),
                Vec::from_iter(progress_of(Verdict::Stale(
                    "the table lacks a row that its source has updated",
                ))),
            ));
        };
        let mut write = TableWrite::new(tables, &own.table.caller(), target);
        match changes.truncates {
            true => write.truncate(false),
            false => write.hide(changes.keys(&layout)?.into_iter().collect(), None),
        }
        if 0 < rows.num_rows() {
            let check = tables.row_check(tables.cx.view(), &write.target)?;
            for slice in check.slices(rows, 0) {
                write.push(slice?);
            }
        }
        let mut write = WriteSet::from(write);
        write.stage(tables, &mut activity()).await?;
        Ok((write.tables, progress))
    }

    /// Reads the present rows of keys that are given as text.
    async fn rows_of(
        &self,
        table: &Target,
        layout: &Layout,
        keys: &[&Vec<String>],
    ) -> Result<Vec<RecordBatch>, Error> {
        let equal = |(name, value): (&str, &String)| {
            // Text compares with every other type of key.
            let is_boolean =
                table.schema.field(name).is_some_and(|it| it.data_type == DataType::Boolean);
            let template = if is_boolean { "{} = {}::boolean" } else { "{} = {}" };
            compose(template, [Fragment::name(name), Fragment::string(value)])
        };
        let condition = |key: &&Vec<String>| {
            Fragment::join(" AND ", layout.key_names().into_iter().zip(*key).map(equal))
        };
        let mut found = Vec::new();
        for keys in keys.chunks(KEYS_PER_QUERY) {
            let name = Fragment::name(table.record.name.as_str());
            let any = Fragment::join(" OR ", keys.iter().map(condition));
            let query = Statement::from(compose("SELECT * FROM {} WHERE {}", [name, any]));
            let options = SqlOptions::default();
            for rows in Box::pin(self.follower.importer.executor.sql(&query, options))
                .await?
                .collect()
                .await?
            {
                found.push(alluvium_rows::conform(&rows, &table.schema)?);
            }
        }
        Ok(found)
    }
}
