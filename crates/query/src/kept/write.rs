//! A kept write: its [`Change`], with a kept plan for each of its queries.

use std::sync::Arc;

use alluvium_scan::sql::{Part, Statement};
use alluvium_sql::parser::SlotValue;

use super::plan::{KeptPlan, Slots};
use super::statement::filled;
use crate::plan::bound::BoundQuery;
use crate::statement::Change;
use crate::statement::writes::{Work, recorded_predicate};

/// A [`Change`] without its queries, and without the text of a condition.
#[derive(Debug, PartialEq)]
pub(super) struct Outline {
    change: Change,
    has_predicate: bool,
    /// For each query, [`Part::is_streaming`] and [`Part::is_first`].
    flags: Vec<[bool; 2]>,
}

#[derive(Debug)]
pub(crate) struct KeptWrite {
    pub(super) outline: Outline,
    /// Each with its slots marked.
    pub(super) queries: Vec<(Arc<BoundQuery>, Arc<KeptPlan>)>,
}

/// One query of a kept write, with the values of a statement.
pub(crate) struct KeptPart {
    pub(crate) plan: Arc<KeptPlan>,
    pub(crate) slots: Slots,
    query: Arc<BoundQuery>,
    values: Arc<[SlotValue]>,
}

/// Adds the queries of a change. Returns `None` unless it only writes rows.
fn add_queries<'c>(change: &'c mut Change, all: &mut Vec<&'c mut Statement>) -> Option<()> {
    match change {
        Change::Insert(new) => {
            all.push(&mut new.rows);
            all.extend(new.returning.as_mut().map(|it| &mut it.query));
        }
        Change::Modify(it) => {
            all.extend(it.proposed.as_mut().map(|it| &mut it.rows));
            all.extend(it.query.as_mut());
            all.extend(it.returning.as_mut().map(|it| &mut it.query));
        }
        Change::With(steps) => {
            for step in steps {
                match &mut step.work {
                    Work::Query(query) => all.push(query),
                    Work::Write(change) => add_queries(change, all)?,
                }
            }
        }
        _ => return None,
    }
    Some(())
}

impl Outline {
    pub(super) fn of(mut change: Change, sql: &Statement) -> Option<(Self, Vec<Arc<BoundQuery>>)> {
        let (mut parts, mut queries, mut flags) = Default::default();
        add_queries(&mut change, &mut parts)?;
        for part in Vec::into_iter(parts).map(std::mem::take) {
            Vec::push(&mut queries, part.bound::<BoundQuery>()?);
            Vec::push(&mut flags, part.part().map(|it| [it.is_streaming, it.is_first])?);
        }
        let predicate =
            if let Change::Modify(it) = &mut change { it.predicate.take() } else { None };
        (predicate.is_none() || predicate == recorded_predicate(sql))
            .then_some((Self { change, has_predicate: predicate.is_some(), flags }, queries))
    }
}

impl KeptWrite {
    /// Returns the change of a statement, unless one of its values is invalid where it stands.
    pub(crate) fn change(&self, sql: &Statement, values: Vec<SlotValue>) -> Option<Change> {
        let Outline { change, has_predicate, flags } = &self.outline;
        let (mut change, values, mut parts) =
            (change.clone(), Arc::<[_]>::from(values), Vec::new());
        add_queries(&mut change, &mut parts)?;
        for ((part, (query, plan)), &[is_streaming, is_first]) in
            parts.into_iter().zip(&self.queries).zip(flags)
        {
            let (slots, values) = (plan.slots(&values)?, Arc::clone(&values));
            let query = Arc::new(KeptPart {
                plan: Arc::clone(plan),
                slots,
                query: Arc::clone(query),
                values,
            });
            *part = sql.with_part(Part { query, is_streaming, is_first });
        }
        if let (Change::Modify(it), true) = (&mut change, has_predicate) {
            it.predicate = recorded_predicate(sql);
        }
        Some(change)
    }
}

impl KeptPart {
    /// Returns the same query for a whole plan. `sql` is the part that it is.
    pub(crate) fn unkept(&self, sql: &Statement) -> Statement {
        let is_first = sql.part().is_some_and(|it| it.is_first);
        filled(&self.query, &self.values).part_of(sql, is_first)
    }
}
