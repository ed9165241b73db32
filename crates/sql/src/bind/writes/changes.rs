//! `UPDATE` and `DELETE`, and the one plan to which every change of existing rows is bound.

use std::collections::BTreeMap;

use sqlparser::ast::{self, FromTable, UpdateTableFromKind};

use super::assignments::Assigned;
use super::returning::Others;
use super::target::Target;
use crate::bind::Binder;
use crate::bind::scope::Clause;
use crate::columns::ColumnId;
use crate::error::{Error, Result, invalid, refuse, unsupported};
use crate::expr::{Expr, Kind, Literal};
use crate::rel::{Computed, Op, Rel};
use crate::statement::{Action, ActionKind, Changes, Effect, Plan, Write};

/// The most values of all actions together. Each row of the plan has room for all of them.
const VALUES_MAX: usize = 4 * alluvium_types::limits::COLUMNS_MAX;

/// The rows that a statement changes, before their values are computed.
pub(super) struct Selection {
    pub(super) rel: Rel,
    /// The target's columns.
    pub(super) old: Vec<ColumnId>,
    pub(super) actions: Vec<(ActionKind, Assigned)>,
    /// The column with the number of each row's action. One action needs none.
    pub(super) choice: Option<ColumnId>,
    pub(super) is_joined: bool,
}

/// The clauses that `UPDATE` and `DELETE` share.
struct Search<'s> {
    others: &'s [ast::TableWithJoins],
    condition: Option<&'s ast::Expr>,
    returning: Option<&'s [ast::SelectItem]>,
}

/// Returns the number of the action at a position.
pub(super) fn action_number(nth: usize) -> Expr {
    Expr::integer(i64::try_from(nth + 1).expect("a statement has few actions"))
}

/// Makes a value be computed only for the rows of its action.
fn only_for(choice: ColumnId, number: Expr, value: Expr) -> Expr {
    // The types of parameters are inferred from a plan that does not run.
    if matches!(value.kind, Kind::Column(_) | Kind::Literal(Literal::Null))
        || value.any(&mut |it| matches!(it.kind, Kind::Parameter(_)))
    {
        return value;
    }
    // An optimizer would turn a `CASE` of truth values without an operand into `AND`.
    Kind::Case { has_operand: true }.of([choice.into(), number, value])
}

impl Binder<'_> {
    pub(super) fn update(&mut self, update: &ast::Update) -> Result<Write> {
        #[rustfmt::skip]
        let ast::Update {
            update_token: _, optimizer_hints: _, table, assignments, from, selection, returning,
            output, or, order_by, limit,
        } = update;
        refuse(&[(
            output.is_some() || or.is_some() || !order_by.is_empty() || limit.is_some(),
            "UPDATE with OR, OUTPUT, ORDER BY or LIMIT",
        )])?;
        let others = match from {
            Some(UpdateTableFromKind::AfterSet(it) | UpdateTableFromKind::BeforeSet(it)) => &it[..],
            None => &[],
        };
        let target = self.target_in(&table.relation, &table.joins)?;
        let search =
            Search { others, condition: selection.as_ref(), returning: returning.as_deref() };
        self.searched(&target, &search, Some(assignments))
    }

    pub(super) fn delete(&mut self, delete: &ast::Delete) -> Result<Write> {
        #[rustfmt::skip]
        let ast::Delete {
            delete_token: _, optimizer_hints: _, tables, from, using, selection, returning, output,
            order_by, limit,
        } = delete;
        let is_plain =
            tables.is_empty() && output.is_none() && order_by.is_empty() && limit.is_none();
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = from;
        let ([table], true) = (&from[..], is_plain) else {
            return unsupported("DELETE with several tables, OUTPUT, ORDER BY or LIMIT");
        };
        let target = self.target_in(&table.relation, &table.joins)?;
        let others = using.as_deref().unwrap_or_default();
        let search =
            Search { others, condition: selection.as_ref(), returning: returning.as_deref() };
        self.searched(&target, &search, None)
    }

    /// Binds an `UPDATE`, or without a `SET` clause a `DELETE`.
    fn searched(
        &mut self,
        target: &Target,
        search: &Search<'_>,
        set: Option<&[ast::Assignment]>,
    ) -> Result<Write> {
        let own = self.rows_as(&target.table, target.qualifier.clone());
        let old = own.scope.columns.clone();
        let mut rows = self.cross_joined(own, search.others)?;
        self.level().scope = rows.scope.clone();
        if let Some(condition) = search.condition {
            rows.rel.add(Op::Filter, self.expr_in(Clause::plain("WHERE"), condition)?.conjuncts());
        }
        let (kind, assigned) = match set {
            Some(set) => (ActionKind::Update, self.assignments(target, set, false)?),
            None => (ActionKind::Delete, Assigned::default()),
        };
        let (others, has_new) = (rows.scope.without_first(), set.is_some());
        let others = Others::After { others, old: has_new.then(|| old.clone()), has_new };
        let list = search.returning.map(|it| self.returned(target, it, &others)).transpose()?;
        let captured = Vec::from_iter(list.iter().flat_map(|it| it.captured(None)));
        let (actions, is_joined) = (vec![(kind, assigned)], !search.others.is_empty());
        let selection = Selection { rel: rows.rel, old, actions, choice: None, is_joined };
        let changes = self.changes(selection, captured)?;
        let returning = list.map(|it| self.returning(target, it, Some(&changes))).transpose()?;
        let (table, effect) = (target.table.id, Effect::Change(changes));
        Ok(Write { verb: kind.verb(), table, effect, returning })
    }

    /// Computes the values of each row's action, and then those that `RETURNING` reads.
    pub(super) fn changes(&mut self, selection: Selection, captured: Vec<Expr>) -> Result<Changes> {
        let Selection { mut rel, old, actions: bound, choice, is_joined } = selection;
        let value = bound.iter().map(|it| it.1.values.len()).sum();
        if VALUES_MAX < value {
            return Err(Error::TooLarge { what: "assigned values", value, limit: VALUES_MAX });
        }
        if !self.level().aggregates.is_empty() {
            return invalid("aggregate functions are not allowed in an assignment");
        }
        let mut windows = std::mem::take(&mut self.level().windows);
        windows.iter_mut().for_each(|(_, call)| call.add_partition(choice));
        let is_row_by_row = !is_joined
            && windows.is_empty()
            && !rel.op.exprs().into_iter().any(Expr::has_subquery)
            && bound.iter().all(|(_, it)| {
                it.subqueries.is_empty() && !it.values.iter().any(|it| it.1.has_subquery())
            });
        rel.add(Op::Window, windows);
        let mut rel = self.decorrelator().rel(rel)?;
        let number = choice.map_or_else(|| action_number(0), Expr::from);
        let (mut list, mut actions) = (vec![self.result_column("action", number)], Vec::new());
        if bound.iter().any(|it| it.0 != ActionKind::Insert) {
            for id in &old {
                list.push(self.result_column(&format!("old{}", list.len()), (*id).into()));
            }
        }
        let mut types = BTreeMap::new();
        for (nth, (kind, assigned)) in bound.into_iter().enumerate() {
            let columns = Vec::from_iter(assigned.values.iter().map(|it| it.0.clone()));
            let (first, guard) = (list.len(), choice.map(|it| (it, action_number(nth))));
            self.add_values(&mut list, &mut rel, assigned, guard)?;
            for ((id, _), name) in list[first..].iter().zip(&columns) {
                let column = old.iter().map(|it| &self.columns[*it]).find(|it| it.name == *name);
                types.extend(column.map(|it| (*id, it.sql_type.clone())));
            }
            actions.push(Action { kind, columns });
        }
        let shown = captured.iter().flat_map(Expr::columns).collect();
        for value in captured {
            list.push((self.column_for(&format!("other{}", list.len()), &value), value));
        }
        list.iter_mut().try_for_each(|(_, it)| self.decorrelator().value(it, &mut rel, &[]))?;
        let rel = self.completed(Op::Project(list).over([rel]), types, shown)?;
        let plan = Plan { rel, lock: self.write.lock };
        Ok(Changes { plan, actions, is_joined, is_row_by_row })
    }

    /// Adds the values of an action. `guard` is the column that selects it, and its number.
    fn add_values(
        &mut self,
        list: &mut Vec<Computed>,
        rows: &mut Rel,
        Assigned { values, subqueries }: Assigned,
        guard: Option<(ColumnId, Expr)>,
    ) -> Result<()> {
        let first = list.len();
        for (_, value) in values {
            list.push(self.result_column(&format!("new{}", list.len()), value));
        }
        let condition = guard.clone().map(|(choice, number)| Expr::from(choice).equals(number));
        for subquery in subqueries {
            let columns = subquery.columns();
            let row = self.decorrelator().only_row(subquery, rows, condition.as_slice())?;
            for (_, value) in &mut list[first..] {
                value.replace(&mut |part| {
                    let nth = columns.iter().position(|id| part.as_column() == Some(*id))?;
                    Some(row[nth].clone())
                });
            }
        }
        if let Some((choice, number)) = guard {
            for (_, value) in &mut list[first..] {
                *value = only_for(choice, number.clone(), value.take());
            }
        }
        Ok(())
    }
}
