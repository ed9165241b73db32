//! `RETURNING`: a query over the changed rows, which the engine has completed and checked.
//!
//! What it reads of other tables is captured: the plan of the changes computes it, and it follows
//! each row as further columns.

use sqlparser::ast::SelectItem;

use super::target::Target;
use crate::bind::names::written_name;
use crate::bind::query::Output;
use crate::bind::scope::{Clause, Scope};
use crate::bind::select_list::Item;
use crate::bind::set_functions::has_set;
use crate::bind::{Binder, postgres_name};
use crate::catalog::Intermediate;
use crate::columns::{ColumnId, ColumnSet};
use crate::error::{Result, refuse};
use crate::expr::{Expr, Order};
use crate::rel::{Computed, Op};
use crate::statement::{Changes, RETURNED_TABLE, Returning};

/// The other tables of a write, and where `*` has them beside the target.
pub(super) enum Others {
    Before(Scope),
    /// The returned row is also `new` with `has_new`, and else `old`. With both, `old` has these
    /// columns.
    After {
        others: Scope,
        old: Option<Vec<ColumnId>>,
        has_new: bool,
    },
}

/// The bound list.
pub(super) struct Returned {
    items: Vec<Item>,
    row: Vec<ColumnId>,
    captured: ColumnSet,
}

impl Returned {
    /// Returns the values to capture. `merge_action` is the column and the value of that function.
    pub(super) fn captured(&self, merge_action: Option<&Computed>) -> Vec<Expr> {
        let value = |id: &ColumnId| match merge_action {
            Some((own, value)) if own == id => value.clone(),
            _ => Expr::from(*id),
        };
        self.captured.iter().map(value).collect()
    }
}

impl Binder<'_> {
    pub(super) fn returned(
        &mut self,
        target: &Target,
        list: &[SelectItem],
        others: &Others,
    ) -> Result<Returned> {
        let mut bound = self.returned_as(target, target.qualifier.clone(), list, others)?;
        // These rules keep the released names of computed columns.
        if !bound.captured.is_empty() && 1 < target.qualifier.len() {
            let names = self.returned_as(target, target.short_name(), list, others);
            let names = names.map(|it| it.items).unwrap_or_default();
            bound.items.iter_mut().zip(names).for_each(|(item, named)| item.name = named.name);
        }
        for item in bound.items.iter_mut().filter(|it| it.expr.reads(&bound.captured)) {
            if let Some(SelectItem::UnnamedExpr(written)) = item.position.map(|nth| &list[nth]) {
                item.name = postgres_name(written);
            }
        }
        // A column is named as its table spells it.
        for item in &mut bound.items {
            if let Some(SelectItem::UnnamedExpr(written)) = item.position.map(|nth| &list[nth])
                && let Some(name) = written_name(written)
                && let Some(column) = item.expr.columns().first().map(|id| &self.columns[*id])
                && column.name.eq_ignore_ascii_case(name)
            {
                item.name.clone_from(&column.name);
            }
        }
        Ok(bound)
    }

    fn returned_as(
        &mut self,
        target: &Target,
        qualifier: Vec<String>,
        list: &[SelectItem],
        others: &Others,
    ) -> Result<Returned> {
        let mut own = self.rows_as(&target.table, qualifier).scope;
        let row = own.columns.clone();
        target.table.hidden.into_iter().for_each(|place| own.hide(place));
        self.level().scope = match others {
            Others::Before(others) => others.clone().beside(&own),
            Others::After { others, .. } => own.beside(others),
        };
        if let Others::After { old, has_new, .. } = others {
            let old = old.clone().or_else(|| (!has_new).then(|| row.clone()));
            for (name, columns) in [("old", old), ("new", has_new.then(|| row.clone()))] {
                // `old.a` is a field if a column of structs has that name.
                let visible = self.level().scope.columns.clone();
                let is_column = visible
                    .iter()
                    .map(|id| &self.columns[*id])
                    .any(|it| it.name.eq_ignore_ascii_case(name) && it.sql_type.is_nested());
                let tables = &mut self.level().scope.tables;
                if let Some(columns) = columns.filter(|_| !is_column)
                    && tables.iter().all(|it| it.name.last().is_none_or(|own| own != name))
                {
                    tables.extend(Scope::of_table(vec![name.to_owned()], columns).tables);
                }
            }
        }
        self.level().preferred.clone_from(&row);
        let clause = Clause::plain("RETURNING").with_sets();
        self.level().items = self.within(clause, |binder| binder.select_list(list, true, &[]))?;
        let items = self.final_items();
        refuse(&[(
            items.iter().any(|it| has_set(&it.expr)),
            "a set-returning function in RETURNING",
        )])?;
        let read = ColumnSet::from_iter(items.iter().flat_map(|it| it.expr.columns()));
        refuse(&[(
            target.table.hidden.is_some_and(|place| read.contains(&row[place])),
            "RETURNING _position, which an event gets only when it is committed,",
        )])?;
        Ok(Returned { items, captured: &read - &row.iter().copied().collect(), row })
    }

    /// Returns the query for a list. The plan of `changes` ends with the captured values.
    pub(super) fn returning(
        &mut self,
        target: &Target,
        Returned { items, row: mut columns, captured }: Returned,
        changes: Option<&Changes>,
    ) -> Result<Returning> {
        let further = changes.map(|it| (&it.plan.rel, captured.len())).filter(|it| 0 < it.1);
        let table = Intermediate { name: RETURNED_TABLE, like: Some(target.table.id), further };
        let table = self.catalog.for_writes()?.intermediate(table, &self.columns)?.id;
        columns.extend(captured);
        let has_subquery = items.iter().any(|it| it.expr.has_subquery());
        let mut rel = Op::Scan { table, columns, is_repeatable: true }.over([]);
        let (mut items, mut order, mut computed) = (items, Vec::new(), Vec::new());
        // A subquery becomes a join, which keeps no order.
        if has_subquery {
            let number = self.columns.hidden("number");
            rel.add(Op::Window, vec![(number, Expr::ranking("row_number", Vec::new(), &[]))]);
            items.iter_mut().for_each(|item| self.compute_apart(&mut item.expr, &mut computed));
            rel.add(Op::Extend, computed);
            order.push((number.into(), Order::ASCENDING));
        }
        let mut plan = self.plan(Output { rel, items, order, is_sorted: false }, &[])?;
        plan.lock.take_if(|_| !has_subquery);
        Ok(Returning { plan, table, has_subquery })
    }
}
