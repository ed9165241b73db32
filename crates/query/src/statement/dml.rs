//! `INSERT`, `UPDATE` and `DELETE`, translated to the queries that produce their rows or keys.

use datafusion::sql::sqlparser::ast::{
    Assignment, AssignmentTarget, BinaryOperator, ConflictTarget, Delete, Expr, FromTable, Insert,
    ObjectName, OnConflictAction, OnInsert, SetExpr, TableObject, Update,
};

use super::returning::{aliased, returning_query};
use super::target::{Unqualified, one_table};
use super::values::is_constant;
use super::{Change, NewRows, column};
use crate::error::{Error, invalid, unsupported};
use crate::parse::walk::WalkMut as _;
use crate::parse::{quoted, unmark_versions};
use crate::plan::Planner;
use crate::rewrite::assignment;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

impl Planner {
    #[expect(clippy::wildcard_enum_match_arm, reason = "whatever else there is, reads")]
    pub(super) fn insert(&self, insert: Insert, scope: &QueryScope) -> Result<NewRows, Error> {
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
        let dataset = self.dataset(name, scope)?;
        let alias = insert.table_alias.as_ref().map(|alias| &alias.alias);
        let returning = returning_query(insert.returning.as_deref(), dataset.name(), alias)?;
        let fields = &dataset.schema.fields;
        let columns: Vec<String> = match insert.columns.as_slice() {
            [] => fields.iter().map(|field| field.name.clone()).collect(),
            named => named.iter().map(|name| column(&dataset, name)).collect::<Result<_, _>>()?,
        };
        if let Some(twice) =
            columns.iter().enumerate().find(|(at, name)| columns[..*at].contains(name))
        {
            return Err(invalid(format!("column {:?} specified more than once", twice.1)));
        }
        let replaces = match &insert.on {
            None => false,
            Some(on) => is_whole_replacement(&dataset, &columns, on)?,
        };
        let name = dataset.name().to_owned();
        let Some(mut source) = insert.source else {
            // `DEFAULT VALUES`: one row.
            let rows = format!("VALUES ({})", vec!["NULL"; columns.len()].join(", "));
            return Ok(NewRows { name, columns, rows, is_literal: true, replaces, returning });
        };
        let is_literal = match source.body.as_ref() {
            SetExpr::Values(values) => values.rows.iter().all(|row| row.iter().all(is_constant)),
            _ => false,
        };
        let target =
            |name: &String| dataset.arrow.field_with_name(name).expect("it was found there");
        assignment::mark_source(&mut source, &columns.iter().map(target).collect::<Vec<_>>());
        let rows = unmark_versions(&source.to_string());
        Ok(NewRows { name, columns, rows, is_literal, replaces, returning })
    }

    pub(super) fn delete(&self, delete: Delete, scope: &QueryScope) -> Result<Change, Error> {
        let is_plain = delete.tables.is_empty()
            && delete.using.is_none()
            && delete.output.is_none()
            && delete.order_by.is_empty()
            && delete.limit.is_none();
        let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &delete.from;
        let ([table], true) = (tables.as_slice(), is_plain) else {
            return Err(unsupported(
                "DELETE with several tables, USING, OUTPUT, ORDER BY or LIMIT",
            ));
        };
        let (table, alias) = one_table(table)?;
        let name = self.dataset(&table, scope)?.name().to_owned();
        let returning = returning_query(delete.returning.as_deref(), &name, alias.as_ref())?;
        let mut which = delete.selection;
        if let Some(which) = &mut which {
            let called = alias.map_or(table, |alias| ObjectName::from(vec![alias]));
            which.walk_all(&mut Unqualified { table: &called });
        }
        let predicate = which.map_or_else(|| "true".to_owned(), |all| all.to_string());
        let returning = returning.map(|question| format!("{question} WHERE {predicate}"));
        Ok(Change::Delete { name, predicate, returning })
    }

    pub(super) fn update(&self, mut update: Update, scope: &QueryScope) -> Result<Change, Error> {
        let is_plain = update.from.is_none()
            && update.output.is_none()
            && update.or.is_none()
            && update.order_by.is_empty()
            && update.limit.is_none();
        if !is_plain {
            return Err(unsupported("UPDATE with FROM, OR, OUTPUT, ORDER BY or LIMIT"));
        }
        let (table, alias) = one_table(&update.table)?;
        let dataset = self.dataset(&table, scope)?;
        let mut values: Vec<Option<&Expr>> = vec![None; dataset.schema.fields.len()];
        for Assignment { target, value } in &mut update.assignments {
            let AssignmentTarget::ColumnName(name) = target else {
                return Err(unsupported("SET with a column list"));
            };
            let name = column(&dataset, name)?;
            if dataset.schema.key_columns.contains(&name) {
                return Err(unsupported(format!(
                    "updating key column {name:?}; delete the row and insert a new one"
                )));
            }
            let place = dataset.schema.fields.iter().position(|field| field.name == name);
            let place = place.expect("column() found it there");
            assignment::mark_value(value, dataset.arrow.field(place));
            if values[place].replace(value).is_some() {
                return Err(invalid(format!("multiple assignments to same column {name:?}")));
            }
        }
        let columns = dataset.schema.fields.iter().zip(values).map(|(field, value)| {
            let name = quoted(&field.name);
            value.map_or_else(|| name.clone(), |value| format!("({value}) AS {name}"))
        });
        let columns = columns.collect::<Vec<_>>().join(", ");
        let which = update.selection.as_ref().map_or_else(|| "true".to_owned(), Expr::to_string);
        let returning =
            returning_query(update.returning.as_deref(), dataset.name(), alias.as_ref())?;
        let called = aliased(dataset.name(), alias.as_ref());
        let rows = unmark_versions(&format!("SELECT {columns} FROM {called} WHERE {which}"));
        let key = dataset.schema.key_columns.iter().map(|name| quoted(name)).collect::<Vec<_>>();
        let key = key.join(", ");
        let mut condition = update.selection.clone();
        crate::rewrite::precedence::restore(&mut condition);
        let parts = condition.iter().flat_map(conjuncts);
        let (on_keys, others): (Vec<&Expr>, Vec<&Expr>) =
            parts.partition(|it| compares_key(it, &dataset));
        let on_keys: Vec<String> = on_keys.iter().map(ToString::to_string).collect();
        let on_keys = if on_keys.is_empty() { "true".to_owned() } else { on_keys.join(" AND ") };
        let shared = format!(
            "SELECT {key} FROM {called} WHERE {on_keys} GROUP BY {key} HAVING count(*) > 1"
        );
        let shared_keys = match key.is_empty() {
            // It cannot be updated, which whoever does it says.
            true => "SELECT 1 WHERE false".to_owned(),
            false if others.is_empty() => format!("{shared} LIMIT 1"),
            false => unmark_versions(&format!(
                "SELECT 1 FROM ({shared}) AS shared \
                 JOIN (SELECT {key} FROM {called} WHERE {which}) AS changed USING ({key}) LIMIT 1"
            )),
        };
        let name = dataset.name().to_owned();
        Ok(Change::Update { name, rows, shared_keys, returning })
    }
}

/// Says whether `ON CONFLICT` asks for what an upsert does: the new row takes the place of the old one.
fn is_whole_replacement(
    dataset: &DatasetAt,
    columns: &[String],
    on: &OnInsert,
) -> Result<bool, Error> {
    let other = || {
        unsupported(
            "this form of ON CONFLICT; insert all columns and use ON CONFLICT (key) DO UPDATE SET \
             column = EXCLUDED.column for every non-key column",
        )
    };
    let OnInsert::OnConflict(conflict) = on else { return Err(other()) };
    let OnConflictAction::DoUpdate(update) = &conflict.action else { return Err(other()) };
    let target: Option<Vec<String>> = match &conflict.conflict_target {
        None => None,
        Some(ConflictTarget::Columns(named)) => {
            let named =
                named.iter().map(|name| column(dataset, &ObjectName::from(vec![name.clone()])));
            Some(named.collect::<Result<_, _>>()?)
        }
        Some(ConflictTarget::OnConstraint(_)) => return Err(other()),
    };
    let mut assigned = Vec::new();
    for Assignment { target, value } in &update.assignments {
        let AssignmentTarget::ColumnName(name) = target else { return Err(other()) };
        let name = column(dataset, name)?;
        let Expr::CompoundIdentifier(parts) = value else { return Err(other()) };
        let [table, word] = parts.as_slice() else { return Err(other()) };
        let is_new = table.value.eq_ignore_ascii_case("excluded")
            && column(dataset, &ObjectName::from(vec![word.clone()]))? == name;
        if !is_new {
            return Err(other());
        }
        assigned.push(name);
    }
    let all: Vec<String> = dataset.schema.fields.iter().map(|field| field.name.clone()).collect();
    let table = (all.as_slice(), dataset.schema.key_columns.as_slice());
    match update.selection.is_none()
        && replaces_whole_rows(table, columns, target.as_deref(), &assigned)
    {
        true => Ok(true),
        false => Err(other()),
    }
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

/// Returns the operands of the outermost `AND`s.
#[expect(clippy::wildcard_enum_match_arm, reason = "anything else is one operand")]
fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    match condition {
        Expr::Nested(inner) => conjuncts(inner),
        Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
            [conjuncts(left), conjuncts(right)].concat()
        }
        _ => vec![condition],
    }
}

/// Returns whether a condition compares a key column with constants. Rows that share a key then all
/// match it, or none of them does.
#[expect(clippy::wildcard_enum_match_arm, reason = "anything else may read other columns")]
fn compares_key(condition: &Expr, dataset: &DatasetAt) -> bool {
    let is_key = |side: &Expr| {
        let word = match side {
            Expr::Identifier(word) => word,
            // `a.b` could also be the field of a struct column.
            Expr::CompoundIdentifier(parts)
                if parts.len() == 2
                    && column(dataset, &ObjectName::from(vec![parts[0].clone()])).is_err() =>
            {
                &parts[1]
            }
            _ => return false,
        };
        dataset.schema.key_columns.contains(&word.value)
    };
    match condition {
        Expr::InList { expr, list, .. } => is_key(expr) && list.iter().all(is_constant),
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => {
            (is_key(left) && is_constant(right)) || (is_constant(left) && is_key(right))
        }
        _ => false,
    }
}
