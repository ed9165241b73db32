//! `ORDER BY` and `DISTINCT`, whose keys may refer to the select list.

use sqlparser::ast;

use super::Binder;
use super::select::Block;
use crate::error::{Result, invalid, refuse};
use crate::expr::{Expr, Kind, Order, SortKey};
use crate::rel::{Op, pass_on};

pub(super) fn order_of(
    ast::OrderByExpr { expr: _, options, with_fill }: &ast::OrderByExpr,
) -> Result<Order> {
    refuse(&[(with_fill.is_some(), "WITH FILL")])?;
    let is_ascending = options.asc.unwrap_or(true);
    Ok(Order { is_ascending, has_nulls_first: options.nulls_first.unwrap_or(!is_ascending) })
}

pub(super) fn without_parentheses(expr: &ast::Expr) -> &ast::Expr {
    if let ast::Expr::Nested(inner) = expr { without_parentheses(inner) } else { expr }
}

pub(super) fn check_distinct_on(block: &Block) -> Result<()> {
    let keys = block.order.iter().map(|(key, _)| key);
    let leading = Vec::from_iter(keys.take_while(|key| block.distinct_on.contains(key)));
    match leading.len() == block.order.len()
        || block.distinct_on.iter().all(|it| leading.contains(&it))
    {
        true => Ok(()),
        false => invalid("SELECT DISTINCT ON expressions must match initial ORDER BY expressions"),
    }
}

impl Binder<'_> {
    pub(super) fn sort_keys(
        &mut self,
        keys: &[ast::OrderByExpr],
        list: &[ast::SelectItem],
    ) -> Result<Vec<SortKey>> {
        keys.iter()
            .map(|key| Ok((self.result_key("ORDER BY", &key.expr, list)?, order_of(key)?)))
            .collect()
    }

    /// A bare name or number is an item of the select list. Anything else reads the input.
    pub(super) fn result_key(
        &mut self,
        clause: &str,
        key: &ast::Expr,
        list: &[ast::SelectItem],
    ) -> Result<Expr> {
        if let ast::Expr::Identifier(name) = without_parentheses(key)
            && let Some(item) = self.item_named(&name.value)?
        {
            return Ok(item);
        }
        self.input_key(clause, key, list)
    }

    /// As [`Self::result_key`], but a name is first that of an input column.
    pub(super) fn input_key(
        &mut self,
        clause: &str,
        key: &ast::Expr,
        list: &[ast::SelectItem],
    ) -> Result<Expr> {
        let (key, level) = (without_parentheses(key), self.levels.len() - 1);
        if let ast::Expr::Identifier(name) = key
            && !self.is_input(&name.value)
            && let Some(item) = self.item_named(&name.value)?
        {
            return Ok(item);
        }
        let items = &self.levels[level].items;
        if let ast::Expr::Value(ast::ValueWithSpan {
            value: ast::Value::Number(number, false),
            ..
        }) = key
        {
            return match number.parse::<usize>().ok().and_then(|it| items.get(it.checked_sub(1)?)) {
                Some(item) => self.copies.of_expr(&item.expr),
                None => invalid(format!("{clause} position {number} is not in select list")),
            };
        }
        // A subquery that is bound again has other columns, and would not equal the item.
        let written = list.iter().position(|item| {
            matches!(item, ast::SelectItem::UnnamedExpr(expr) | ast::SelectItem::ExprWithAlias { expr, .. }
                if without_parentheses(expr) == key)
        });
        match items.iter().find(|item| written.is_some() && item.position == written) {
            Some(item) => self.copies.of_expr(&item.expr),
            None => self.expr(key),
        }
    }

    /// A second name hides an alias only once the statement has used it.
    fn is_input(&self, name: &String) -> bool {
        let mut columns =
            self.levels[self.levels.len() - 1].scope.columns.iter().map(|id| &self.columns[*id]);
        columns.any(|it| {
            it.name == *name
                || (it.second_name.as_ref() == Some(name) && self.referenced.contains(name))
        })
    }

    /// Makes columns of the select list and the keys. Equal items stay apart: they may be volatile.
    pub(super) fn compute_results(&mut self, block: &mut Block) {
        let (own, count, mut list) = (block.rel.column_set(), block.items.len(), Vec::new());
        for (nth, value) in block.results().into_iter().enumerate() {
            match value.kind {
                Kind::Column(id) if own.contains(&id) => {}
                Kind::Literal(_) | Kind::Parameter(_) if nth < count => {}
                _ if nth < count => self.compute_apart(value, &mut list),
                _ => self.compute(value, &mut list),
            }
        }
        block.rel.add(Op::Extend, list);
    }

    pub(super) fn distinct(&mut self, block: &mut Block) -> Result<()> {
        let (input, mut list) = (block.rel.column_set(), Vec::new());
        for item in &mut block.items {
            match item.expr.as_column().filter(|id| input.contains(id)) {
                Some(id) => pass_on(&mut list, [id]),
                None => self.compute_apart(&mut item.expr, &mut list),
            }
        }
        let dropped = &input - &list.iter().map(|(id, _)| *id).collect();
        for (key, _) in &mut block.order {
            key.replace(&mut |part| Some(list.iter().find(|(_, it)| it == part)?.0.into()));
            self.read_aliases(key, &dropped, &block.items);
            if key.reads(&dropped) {
                return invalid(
                    "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
                );
            }
        }
        block.rel = Op::Distinct.over([Op::Project(list).over([block.rel.take()])]);
        Ok(())
    }
}
