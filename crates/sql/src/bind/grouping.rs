//! `GROUP BY`, grouping sets and `HAVING`.

use sqlparser::ast;

use super::Binder;
use super::select::Block;
use crate::columns::{ColumnId, ColumnSet};
use crate::error::{Result, invalid, refuse};
use crate::expr::{Expr, Kind};
use crate::markers;
use crate::rel::{Aggregate, Computed, Op, pass_on};

/// The most grouping sets of one query, as in PostgreSQL.
const SETS_MAX: usize = 4_096;

/// The aggregates whose result depends on the order of their input.
pub(super) const ORDER_SENSITIVE: [&str; 9] = [
    "array_agg",
    "first_value",
    "json_agg",
    "json_object_agg",
    "jsonb_agg",
    "jsonb_object_agg",
    "last_value",
    "nth_value",
    "string_agg",
];

type Sets = Vec<Vec<Expr>>;

fn product(left: &Sets, right: &Sets) -> Result<Sets> {
    if SETS_MAX < left.len() * right.len() {
        return invalid(format!("too many grouping sets (the limit is {SETS_MAX})"));
    }
    Ok(left
        .iter()
        .flat_map(|one| right.iter().map(move |other| [&one[..], other].concat()))
        .collect())
}

fn fields_of(key: &ast::Expr) -> Vec<ast::Expr> {
    match super::ordering::without_parentheses(key) {
        ast::Expr::Tuple(fields) => fields.iter().flat_map(fields_of).collect(),
        _ => vec![key.clone()],
    }
}

/// The parser takes `ROLLUP` and `CUBE` within `GROUPING SETS` for calls.
fn nested_sets(set: &[ast::Expr]) -> Option<ast::Expr> {
    let [call] = set else { return None };
    let lists = |name| Some(markers::arguments(call, name)?.into_iter().map(fields_of).collect());
    lists("rollup").map(ast::Expr::Rollup).or_else(|| lists("cube").map(ast::Expr::Cube))
}

impl Binder<'_> {
    /// Returns the keys of each grouping set, if there is a `GROUP BY`.
    pub(super) fn grouping_sets(&mut self, select: &ast::Select) -> Result<Option<Sets>> {
        let (ast::GroupByExpr::All(modifiers) | ast::GroupByExpr::Expressions(_, modifiers)) =
            &select.group_by;
        refuse(&[(!modifiers.is_empty(), "WITH after GROUP BY")])?;
        let ast::GroupByExpr::Expressions(elements, _) = &select.group_by else {
            let items = Vec::from_iter(self.level().items.iter().map(|it| it.expr.clone()));
            return Ok(Some(vec![items.into_iter().filter(|it| !self.has_call(it)).collect()]));
        };
        let mut sets = vec![Vec::new()];
        let is_distinct = elements
            .first()
            .is_some_and(|it| markers::arguments(it, markers::DISTINCT_SETS).is_some());
        for element in &elements[usize::from(is_distinct)..] {
            sets = product(&sets, &self.element_sets(element, select)?)?;
        }
        if is_distinct {
            let (mut keys, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
            sets.retain(|set| {
                seen.insert(ColumnSet::from_iter(self.key_columns(
                    set.clone(),
                    &ColumnSet::new(),
                    &mut keys,
                )))
            });
        }
        Ok((!elements.is_empty()).then_some(sets))
    }

    fn element_sets(&mut self, element: &ast::Expr, select: &ast::Select) -> Result<Sets> {
        let mut bind = |lists: &[Vec<ast::Expr>]| -> Result<Sets> {
            lists.iter().map(|list| self.group_keys(list, select)).collect()
        };
        Ok(match element {
            ast::Expr::GroupingSets(lists) => {
                let each =
                    lists.iter().map(|list| match nested_sets(list) {
                        Some(inner) => self.element_sets(&inner, select),
                        None => Ok(vec![self.group_keys(
                            &Vec::from_iter(list.iter().flat_map(fields_of)),
                            select,
                        )?]),
                    });
                each.collect::<Result<Vec<_>>>()?.concat()
            }
            ast::Expr::Rollup(lists) => {
                let lists = bind(lists)?;
                (0..=lists.len()).map(|end| lists[..end].concat()).collect()
            }
            ast::Expr::Cube(lists) => bind(lists)?
                .into_iter()
                .try_fold(vec![Vec::new()], |sets, list| product(&sets, &vec![Vec::new(), list]))?,
            key => bind(&[fields_of(key)])?,
        })
    }

    fn group_keys(&mut self, keys: &[ast::Expr], select: &ast::Select) -> Result<Vec<Expr>> {
        let bound =
            keys.iter().map(|key| match self.input_key("GROUP BY", key, &select.projection)? {
                key if self.has_call(&key) => {
                    invalid("aggregate and window functions are not allowed in GROUP BY")
                }
                key => Ok(key),
            });
        bound.collect()
    }

    /// Returns whether an expression has an aggregate or a window function of the current query.
    fn has_call(&self, expr: &Expr) -> bool {
        let mut columns = expr.columns().into_iter().map(|id| &self.columns[id]);
        columns.any(|it| it.call.is_some() && it.level == self.levels.len())
    }

    /// Aggregates the rows of a block, and makes its other clauses read the groups.
    pub(super) fn group(&mut self, block: &mut Block, sets: Sets) -> Result<()> {
        let (input, mut keys) = (block.rel.column_set(), Vec::new());
        let mut sets =
            Vec::from_iter(sets.into_iter().map(|set| self.key_columns(set, &input, &mut keys)));
        let calls = self.aggregates(block, &keys)?;
        let dependent = self.read_groups(block, &keys, &sets)?;
        sets.iter_mut().for_each(|set| set.extend(&dependent));
        pass_on(&mut keys, dependent);
        self.expand_sets(&mut block.rel, keys.iter_mut().map(|(_, key)| key).collect(), false)?;
        refuse(&[(1 < sets.len() && keys.is_empty(), "repeating the empty grouping set")])?;
        if 1 < sets.len() || calls.iter().any(|(_, call)| call.function() == "grouping") {
            let computed = keys.iter_mut().filter(|(id, key)| key.as_column() != Some(*id));
            let computed = computed.map(|(id, key)| (*id, std::mem::replace(key, (*id).into())));
            block.rel.add(Op::Extend, computed.collect());
        }
        if sets.len() == 1 {
            sets.clear();
        }
        let mut aggregate = Aggregate { is_total: keys.is_empty(), keys, sets, calls };
        if aggregate.is_total && aggregate.calls.is_empty() {
            aggregate
                .calls
                .push((self.columns.hidden("count"), Expr::aggregate("count", Expr::integer(1))));
        }
        let having = block.having.take().map(Expr::conjuncts).unwrap_or_default();
        block.rel = Op::Aggregate(aggregate).over([block.rel.take()]).filter(having);
        Ok(())
    }

    /// Adds the keys of one set to those of all. A key that is a column keeps its id.
    fn key_columns(
        &mut self,
        set: Vec<Expr>,
        input: &ColumnSet,
        keys: &mut Vec<Computed>,
    ) -> Vec<ColumnId> {
        let mut ids = Vec::new();
        for mut key in set {
            pass_on(keys, key.as_column().filter(|id| input.contains(id)));
            self.compute(&mut key, keys);
            ids.extend(key.as_column().filter(|id| !ids.contains(id)));
        }
        ids
    }

    fn aggregates(&mut self, block: &mut Block, keys: &[Computed]) -> Result<Vec<Computed>> {
        let (mut calls, order) =
            (std::mem::take(&mut self.level().aggregates), std::mem::take(&mut block.inherited));
        for (_, expr) in &mut calls {
            let Kind::Aggregate(call) = &expr.kind else { continue };
            if call.name == "grouping" {
                for argument in &mut expr.args {
                    let Some(key) = key_for(argument, keys) else {
                        return invalid("the arguments of GROUPING must be in GROUP BY");
                    };
                    *argument = key;
                }
            } else if call.order.is_empty()
                && !call.is_distinct
                && ORDER_SENSITIVE.contains(&expr.function())
            {
                expr.add_order(&order);
            }
        }
        Ok(calls)
    }

    /// Replaces keys by their columns. Returns the other input columns that are read, which must be
    /// of tables whose primary key is in every set.
    fn read_groups(
        &mut self,
        block: &mut Block,
        keys: &[Computed],
        sets: &[Vec<ColumnId>],
    ) -> Result<ColumnSet> {
        let is_grouped = |id: &ColumnId| sets.iter().all(|set| set.contains(id));
        let tables = self
            .level()
            .scope
            .tables
            .iter()
            .filter(|it| !it.key.is_empty() && it.key.iter().all(is_grouped));
        let determined = ColumnSet::from_iter(
            tables.flat_map(|it| it.columns.iter().copied().chain(it.presence)),
        );
        let ungrouped = &block.rel.column_set() - &keys.iter().map(|(id, _)| *id).collect();
        let (dropped, mut read) = (&ungrouped - &determined, ColumnSet::new());
        for result in block.results().into_iter().filter(|_| 1 < sets.len()) {
            if let Some((id, _)) = keys.iter().find(|(_, key)| key == result) {
                *result = (*id).into();
            }
        }
        let windows = block.windows.iter_mut().map(|(_, call)| call);
        for expr in block.items.iter_mut().map(|it| &mut it.expr).chain(windows) {
            expr.replace(&mut |part| key_for(part, keys));
            read.extend(expr.columns());
        }
        let sorted = block.order.iter_mut().map(|(key, _)| key).chain(&mut block.distinct_on);
        for expr in sorted.chain(&mut block.having).chain(&mut block.qualify) {
            expr.replace(&mut |part| key_for(part, keys));
            self.read_aliases(expr, &dropped, &block.items);
            read.extend(expr.columns());
        }
        if block
            .having
            .as_ref()
            .is_some_and(|it| it.reads(&block.windows.iter().map(|it| it.0).collect()))
        {
            return invalid("window functions are not allowed in HAVING");
        }
        match read.intersection(&dropped).next() {
            None => Ok(&read & &ungrouped),
            Some(id) => invalid(format!(
                "column {:?} must appear in the GROUP BY clause or be used in an aggregate function",
                self.columns[*id].full_name()
            )),
        }
    }
}

/// A literal stays one: a function may require that of its argument.
fn key_for(expr: &Expr, keys: &[Computed]) -> Option<Expr> {
    let (id, _) =
        keys.iter().find(|(_, key)| key == expr && !matches!(key.kind, Kind::Literal(_)))?;
    Some((*id).into())
}
