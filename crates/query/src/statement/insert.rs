//! `INSERT`, with or without `ON CONFLICT`, translated to the query that produces its rows.

use crate::parse::build::{self, Rows};
use datafusion::sql::sqlparser::ast::{BinaryOperator, JoinConstraint};
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    ConflictTarget, DoUpdate, Expr, Ident, Insert, ObjectName, OnConflictAction, OnInsert, Query,
    SetExpr, TableObject, With,
};

use super::constraints::{self, is_key_on};
use super::modify::{ActionKind, Modification, SOURCE_TABLE, Source, TARGET_TABLE, Target};
use super::values::{is_constant, refuse_default};
use super::{Change, NewRows, column, spelled};
use crate::error::{Error, invalid, unsupported};
use crate::plan::Planner;
use crate::plan::assignment;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use alluvium_state_machine::catalog;
use alluvium_types::{Constraint, ConstraintKind};

impl Planner {
    pub(super) async fn insert(
        &self,
        insert: Insert,
        with: Option<With>,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let TableObject::TableName(name) = &insert.table else {
            return Err(unsupported("INSERT into a table function"));
        };
        let is_plain = insert.or.is_none()
            && !insert.ignore
            && !insert.overwrite
            && !insert.replace_into
            && insert.partitioned.is_none()
            && insert.assignments.is_empty()
            && insert.output.is_none();
        if !is_plain {
            return Err(unsupported("this form of INSERT"));
        }
        let alias = insert.table_alias.as_ref().map(|alias| &alias.alias);
        let mut target = self.target((name, alias), with.as_ref(), scope)?;
        let change = target.modification("INSERT", insert.returning.as_deref())?;
        let mut source = insert.source;
        if let (Some(source), Some(mut with)) = (&mut source, with) {
            with.cte_tables.extend(source.with.take().into_iter().flat_map(|own| own.cte_tables));
            source.with = Some(with);
        }
        let mut columns = target_columns(&target.dataset, &insert.columns)?;
        // Without a column list, the values are those of the first columns.
        if let (Some(source), true) = (&mut source, insert.columns.is_empty()) {
            if let SetExpr::Values(values) = source.body.as_mut() {
                let given = values.rows.first().map_or(0, |row| row.len());
                let rest = (given..columns.len()).map(|_| Expr::Identifier(Ident::new("DEFAULT")));
                values.rows.iter_mut().for_each(|row| row.extend(rest.clone()));
            } else if let Some(width) = self.width(source, (scope, memory_bytes)).await {
                columns.truncate(width);
            }
        }
        let (rows, is_literal) = rows_of(source, &columns, &target)?;
        let (name, returning) = (change.name.clone(), change.returning.clone());
        let new = NewRows {
            name,
            columns,
            rows: scope.derive(rows),
            is_literal,
            replaces: false,
            returning,
        };
        let Some((arbiters, update)) = conflict_action(insert.on, &target.dataset, scope)? else {
            return Ok(Change::Insert(new));
        };
        let is_on_key = arbiters == [target.dataset.schema.key_columns.clone()];
        let mut change = Modification { refuses_repeats: update.is_some(), ..change };
        if let Some(DoUpdate { assignments, selection }) = update {
            let values = target.assignments(assignments)?;
            let generated =
                catalog::generated_columns(scope.sources.view.as_ref(), target.dataset.key())?;
            if is_on_key
                && selection.is_none()
                && is_whole_replacement(&target.dataset, &generated, &new.columns, &values)
            {
                return Ok(Change::Insert(NewRows { replaces: true, ..new }));
            }
            target.qualifier = vec![target.called().clone()];
            let from = conflicting_rows(&target, &arbiters[0], selection);
            change.actions.push(target.action(ActionKind::Update, values, from));
        }
        change.arbiters = if is_on_key { Vec::new() } else { arbiters };
        Ok(Change::Modify(Box::new(Modification { source: Some(Source::Proposed(new)), ..change })))
    }

    /// Returns the number of columns of a query, if it can be planned. Running it reports why not.
    async fn width(&self, query: &Query, within: (&Arc<QueryScope>, usize)) -> Option<usize> {
        let query = within.0.derive(query.clone());
        Some(Box::pin(self.plan(&query, within.0, within.1)).await.ok()?.columns.fields().len())
    }
}

/// Spells the columns of a list; an empty one stands for all.
pub(super) fn target_columns(
    dataset: &DatasetAt,
    named: &[ObjectName],
) -> Result<Vec<String>, Error> {
    let columns: Vec<String> = match named {
        [] => dataset.schema.fields.iter().map(|field| field.name.clone()).collect(),
        named => named.iter().map(|name| column(dataset, name)).collect::<Result<_, _>>()?,
    };
    match columns.iter().enumerate().find(|(at, name)| columns[..*at].contains(name)) {
        Some((_, twice)) => Err(invalid(format!("column {twice:?} specified more than once"))),
        None => Ok(columns),
    }
}

/// Returns the one row of `DEFAULT VALUES`.
fn default_values(width: usize) -> Query {
    let mut query = build::template("VALUES (DEFAULT)");
    if let SetExpr::Values(values) = query.body.as_mut() {
        values.rows[0].resize(width, Expr::Identifier(Ident::new("DEFAULT")));
    }
    query
}

/// Returns the query for the rows, and whether they are constants.
fn rows_of(
    source: Option<Box<Query>>,
    columns: &[String],
    target: &Target,
) -> Result<(Query, bool), Error> {
    let mut source = source.map_or_else(|| default_values(columns.len()), |it| *it);
    let mut is_literal = false;
    if let SetExpr::Values(values) = source.body.as_mut() {
        for (value, name) in values.rows.iter_mut().flat_map(|row| row.iter_mut().zip(columns)) {
            target.resolve_default(name, value)?;
        }
        is_literal = values.rows.iter().all(|row| row.iter().all(is_constant));
    } else {
        columns.iter().try_for_each(|column| target.check_assignable(column))?;
    }
    refuse_default(&source)?;
    let field =
        |name: &String| target.dataset.arrow.field_with_name(name).expect("it was found there");
    assignment::mark_source(&mut source, &columns.iter().map(field).collect::<Vec<_>>());
    Ok((source, is_literal))
}

/// The columns of each constraint on which a row can conflict, and the update unless nothing is done.
type Conflict = (Vec<Vec<String>>, Option<DoUpdate>);

/// Returns what a conflict does, if there can be one.
fn conflict_action(
    on: Option<OnInsert>,
    dataset: &DatasetAt,
    scope: &QueryScope,
) -> Result<Option<Conflict>, Error> {
    let Some(on) = on else { return Ok(None) };
    let OnInsert::OnConflict(conflict) = on else {
        return Err(unsupported("ON DUPLICATE KEY UPDATE; use ON CONFLICT"));
    };
    let update = match conflict.action {
        OnConflictAction::DoNothing => None,
        OnConflictAction::DoUpdate(update) => Some(update),
    };
    let (table, mut all) = (dataset.name(), constraints::of(dataset, scope)?);
    all.retain(|it| is_key_on(it, &it.columns));
    let is_key = |it: &Constraint| it.kind == ConstraintKind::PrimaryKey;
    let found = match &conflict.conflict_target {
        None if update.is_none() => {
            return Ok(
                (!all.is_empty()).then(|| (all.into_iter().map(|it| it.columns).collect(), None))
            );
        }
        None => all.into_iter().find(is_key),
        Some(ConflictTarget::Columns(named)) => {
            let named = named.iter().map(|name| spelled(&dataset.arrow, name));
            let named = named.collect::<Result<Vec<_>, _>>()?;
            all.into_iter().find(|it| is_key_on(it, &named))
        }
        Some(ConflictTarget::OnConstraint(name)) => {
            let (name, own) = (name.to_string(), table.rsplit('.').next().unwrap_or(table));
            let is_named = |it: &str| name.trim_matches('"').eq_ignore_ascii_case(it);
            all.into_iter()
                .find(|it| is_named(&it.name) || (is_key(it) && is_named(&format!("{own}_pkey"))))
        }
    };
    let missing = || {
        invalid(format!(
            "ON CONFLICT must name the primary key of table {table:?}, or a unique constraint"
        ))
    };
    Ok(Some((vec![found.ok_or_else(missing)?.columns], update)))
}

/// Returns the existing rows joined with the proposed ones.
fn conflicting_rows(target: &Target, columns: &[String], condition: Option<Expr>) -> Rows {
    let (own, new) = (&target.qualifier, [Ident::new("excluded")]);
    let equal = |name: &String| {
        build::binary(build::column(own, name), BinaryOperator::Eq, build::column(&new, name))
    };
    let on = columns.iter().map(equal).reduce(build::and).expect("a constraint has a column");
    let table =
        |name, called: &[Ident]| build::table(vec![build::name(name)], called.first().cloned());
    Rows::of(table(TARGET_TABLE, own))
        .join(table(SOURCE_TABLE, &new), JoinConstraint::On(on))
        .filter(condition)
}

/// Returns whether `DO UPDATE` does what an upsert does: the new row replaces the old one.
fn is_whole_replacement(
    dataset: &DatasetAt,
    generated: &[String],
    inserted: &[String],
    values: &[(String, Expr)],
) -> bool {
    let is_new = |(name, value): &(String, Expr)| {
        let Expr::CompoundIdentifier(parts) = value else { return false };
        let [table, word] = parts.as_slice() else { return false };
        table.value.eq_ignore_ascii_case("excluded")
            && column(dataset, &ObjectName::from(vec![word.clone()])).is_ok_and(|it| it == *name)
    };
    let mut all: Vec<String> =
        dataset.schema.fields.iter().map(|field| field.name.clone()).collect();
    all.retain(|name| !generated.contains(name));
    let assigned: Vec<String> = values.iter().map(|(name, _)| name.clone()).collect();
    values.iter().filter(|it| !generated.contains(&it.0)).all(is_new)
        && replaces_whole_rows((&all, &dataset.schema.key_columns), inserted, None, &assigned)
}

/// Returns whether an `INSERT` of `inserted` has all columns of a table, its conflict target is the
/// key, and its `DO UPDATE` assigns all other columns.
pub(super) fn replaces_whole_rows(
    (all, key): (&[String], &[String]),
    inserted: &[String],
    target: Option<&[String]>,
    assigned: &[String],
) -> bool {
    let is_key =
        |named: &[String]| named.len() == key.len() && key.iter().all(|it| named.contains(it));
    target.is_none_or(is_key)
        && all.iter().all(|it| inserted.contains(it) && (key.contains(it) || assigned.contains(it)))
}
