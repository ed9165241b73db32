//! `MERGE`: each `WHEN` clause becomes one action.

use datafusion::sql::sqlparser::ast::{
    Merge, MergeAction, MergeClauseKind, MergeInsertKind, ObjectName, OutputClause, TableFactor,
    TableWithJoins, With,
};

use super::Change;
use super::insert::target_columns;
use super::modify::{Action, ActionKind, SOURCE_TABLE, Source, Target};
use super::target::one_table;
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::parse::offsets;
use crate::plan::Planner;
use crate::scope::QueryScope;

/// The column that marks `DO NOTHING`, which the parser lacks.
const NOTHING: &str = "_alluvium_nothing";

/// Writes each `THEN DO NOTHING` of a `MERGE` as an action on [`NOTHING`].
pub(super) fn with_no_ops(sql: &str) -> Result<String, Error> {
    if !sql.to_lowercase().contains("nothing") {
        return Ok(sql.to_owned());
    }
    let tokens = words(sql)?;
    let (words, mut inserts, mut found) = (Cursor::new(&tokens), false, Vec::new());
    for at in 1..tokens.len() {
        if words.is(at, "MATCHED") {
            inserts = words.is(at - 1, "NOT") && !words.is(at + 2, "SOURCE");
        } else if words.is(at - 1, "THEN") && words.is(at, "DO") && words.is(at + 1, "NOTHING") {
            found.push((inserts, [tokens[at].span.start, tokens[at + 1].span.end]));
        }
    }
    let (places, mut text) = (offsets(sql, found.iter().flat_map(|it| it.1)), sql.to_owned());
    for ((inserts, _), range) in found.iter().zip(places.chunks(2)).rev() {
        let action = match inserts {
            true => format!("INSERT ({NOTHING}) VALUES (NULL)"),
            false => format!("UPDATE SET {NOTHING} = NULL"),
        };
        text.replace_range(range[0]..range[1], &action);
    }
    Ok(text)
}

impl Planner {
    pub(super) fn merge(
        &self,
        merge: Merge,
        with: Option<With>,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let Merge { table, source, on, clauses, output, .. } = merge;
        let (name, alias) = one_table(&TableWithJoins { relation: table, joins: Vec::new() })?;
        let target = self.target((&name, alias.as_ref()), with.as_ref(), scope)?;
        let returning = match &output {
            Some(OutputClause::Returning { select_items, .. }) => Some(select_items.as_slice()),
            Some(OutputClause::Output { .. }) => return Err(unsupported("MERGE with OUTPUT")),
            None => None,
        };
        let mut change = target.modification("MERGE", returning)?;
        let (query, source) = once(&source, with.as_ref());
        (change.source, change.refuses_repeats) =
            (query.map(|it| Source::Query(target.query(it))), true);
        let own = &target.from;
        // For each kind of clause: its rows, without those of the clauses so far.
        let mut rest = [
            format!("{own} JOIN {source} ON {on} WHERE true"),
            format!("{source} WHERE NOT EXISTS (SELECT 1 FROM {own} WHERE {on})"),
            format!("{own} WHERE NOT EXISTS (SELECT 1 FROM {source} WHERE {on})"),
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
                *rest = Some(format!("{from} AND (({condition}) IS NOT TRUE)"));
                from = format!("{from} AND ({condition})");
            }
            change.actions.extend(action(clause.action, &target, &from)?);
        }
        Ok(Change::Modify(Box::new(change)))
    }
}

/// Returns a query for the source and the item that reads its result, unless the source is a table.
/// Each action reads the source, and a query may give other rows each time.
#[expect(clippy::wildcard_enum_match_arm, reason = "joins and functions are read as they are")]
fn once(source: &TableFactor, with: Option<&With>) -> (Option<String>, String) {
    let is_defined = |name: &ObjectName| {
        let mut defined = with.iter().flat_map(|with| &with.cte_tables);
        defined.any(|it| it.alias.name.to_string().eq_ignore_ascii_case(&name.to_string()))
    };
    let called = match source {
        TableFactor::Derived { alias: Some(alias), .. } => Some(alias.name.to_string()),
        TableFactor::Table { name, alias, .. } if is_defined(name) => {
            Some(alias.as_ref().map_or_else(|| name.to_string(), |alias| alias.name.to_string()))
        }
        _ => None,
    };
    match called {
        Some(called) => {
            (Some(format!("SELECT * FROM {source}")), format!("{SOURCE_TABLE} AS {called}"))
        }
        None => (None, source.to_string()),
    }
}

fn action(action: MergeAction, target: &Target, from: &str) -> Result<Option<Action>, Error> {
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
