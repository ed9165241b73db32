//! `SELECT`: its clauses are bound over the columns of `FROM`, and then applied in SQL's order.

use arrow::datatypes::FieldRef;
use sqlparser::ast;

use super::Binder;
use super::from::Source;
use super::query::Output;
use super::scope::Clause;
use super::select_list::Item;
use super::set_functions::has_set;
use crate::error::{Error, Result, invalid, refuse};
use crate::expr::{Expr, Kind, SortKey};
use crate::rel::{Computed, Op, Rel};
use crate::sql_type::SqlType;

/// The rows so far, and the clauses that are still to be applied to them.
pub(super) struct Block {
    pub(super) rel: Rel,
    /// The order of the rows of `FROM`, while it still means something.
    pub(super) inherited: Vec<SortKey>,
    pub(super) having: Option<Expr>,
    pub(super) windows: Vec<Computed>,
    pub(super) qualify: Option<Expr>,
    pub(super) items: Vec<Item>,
    pub(super) is_distinct: bool,
    pub(super) distinct_on: Vec<Expr>,
    pub(super) order: Vec<SortKey>,
}

impl Block {
    /// Returns the select list and the keys that may refer to it.
    pub(super) fn results(&mut self) -> Vec<&mut Expr> {
        let items = self.items.iter_mut().map(|item| &mut item.expr);
        items
            .chain(&mut self.distinct_on)
            .chain(self.order.iter_mut().map(|(key, _)| key))
            .collect()
    }
}

fn check_clauses(select: &ast::Select) -> Result<()> {
    #[rustfmt::skip]
    let ast::Select {
        distinct: _, projection: _, from: _, selection: _, group_by: _, having: _, named_window: _,
        qualify: _,
        // These change no result.
        select_token: _, optimizer_hints: _, top_before_distinct: _, window_before_qualify: _,
        distribute_by: _, flavor: _,
        select_modifiers, top, exclude, into, lateral_views, prewhere, connect_by, cluster_by,
        sort_by, value_table_mode,
    } = select;
    if into.is_some() {
        return Err(Error::NotAQuery { statement: "SELECT INTO" });
    }
    refuse(&[
        (select_modifiers.is_some() || value_table_mode.is_some(), "this modifier of SELECT"),
        (top.is_some(), "TOP; use LIMIT"),
        (exclude.is_some(), "EXCLUDE"),
        (!lateral_views.is_empty(), "LATERAL VIEW"),
        (prewhere.is_some(), "PREWHERE"),
        (!connect_by.is_empty(), "CONNECT BY"),
        (!cluster_by.is_empty(), "CLUSTER BY"),
        (!sort_by.is_empty(), "SORT BY"),
    ])
}

impl Binder<'_> {
    pub(super) fn select(
        &mut self,
        select: &ast::Select,
        order: &[ast::OrderByExpr],
        assigned: &[FieldRef],
    ) -> Result<Output> {
        check_clauses(select)?;
        let source = self.from(&select.from)?;
        let mut block = self.block(source);
        if let Some(condition) = &select.selection {
            block.rel.add(Op::Filter, self.expr_in(Clause::plain("WHERE"), condition)?.conjuncts());
        }
        self.define_windows(&select.named_window)?;
        self.level().clause = Clause::windowed("SELECT").with_sets();
        let has_groups =
            !matches!(&select.group_by, ast::GroupByExpr::Expressions(keys, _) if keys.is_empty());
        self.level().subqueries = (has_groups || select.distinct.is_some()).then(Vec::new);
        // A key that is equal to an item would differ from the marked one.
        let assigned = if has_groups || !order.is_empty() { &[] } else { assigned };
        self.level().items =
            self.select_list(&select.projection, !select.from.is_empty(), assigned)?;
        block.order = self.sort_keys(order, &select.projection)?;
        match &select.distinct {
            None | Some(ast::Distinct::All) => {}
            Some(ast::Distinct::Distinct) => block.is_distinct = true,
            Some(ast::Distinct::On(keys)) => {
                let keys =
                    keys.iter().map(|key| self.result_key("DISTINCT ON", key, &select.projection));
                block.distinct_on = keys.collect::<Result<_>>()?;
            }
        }
        let having = Clause { allows_aggregates: true, ..Clause::plain("HAVING") };
        block.having = select.having.as_ref().map(|it| self.expr_in(having, it)).transpose()?;
        let qualify = Clause { prefers_aliases: true, ..Clause::windowed("QUALIFY") };
        block.qualify = select.qualify.as_ref().map(|it| self.expr_in(qualify, it)).transpose()?;
        let sets =
            self.within(Clause::plain("GROUP BY").with_sets(), |it| it.grouping_sets(select))?;
        block.items = self.final_items();
        block.windows = std::mem::take(&mut self.level().windows);
        if sets.is_some() || block.having.is_some() || !self.level().aggregates.is_empty() {
            self.group(&mut block, sets.unwrap_or_else(|| vec![Vec::new()]))?;
        }
        self.finish(block)
    }

    /// Sorts a query that is no plain `SELECT`.
    pub(super) fn select_all(
        &mut self,
        output: Output,
        order: &[ast::OrderByExpr],
    ) -> Result<Output> {
        let source = self.derived(output);
        self.level().items = source.scope.columns.iter().map(|id| self.item_of(*id)).collect();
        let mut block = self.block(source);
        block.order = self.within(Clause::plain("this ORDER BY"), |it| it.sort_keys(order, &[]))?;
        block.items = self.final_items();
        self.finish(block)
    }

    fn block(&mut self, Source { rel, scope, order }: Source) -> Block {
        self.level().scope = scope;
        Block {
            rel,
            inherited: order,
            having: None,
            windows: Vec::new(),
            qualify: None,
            items: Vec::new(),
            is_distinct: false,
            distinct_on: Vec::new(),
            order: Vec::new(),
        }
    }

    /// Applies the clauses after `HAVING`.
    fn finish(&mut self, mut block: Block) -> Result<Output> {
        if block.qualify.is_some() && block.windows.is_empty() {
            return invalid("QUALIFY needs a window function");
        }
        block
            .windows
            .iter_mut()
            .for_each(|(_, call)| super::windows::inherit_order(call, &block.inherited));
        block.rel.add(Op::Window, std::mem::take(&mut block.windows));
        block.rel.add(Op::Filter, block.qualify.take().map(Expr::conjuncts).unwrap_or_default());
        super::ordering::check_distinct_on(&block)?;
        if block.order.is_empty() && !block.is_distinct {
            block.order = std::mem::take(&mut block.inherited);
        }
        // As in PostgreSQL, functions that no key reads return their rows after `DISTINCT ON`.
        if block.items.iter().any(|it| has_set(&it.expr))
            && !block.order.is_empty()
            && !block.order.iter().map(|it| &it.0).chain(&block.distinct_on).any(has_set)
        {
            self.distinct_on(&mut block);
        }
        let (mut rel, keeps_order) =
            (block.rel.take(), !block.order.is_empty() && !block.is_distinct);
        let positions = self.expand_sets(&mut rel, block.results(), keeps_order)?;
        block.order.extend(positions);
        block.rel = rel;
        if block.is_distinct {
            self.distinct(&mut block)?;
        }
        block.order.retain(|(key, _)| !matches!(key.kind, Kind::Literal(_)));
        let numbered = Self::take_numbered(&mut block);
        if !block.order.is_empty() || !block.distinct_on.is_empty() {
            // Computing a subquery later would undo the order.
            self.compute_results(&mut block);
        }
        self.add_in_order(&mut block, numbered);
        self.distinct_on(&mut block);
        Ok(Output { rel: block.rel, items: block.items, order: block.order, is_sorted: false })
    }

    /// Takes the items that draw from a sequence, if the rows have an order without them.
    fn take_numbered(block: &mut Block) -> Vec<(usize, Expr)> {
        let is_ordered =
            !block.order.is_empty() && !block.is_distinct && block.distinct_on.is_empty();
        let items = block.items.iter_mut().map(|it| &mut it.expr).enumerate();
        let numbered = items.filter(|(_, value)| {
            is_ordered
                && value.any(&mut |it| it.function() == "nextval")
                && block.order.iter().all(|key| key.0 != **value)
        });
        numbered.map(|(nth, value)| (nth, value.take())).collect()
    }

    /// Computes some items in the order of the result. They read the number of their row, so that an
    /// engine cannot move them below the sort.
    fn add_in_order(&mut self, block: &mut Block, items: Vec<(usize, Expr)>) {
        if items.is_empty() {
            return;
        }
        let (number, mut list) = (self.columns.add("number", SqlType::Count, 0), Vec::new());
        let ranking = Expr::ranking("row_number", Vec::new(), &block.order);
        block.rel.add(Op::Window, vec![(number, ranking)]);
        for (nth, value) in items {
            let is_numbered =
                Expr::from(number).binary(ast::BinaryOperator::NotEq, Expr::integer(0));
            block.items[nth].expr = Expr::case([is_numbered, value]);
            self.compute_apart(&mut block.items[nth].expr, &mut list);
        }
        block.rel.add(Op::Extend, list);
    }

    fn distinct_on(&mut self, block: &mut Block) {
        let keys = std::mem::take(&mut block.distinct_on);
        if !keys.is_empty() {
            let within =
                Vec::from_iter(block.order.iter().filter(|it| !keys.contains(&it.0)).cloned());
            let number =
                (self.columns.hidden("number"), Expr::ranking("row_number", keys, &within));
            block.rel = block.rel.take().ranked(number, None, Some(Expr::integer(1)));
        }
    }

    /// Replaces a value by a column of a list, to which it is added unless it is there.
    pub(super) fn compute(&mut self, value: &mut Expr, list: &mut Vec<Computed>) {
        match list.iter().find(|(_, other)| other == value) {
            Some((id, _)) => *value = (*id).into(),
            None => self.compute_apart(value, list),
        }
    }

    pub(super) fn compute_apart(&mut self, value: &mut Expr, list: &mut Vec<Computed>) {
        let id = self.column_for("", value);
        list.push((id, std::mem::replace(value, id.into())));
    }
}
