//! `UPDATE` and `DELETE`, translated to a [`Modification`] with one action.

use crate::parse::build::Rows;
use datafusion::sql::sqlparser::ast::Value;
use datafusion::sql::sqlparser::ast::{
    Delete, Expr, FromTable, TableWithJoins, Update, UpdateTableFromKind, With,
};
use std::sync::Arc;

use alluvium_state_machine::catalog;

use super::Change;
use super::layout::is_range_of;
use super::modify::{ActionKind, Modification, Target};
use super::target::{Unqualified, one_table};
use crate::error::{Error, unsupported};
use crate::parse::walk::WalkMut as _;
use crate::parse::{has_subquery, printed};
use crate::plan::Planner;
use crate::scope::QueryScope;

/// The longest condition that the log records with a delete.
const PREDICATE_BYTES_MAX: usize = 64 * 1024;

impl Planner {
    pub(super) async fn delete(
        &self,
        delete: Delete,
        with: Option<With>,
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
        let (others, which) = (delete.using.unwrap_or_default(), delete.selection);
        change.is_plain = target.dataset.is_keyed()
            && with.is_none()
            && others.is_empty()
            && !has_subquery(&which);
        let layout = catalog::layout(scope.sources.view.as_ref(), target.dataset.key())?;
        change.is_range = layout
            .cluster_by
            .first()
            .zip(which.as_ref())
            .is_some_and(|(column, which)| is_range_of(column, which));
        if change.is_plain {
            let mut condition = which.clone().unwrap_or(Expr::value(Value::Boolean(true)));
            condition.walk_all(&mut Unqualified {
                table: &alias.map_or(table, |alias| vec![alias].into()),
            });
            change.predicate =
                Some(printed(&condition)).filter(|text| text.len() <= PREDICATE_BYTES_MAX);
        }
        self.capture(
            (&mut change, &mut target),
            delete.returning.as_deref(),
            &others,
            (scope, memory_bytes),
        )
        .await?;
        Ok(with_action(change, &target, Vec::new(), (&others, which)))
    }

    pub(super) async fn update(
        &self,
        update: Update,
        with: Option<With>,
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
        change.is_plain =
            target.dataset.is_keyed() && with.is_none() && others.is_empty() && !sets_key;
        self.capture(
            (&mut change, &mut target),
            update.returning.as_deref(),
            &others,
            (scope, memory_bytes),
        )
        .await?;
        Ok(with_action(change, &target, values, (&others, update.selection)))
    }
}

/// Returns an `UPDATE` with these values, or without any a `DELETE`.
fn with_action(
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
