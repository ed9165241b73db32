//! `UPDATE` and `DELETE`, translated to the queries that produce their rows or keys.
//!
//! The plain forms on a table with a key become an upsert or a tombstone. All others become a
//! [`Modification`].

use crate::parse::build::{self, Rows};
use crate::parse::statement::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Delete, Expr, FromTable, ObjectName, TableWithJoins, Update,
    UpdateTableFromKind, With,
};
use datafusion::sql::sqlparser::ast::{
    GroupByExpr, JoinConstraint, LimitClause, Query, SelectItem, Value,
};
use std::sync::Arc;

use super::modify::{ActionKind, Modification, Target};
use super::target::{Unqualified, one_table};
use super::values::is_constant;
use super::{Change, column};
use crate::error::{Error, unsupported};
use crate::parse::has_subquery;
use crate::parse::walk::{Walk as _, WalkMut as _};
use crate::plan::Planner;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

/// The longest condition that the log records with a delete.
const PREDICATE_BYTES_MAX: usize = 64 * 1024;

impl Planner {
    pub(super) async fn delete(
        &self,
        delete: Delete,
        (with, is_general): (Option<With>, bool),
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let is_plain = delete.tables.is_empty()
            && delete.output.is_none()
            && delete.order_by.is_empty()
            && delete.limit.is_none();
        let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &delete.from;
        let ([table], true) = (tables.as_slice(), is_plain) else {
            return Err(unsupported("DELETE with several tables, OUTPUT, ORDER BY or LIMIT"));
        };
        let (table, alias) = one_table(table)?;
        let mut target = self.target((&table, alias.as_ref()), with.as_ref(), scope)?;
        let mut change = target.modification("DELETE", delete.returning.as_deref())?;
        let (others, mut which) = (delete.using.unwrap_or_default(), delete.selection);
        let is_plain =
            target.dataset.is_keyed() && !target.dataset.has_formats() && others.is_empty();
        let called = alias.map_or(table, |alias| ObjectName::from(vec![alias]));
        let name = called.0.last().and_then(|part| part.as_ident()).map(|it| &it.value);
        let may_read_row = which.any_expr(|part| matches!((part, name), (Expr::Identifier(word), Some(name)) if word.value.eq_ignore_ascii_case(name)));
        if is_general || !is_plain || has_subquery(&which) || may_read_row {
            self.capture(
                (&mut change, &mut target),
                delete.returning.as_deref(),
                &others,
                (scope, memory_bytes),
            )
            .await?;
            return Ok(general(change, &target, Vec::new(), (&others, which)));
        }
        which.walk_all(&mut Unqualified { table: &called });
        let predicate =
            Statement::of_condition(which.clone().unwrap_or(Expr::value(Value::Boolean(true))));
        if PREDICATE_BYTES_MAX < predicate.text().len() {
            return Ok(general(change, &target, Vec::new(), (&others, which)));
        }
        let returning = delete
            .returning
            .map(|items| target.query(Rows::of(target.from.clone()).filter(which).select(items)));
        Ok(Change::Delete { name: change.name, predicate, returning })
    }

    pub(super) async fn update(
        &self,
        update: Update,
        (with, is_general): (Option<With>, bool),
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let is_plain = update.output.is_none()
            && update.or.is_none()
            && update.order_by.is_empty()
            && update.limit.is_none();
        if !is_plain {
            return Err(unsupported("UPDATE with OR, OUTPUT, ORDER BY or LIMIT"));
        }
        let (table, alias) = one_table(&update.table)?;
        let mut target = self.target((&table, alias.as_ref()), with.as_ref(), scope)?;
        let mut change = target.modification("UPDATE", update.returning.as_deref())?;
        let (values, schema) = (target.assignments(update.assignments)?, &target.dataset.schema);
        let others = match update.from {
            Some(UpdateTableFromKind::AfterSet(from) | UpdateTableFromKind::BeforeSet(from)) => {
                from
            }
            None => Vec::new(),
        };
        let sets_key = values.iter().any(|(name, _)| schema.key_columns.contains(name));
        if is_general || sets_key || !target.dataset.is_keyed() || !others.is_empty() {
            self.capture(
                (&mut change, &mut target),
                update.returning.as_deref(),
                &others,
                (scope, memory_bytes),
            )
            .await?;
            return Ok(general(change, &target, values, (&others, update.selection)));
        }
        let columns = schema.fields.iter().map(|field| {
            let value = values.iter().find(|it| it.0 == field.name);
            build::item(
                value.map_or_else(|| build::column(&[], &field.name), |it| it.1.clone()),
                &field.name,
            )
        });
        let rows = target
            .query(Rows::of(target.from.clone()).filter(update.selection.clone()).select(columns));
        let shared_keys = target.query(shared_keys(&target, update.selection));
        Ok(Change::Update { name: change.name, rows, shared_keys, returning: change.returning })
    }
}

/// Returns an `UPDATE` with these values, or without any a `DELETE`, in the general form.
fn general(
    change: Modification,
    target: &Target,
    values: Vec<(String, Expr)>,
    (others, which): (&[TableWithJoins], Option<Expr>),
) -> Change {
    let is_row_by_row =
        others.is_empty() && !has_subquery(&which) && !values.iter().any(|it| has_subquery(&it.1));
    let rows = Rows::of(target.from.clone()).beside(others.iter().cloned()).filter(which);
    let kind = if values.is_empty() { ActionKind::Delete } else { ActionKind::Update };
    let actions = vec![target.action(kind, values, rows)];
    Change::Modify(Box::new(Modification { actions, is_row_by_row, ..change }))
}

/// Returns the query that has a row if one that matches shares its key with another.
fn shared_keys(target: &Target, mut condition: Option<Expr>) -> Query {
    let (rows, names) = (Rows::of(target.from.clone()), &target.dataset.schema.key_columns);
    let key = || names.iter().map(|name| build::column(&[], name));
    crate::parse::precedence::restore(&mut condition);
    let parts = condition.iter().flat_map(conjuncts).cloned();
    let (on_keys, others): (Vec<_>, Vec<_>) =
        parts.partition(|it| compares_key(it, &target.dataset));
    let mut shared = rows.clone().filter(on_keys).select(key().map(SelectItem::UnnamedExpr));
    let (select, count) =
        (build::select_of(&mut shared), crate::parse::calls::call("count", Vec::new()));
    select.group_by = GroupByExpr::Expressions(key().collect(), Vec::new());
    select.having = Some(build::binary(count, BinaryOperator::Gt, build::number(1)));
    if !others.is_empty() {
        let changed = rows.filter(condition).select(key().map(SelectItem::UnnamedExpr));
        let using =
            JoinConstraint::Using(names.iter().map(|it| vec![build::name(it)].into()).collect());
        shared = Rows::of(build::subquery(shared, "shared"))
            .join(build::subquery(changed, "changed"), using)
            .all();
    }
    let limit = LimitClause::LimitOffset {
        limit: Some(build::number(1)),
        offset: None,
        limit_by: Vec::new(),
    };
    Query { limit_clause: Some(limit), ..shared }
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
