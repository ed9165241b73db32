//! `MERGE`: each `WHEN` clause becomes one action.

use crate::parse::build::{self, Rows};
use crate::parse::writes::NOTHING;
use datafusion::sql::sqlparser::ast::{Expr, JoinConstraint, Query};
use datafusion::sql::sqlparser::ast::{
    Merge, MergeAction, MergeClauseKind, MergeInsertKind, ObjectName, OutputClause, TableFactor,
    TableWithJoins, With,
};
use std::sync::Arc;

use super::Change;
use super::insert::target_columns;
use super::modify::{Action, ActionKind, SOURCE_TABLE, Source, Target};
use super::target::one_table;
use crate::error::{Error, invalid, unsupported};
use crate::plan::Planner;
use crate::scope::QueryScope;

impl Planner {
    pub(super) async fn merge(
        &self,
        merge: Merge,
        with: Option<With>,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let Merge { table, source, on, clauses, output, .. } = merge;
        let (name, alias) = one_table(&TableWithJoins { relation: table, joins: Vec::new() })?;
        let mut target = self.target((&name, alias.as_ref()), with.as_ref(), scope)?;
        let returning = match &output {
            Some(OutputClause::Returning { select_items, .. }) => Some(select_items.as_slice()),
            Some(OutputClause::Output { .. }) => return Err(unsupported("MERGE with OUTPUT")),
            None => None,
        };
        let mut change = target.modification("MERGE", returning)?;
        self.capture(
            (&mut change, &mut target),
            returning,
            &Rows::of(source.clone()).from,
            (scope, memory_bytes),
        )
        .await?;
        let (query, source) = once(&source, with.as_ref());
        (change.source, change.refuses_repeats) =
            (query.map(|it| Source::Query(target.query(it))), true);
        let (own, others) = (Rows::of(target.from.clone()), Rows::of(source.clone()));
        let unmatched = |rows: &Rows, partners: &Rows| {
            rows.clone().filter([partners.clone().filter([*on.clone()]).not_exists()])
        };
        // For each kind of clause: its rows, without those of the clauses so far.
        let mut rest = [
            own.clone().join(source, JoinConstraint::On(*on.clone())),
            unmatched(&others, &own),
            unmatched(&own, &others),
        ]
        .map(Some);
        for clause in clauses {
            let rest = &mut rest[match clause.clause_kind {
                MergeClauseKind::Matched => 0,
                MergeClauseKind::NotMatched | MergeClauseKind::NotMatchedByTarget => 1,
                MergeClauseKind::NotMatchedBySource => 2,
            }];
            let unreachable =
                || invalid("a WHEN clause follows one of its kind without a condition");
            let mut from = rest.take().ok_or_else(unreachable)?;
            if let Some(condition) = clause.predicate {
                *rest = Some(
                    from.clone().filter([Expr::IsNotTrue(build::nested(condition.clone()).into())]),
                );
                from = from.filter([condition]);
            }
            change.actions.extend(action(clause.action, &target, from)?);
        }
        Ok(Change::Modify(Box::new(change)))
    }
}

/// Returns a query for the source and the item that reads its result, unless the source is a table.
/// Each action reads the source, and a query may give other rows each time.
#[expect(clippy::wildcard_enum_match_arm, reason = "joins and functions are read as they are")]
fn once(source: &TableFactor, with: Option<&With>) -> (Option<Query>, TableFactor) {
    let is_defined = |name: &ObjectName| {
        let mut defined = with.iter().flat_map(|with| &with.cte_tables);
        defined.any(|it| it.alias.name.to_string().eq_ignore_ascii_case(&name.to_string()))
    };
    let called = match source {
        TableFactor::Derived { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, alias, .. } if is_defined(name) => {
            alias.as_ref().map_or_else(|| name.0[0].as_ident(), |alias| Some(&alias.name)).cloned()
        }
        _ => None,
    };
    match called {
        Some(called) => (
            Some(Rows::of(source.clone()).all()),
            build::table(vec![build::name(SOURCE_TABLE)], Some(called)),
        ),
        None => (None, source.clone()),
    }
}

fn action(action: MergeAction, target: &Target, from: Rows) -> Result<Option<Action>, Error> {
    let other = || unsupported("this form of a WHEN clause of MERGE");
    let (kind, values) = match action {
        MergeAction::Delete { .. } => (ActionKind::Delete, Vec::new()),
        MergeAction::Update(update) => {
            if update.update_predicate.is_some() || update.delete_predicate.is_some() {
                return Err(other());
            }
            if update.assignments.iter().any(|set| set.target.to_string() == NOTHING) {
                return Ok(None);
            }
            (ActionKind::Update, target.assignments(update.assignments)?)
        }
        MergeAction::Insert(insert) => {
            if insert.columns.iter().any(|name| name.to_string() == NOTHING) {
                return Ok(None);
            }
            let (MergeInsertKind::Values(values), None) = (insert.kind, insert.insert_predicate)
            else {
                return Err(other());
            };
            let [row] = values.rows.as_slice() else { return Err(other()) };
            let columns = target_columns(&target.dataset, &insert.columns)?;
            if columns.len() < row.len()
                || (!insert.columns.is_empty() && row.len() < columns.len())
            {
                return Err(invalid("the number of columns does not match that of values"));
            }
            (
                ActionKind::Insert,
                target.values(columns.into_iter().zip(row.iter().cloned()).collect())?,
            )
        }
    };
    Ok(Some(target.action(kind, values, from)))
}
