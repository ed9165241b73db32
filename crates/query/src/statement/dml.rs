//! `UPDATE` and `DELETE`, translated to the queries that produce their rows or keys.
//!
//! The plain forms on a table with a key become an upsert or a tombstone. All others become a
//! [`Modification`].

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Delete, Expr, FromTable, ObjectName, TableWithJoins, Update,
    UpdateTableFromKind, With,
};

use super::modify::{ActionKind, Modification, Target};
use super::target::{Unqualified, one_table};
use super::values::is_constant;
use super::{Change, column};
use crate::error::{Error, unsupported};
use crate::parse::walk::{Walk as _, WalkMut as _};
use crate::parse::{has_subquery, quoted, unmark_versions};
use crate::plan::Planner;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

impl Planner {
    pub(super) fn delete(
        &self,
        delete: Delete,
        (with, is_general): (Option<With>, bool),
        scope: &QueryScope,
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
        let target = self.target((&table, alias.as_ref()), with.as_ref(), scope)?;
        let change = target.modification("DELETE", delete.returning.as_deref())?;
        let (others, mut which) = (delete.using.unwrap_or_default(), delete.selection);
        let is_plain =
            target.dataset.is_keyed() && !target.dataset.has_formats() && others.is_empty();
        let called = alias.map_or(table, |alias| ObjectName::from(vec![alias]));
        let name = called.0.last().and_then(|part| part.as_ident()).map(|it| &it.value);
        let may_read_row = which.any_expr(|part| matches!((part, name), (Expr::Identifier(word), Some(name)) if word.value.eq_ignore_ascii_case(name)));
        if is_general || !is_plain || has_subquery(&which) || may_read_row {
            return Ok(general(change, &target, Vec::new(), (&others, which)));
        }

        which.walk_all(&mut Unqualified { table: &called });
        let predicate = which.map_or_else(|| "true".to_owned(), |all| all.to_string());
        let returning = change.returning.map(|query| format!("{query} WHERE {predicate}"));
        Ok(Change::Delete { name: change.name, predicate, returning })
    }

    pub(super) fn update(
        &self,
        update: Update,
        (with, is_general): (Option<With>, bool),
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let is_plain = update.output.is_none()
            && update.or.is_none()
            && update.order_by.is_empty()
            && update.limit.is_none();
        if !is_plain {
            return Err(unsupported("UPDATE with OR, OUTPUT, ORDER BY or LIMIT"));
        }
        let (table, alias) = one_table(&update.table)?;
        let target = self.target((&table, alias.as_ref()), with.as_ref(), scope)?;
        let change = target.modification("UPDATE", update.returning.as_deref())?;
        let (values, schema) = (target.assignments(update.assignments)?, &target.dataset.schema);
        let others = match update.from {
            Some(UpdateTableFromKind::AfterSet(from) | UpdateTableFromKind::BeforeSet(from)) => {
                from
            }
            None => Vec::new(),
        };
        let sets_key = values.iter().any(|(name, _)| schema.key_columns.contains(name));
        if is_general || sets_key || !target.dataset.is_keyed() || !others.is_empty() {
            return Ok(general(change, &target, values, (&others, update.selection)));
        }
        let columns = schema.fields.iter().map(|field| {
            let (name, value) = (quoted(&field.name), values.iter().find(|it| it.0 == field.name));
            value.map_or_else(|| name.clone(), |(_, value)| format!("({value}) AS {name}"))
        });
        let columns = columns.collect::<Vec<_>>().join(", ");
        let which = update.selection.as_ref().map_or_else(|| "true".to_owned(), Expr::to_string);
        let rows = unmark_versions(&format!("SELECT {columns} FROM {} WHERE {which}", target.from));
        let shared_keys = shared_keys(&target, update.selection, &which);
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
    let mut from = target.from.clone();
    from.extend(others.iter().map(|other| format!(", {other}")));
    from.extend(which.map(|which| format!(" WHERE {which}")));
    let kind = if values.is_empty() { ActionKind::Delete } else { ActionKind::Update };
    let actions = vec![target.action(kind, values, &from)];
    Change::Modify(Box::new(Modification { actions, is_row_by_row, ..change }))
}

/// Returns the query that has a row if one that matches shares its key with another.
fn shared_keys(target: &Target, selection: Option<Expr>, which: &str) -> String {
    let Target { dataset, from: called, .. } = target;
    let key = dataset.schema.key_columns.iter().map(|name| quoted(name)).collect::<Vec<_>>();
    let key = key.join(", ");
    let mut condition = selection;
    crate::parse::precedence::restore(&mut condition);
    let parts = condition.iter().flat_map(conjuncts);
    let (on_keys, others): (Vec<&Expr>, Vec<&Expr>) =
        parts.partition(|it| compares_key(it, dataset));
    let on_keys: Vec<String> = on_keys.iter().map(ToString::to_string).collect();
    let on_keys = if on_keys.is_empty() { "true".to_owned() } else { on_keys.join(" AND ") };
    let shared =
        format!("SELECT {key} FROM {called} WHERE {on_keys} GROUP BY {key} HAVING count(*) > 1");
    match others.is_empty() {
        true => format!("{shared} LIMIT 1"),
        false => unmark_versions(&format!(
            "SELECT 1 FROM ({shared}) AS shared \
                 JOIN (SELECT {key} FROM {called} WHERE {which}) AS changed USING ({key}) LIMIT 1"
        )),
    }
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
