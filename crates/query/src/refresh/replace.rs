//! The rows of a view that a refresh replaces, and those that take their place.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray as _, BinaryArray, RecordBatch, UInt64Array, new_null_array,
};
use datafusion::arrow::compute::{SortOptions, take};
use datafusion::arrow::datatypes::{DataType, i256};
use datafusion::common::{exec_err, internal_datafusion_err};
use datafusion::error::Result as PlanResult;
use datafusion::execution::SendableRecordBatchStream;
use futures::StreamExt as _;

use alluvium_relations::identity::table_at;
use alluvium_scan::memory::feed::rows_of;
use alluvium_scan::table::DatasetTable;
use alluvium_sql::{Expr, Op, Rel, SqlType, pass_on};
use alluvium_state_machine::catalog::MaterializedView;
use alluvium_types::LogIndex;

use super::delta::weights;
use super::encoding::{
    batch_of, group_hashes, is_ambiguous, parsed_hashes, parsed_states, row_hashes, states,
    stored_hashes,
};
use super::merge::{First, Members, Parts, first};
use super::narrow::Side;
use super::rule::{Groups, Merge, Rule};
use super::run::{Rows, Run};

/// The result of an incremental refresh.
#[derive(Default)]
pub(super) struct Replacement {
    /// With all columns of the view's table.
    pub(super) old: Vec<RecordBatch>,
    /// As [`Encoder::encode`] returns them.
    pub(super) new: Vec<RecordBatch>,
}

/// Computes the internal columns from those that a rule adds to the view's plan.
#[derive(Clone)]
struct Encoder {
    shown: usize,
    grouping: Grouping,
}

#[derive(Clone)]
enum Grouping {
    None,
    Rows,
    /// So many keys follow, and then the parts of the state, with their orders if they have any.
    Keys(usize, Vec<SortOptions>),
}

impl Encoder {
    /// Returns the view's columns, and then the hash and the state of each row's group.
    fn encode(&self, rows: &RecordBatch) -> PlanResult<RecordBatch> {
        let ((shown, rest), count) = (rows.columns().split_at(self.shown), rows.num_rows());
        let mut state = new_null_array(&DataType::Binary, count);
        let group = match &self.grouping {
            Grouping::None => Arc::new(BinaryArray::from_iter_values(vec![b""; count])),
            Grouping::Rows => stored_hashes(row_hashes(shown, count)?),
            Grouping::Keys(keys, orders) => {
                if *keys < rest.len() {
                    state = Arc::new(states(&rest[*keys..], orders)?);
                }
                stored_hashes(group_hashes(&rest[..*keys], count)?)
            }
        };
        batch_of([shown, &[group, state]].concat())
    }
}

/// The stored rows of some groups.
struct Stored {
    rows: Rows,
    members: Members,
}

impl Stored {
    fn state_column(&self) -> &BinaryArray {
        self.rows.batch.column(self.rows.columns.len() - 1).as_binary()
    }

    fn state(&self, group: u128) -> Option<&[u8]> {
        Some(self.state_column().value(self.members.get(&group)?[0]))
    }
}

/// What a change does to its groups.
#[derive(Default)]
struct Outcome {
    /// The groups whose rows stay.
    unchanged: BTreeSet<u128>,
    /// The results of the grouping operator for the groups that need no more input.
    merged: Option<Rel>,
    /// A row of the change for each other group.
    unknown: Vec<usize>,
}

fn members(hashes: impl IntoIterator<Item = u128>) -> Members {
    let mut all = Members::new();
    hashes.into_iter().enumerate().for_each(|(row, hash)| all.entry(hash).or_default().push(row));
    all
}

fn take_all(columns: &[ArrayRef], positions: &[usize]) -> PlanResult<Vec<ArrayRef>> {
    let positions = UInt64Array::from_iter_values(positions.iter().map(|it| *it as u64));
    Ok(columns.iter().map(|it| take(it, &positions, None)).collect::<Result<_, _>>()?)
}

impl Run<'_> {
    fn encoder(&self, rule: &Rule) -> Encoder {
        let grouping = match rule {
            Rule::Full(_) => Grouping::None,
            Rule::Rows => Grouping::Rows,
            Rule::Groups(it) => match &it.merge {
                Some(Merge::First(_, orders)) => Grouping::Keys(it.keys.len(), orders.clone()),
                Some(Merge::Add(_)) | None => Grouping::Keys(it.keys.len(), Vec::new()),
            },
        };
        Encoder { shown: self.types.len(), grouping }
    }

    /// Starts the view's whole query.
    pub(super) async fn whole(&self, rule: &Rule) -> PlanResult<SendableRecordBatchStream> {
        let (rows, encoder) =
            (self.start(&self.root, self.memory_bytes()).await?, self.encoder(rule));
        let schema = encoder.encode(&RecordBatch::new_empty(rows.schema()))?.schema();
        Ok(rows_of(schema, rows.map(move |batch| encoder.encode(&batch?))))
    }

    /// Follows the changes since a position, or returns why it cannot.
    pub(super) async fn incremental(
        &mut self,
        rule: &Rule,
        view: &MaterializedView,
        position: LogIndex,
    ) -> PlanResult<Result<Replacement, String>> {
        if let Some(reason) = self.open_changes(position)? {
            return Ok(Err(reason.to_owned()));
        }
        let mut replacement = match rule {
            Rule::Groups(groups) => Box::pin(self.replace_groups(groups, view)).await?,
            Rule::Rows | Rule::Full(_) => Box::pin(self.replace_rows(view)).await?,
        };
        let encoder = self.encoder(rule);
        for rows in &mut replacement.new {
            *rows = encoder.encode(rows)?;
        }
        Ok(Ok(replacement))
    }

    async fn stored(&mut self, view: &MaterializedView, groups: Vec<u128>) -> PlanResult<Stored> {
        let table = table_at(view.key(), None, self.scope.at, self.scope)?;
        let table = table.ok_or_else(|| internal_datafusion_err!("a view has no table"))?;
        let fields = table.arrow.fields().iter();
        let columns =
            Vec::from_iter(fields.map(|it| self.columns.add("", SqlType::of_field(it), 0)));
        self.needed.extend(&columns);
        let table = self.add_table(Arc::new(DatasetTable::whole(table, Arc::clone(self.scope))))?;
        let scan = Op::Scan { table, columns: columns.clone(), is_repeatable: true }.over([]);
        let group = self.types.len();
        let (key, values) = ([Expr::from(columns[group])], [stored_hashes(groups)]);
        let rows = self.matching(&scan, &key, &values, Side::After).await?;
        let rows = self.collect(rows, columns).await?;
        Ok(Stored { members: members(parsed_hashes(rows.batch.column(group))), rows })
    }

    async fn replace_rows(&mut self, view: &MaterializedView) -> PlanResult<Replacement> {
        let Some(change) = self.change(&self.root.clone()).await? else {
            return Ok(Replacement::default());
        };
        let (weights, count) = (weights(&change), |it: i64| usize::try_from(it).unwrap_or(0));
        let hashes = row_hashes(&change.batch.columns()[..self.types.len()], change.len())?;
        let added: usize = weights.iter().map(|it| count(*it)).sum();
        self.reserve(added.saturating_mul(change.batch.get_array_memory_size() / change.len()))?;
        let copies =
            weights.iter().enumerate().flat_map(|(row, it)| std::iter::repeat_n(row, count(*it)));
        let new = vec![change.take(copies)?.batch];
        let removed = hashes.into_iter().zip(weights).filter(|it| *it.1 < 0);
        let removed = BTreeMap::from_iter(removed.map(|(hash, it)| (hash, count(-it))));
        if removed.is_empty() {
            return Ok(Replacement { old: Vec::new(), new });
        }
        let stored = self.stored(view, removed.keys().copied().collect()).await?;
        let mut old = Vec::<usize>::new();
        for (hash, count) in removed {
            match stored.members.get(&hash).and_then(|it| it.get(..count)) {
                Some(rows) => old.extend(rows),
                None => return exec_err!("a view lacks a row that its sources have lost"),
            }
        }
        Ok(Replacement { old: vec![stored.rows.take(old)?.batch], new })
    }

    async fn replace_groups(
        &mut self,
        groups: &Groups,
        view: &MaterializedView,
    ) -> PlanResult<Replacement> {
        let Some(delta) = self.delta(&groups.input).await? else {
            return Ok(Replacement::default());
        };
        let (change, mut keys) = self.summarize(groups, delta).await?;
        let state = keys.split_off(groups.keys.len());
        let affected = members(group_hashes(&keys, change.len())?);
        if affected.is_empty() {
            return Ok(Replacement::default());
        }
        let stored = self.stored(view, affected.keys().copied().collect()).await?;
        let are_exact = |all: &[ArrayRef]| !all.iter().any(|it| is_ambiguous(it.data_type()));
        let Outcome { unchanged, merged, unknown } = match &groups.merge {
            Some(Merge::Add(_)) if are_exact(&keys) => {
                let parts = Parts { results: state, weights: weights(&change).to_vec() };
                self.add_up(groups, parts, &keys, &affected, &stored)?
            }
            Some(Merge::First(_, orders)) if are_exact(&keys) && are_exact(&state) => {
                self.find_first(groups, &change, &states(&state, orders)?, &affected, &stored)?
            }
            _ => Outcome {
                unknown: affected.values().map(|it| it[0]).collect(),
                ..Outcome::default()
            },
        };
        let mut results = Vec::from_iter(merged);
        if !unknown.is_empty() {
            // With ambiguous types, several keys can have the same hash, which then selects them all.
            let values = take_all(&keys, &unknown)?;
            let input = self.matching(&groups.input, &groups.keys, &values, Side::After).await?;
            results.push(groups.op.clone().over([input]));
        }
        let mut new = Vec::new();
        for rows in results.into_iter().map(|it| groups.result(it)) {
            let columns = rows.columns();
            new.push(self.collect(rows, columns).await?.batch);
        }
        let replaced = stored.members.iter().filter(|it| !unchanged.contains(it.0));
        let old = stored.rows.take(replaced.flat_map(|it| it.1).copied())?;
        Ok(Replacement { old: vec![old.batch], new })
    }

    /// Returns the change of the input as a merge needs it, with the keys and the state of each row.
    async fn summarize(
        &mut self,
        groups: &Groups,
        delta: Rel,
    ) -> PlanResult<(Rows, Vec<ArrayRef>)> {
        match (&groups.merge, &groups.op) {
            (Some(Merge::Add(_)), Op::Aggregate(own)) => {
                let results =
                    Vec::from_iter(own.keys.iter().chain(&own.calls).map(|it| Expr::from(it.0)));
                let mut by_weight = own.clone();
                pass_on(&mut by_weight.keys, [self.weight]);
                self.evaluate(Op::Aggregate(by_weight).over([delta]), Vec::new(), &results).await
            }
            (Some(Merge::First(order, _)), _) => {
                let exprs = [&groups.keys[..], order].concat();
                self.evaluate(delta, self.needed_of(&groups.input), &exprs).await
            }
            _ => self.evaluate(delta, Vec::new(), &groups.keys).await,
        }
    }

    fn add_up(
        &mut self,
        groups: &Groups,
        mut parts: Parts,
        keys: &[ArrayRef],
        affected: &Members,
        stored: &Stored,
    ) -> PlanResult<Outcome> {
        let (Some(Merge::Add(accumulators)), Op::Aggregate(op)) = (&groups.merge, &groups.op)
        else {
            unreachable!("only an aggregate has accumulators")
        };
        let (mut outcome, mut known, offset) =
            (Outcome::default(), Vec::new(), parts.weights.len());
        parts.push_stored(&parsed_states(stored.state_column(), &parts.results)?)?;
        for (hash, own) in affected {
            match stored.members.get(hash) {
                Some(rows) => known.push([own, &[offset + rows[0]][..]].concat()),
                None if groups.stores_all() => known.push(own.clone()),
                None => outcome.unknown.push(own[0]),
            }
        }
        let known = Vec::from_iter(&known);
        let (results, are_certain) = parts.merge(accumulators, &known)?;
        let counts = parts.sums(&parts.results[accumulators.len() - 1], &known)?;
        let (mut kept, mut sources) = (Vec::new(), Vec::new());
        for (nth, group) in known.iter().enumerate() {
            match (counts[nth] == i256::ZERO && !keys.is_empty(), are_certain[nth]) {
                (true, _) => {}
                (false, true) => {
                    kept.push(nth);
                    sources.push(group[0]);
                }
                (false, false) => outcome.unknown.push(group[0]),
            }
        }
        if !kept.is_empty() {
            let batch = batch_of([take_all(keys, &sources)?, take_all(&results, &kept)?].concat())?;
            let columns = op.keys.iter().chain(&op.calls).map(|it| it.0).collect();
            outcome.merged = Some(self.scan(Rows { columns, batch })?);
        }
        Ok(outcome)
    }

    fn find_first(
        &mut self,
        groups: &Groups,
        change: &Rows,
        order: &BinaryArray,
        affected: &Members,
        stored: &Stored,
    ) -> PlanResult<Outcome> {
        let (mut outcome, mut winners) = (Outcome::default(), Vec::new());
        for (hash, own) in affected {
            let state = stored.state(*hash);
            match first(state, own, order, weights(change)) {
                _ if state.is_none() && !groups.stores_all() => outcome.unknown.push(own[0]),
                First::Stays => drop(outcome.unchanged.insert(*hash)),
                First::Becomes(row) => winners.push(row),
                First::Unknown => outcome.unknown.push(own[0]),
            }
        }
        if !winners.is_empty() {
            outcome.merged = Some(groups.op.clone().over([self.scan(change.take(winners)?)?]));
        }
        Ok(outcome)
    }
}
