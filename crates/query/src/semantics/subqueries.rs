//! Subqueries in forms that DataFusion turns into joins correctly.
//!
//! Its joins for `IN` know only "found" and "not found", and they treat a correlated aggregate
//! over no rows as no row.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, Int32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, ExprSchema as _, exec_err};
use datafusion::error::Result as PlanResult;
use datafusion::functions_aggregate::expr_fn::{array_agg, first_value, max};
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison, SetQuantifier};
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, ExprSchemable as _, FetchType, Filter, Limit, LogicalPlan, Operator,
    SkipType, binary_expr, ident, lit, when,
};

use super::function::Function;
use super::operand::Scope;
use super::rewrite::{
    columns, edit_children, edit_up, outputs, project, replace, subquery, unknown,
};
use super::{outer_conditions, unsupported};

/// The name of a subquery's only column. It is unqualified, so no outer column has it.
pub(super) const VALUE: &str = "__value";

/// Reads `x IN ((SELECT ..))` as `x IN (SELECT ..)`, which the optimizer would do too late.
pub(super) fn expand_list(expr: &mut Expr) -> bool {
    let Expr::InList(list) = expr else { return false };
    let [Expr::ScalarSubquery(only)] = list.list.as_slice() else { return false };
    *expr = Expr::InSubquery(InSubquery::new(list.expr.clone(), only.clone(), list.negated));
    true
}

impl Scope<'_> {
    pub(super) fn type_subquery(&self, expr: &mut Expr) -> PlanResult<bool> {
        *expr = match &*expr {
            Expr::ScalarSubquery(scalar) => match self.single_row(&scalar.subquery)? {
                Some(SingleRow { mut values, exists }) if values.len() == 1 => {
                    let value = values.remove(0);
                    exists.map_or(Ok(value.clone()), |exists| when(exists, value).end())?
                }
                None if !scalar.outer_ref_columns.is_empty()
                    && has_one_column(&scalar.subquery) =>
                {
                    only_value(&scalar.subquery, &self.schema)?
                }
                // A subquery without rows gives NULL, whatever its column allows.
                _ if !expr.nullable(&self.schema)? => Nullable.call(vec![expr.clone()]),
                _ => return Ok(false),
            },
            Expr::Exists(Exists { subquery, negated }) => {
                let Some(row) = self.single_row(&subquery.subquery)? else { return Ok(false) };
                negate_if(*negated, row.exists.map_or(lit(true), Expr::is_true))
            }
            Expr::InSubquery(test) if has_one_column(&test.subquery.subquery) => {
                let any = self.any(*test.expr.clone(), Operator::Eq, &test.subquery.subquery)?;
                negate_if(test.negated, any)
            }
            Expr::SetComparison(SetComparison { expr, subquery, op, quantifier })
                if has_one_column(&subquery.subquery) =>
            {
                let is_all = *quantifier == SetQuantifier::All;
                let op = if is_all { op.negate() } else { Some(*op) };
                let op = op.ok_or_else(|| unsupported("ALL with this operator"))?;
                negate_if(is_all, self.any(*expr.clone(), op, &subquery.subquery)?)
            }
            _ => return Ok(false),
        };
        Ok(true)
    }

    /// Returns `value op ANY (plan)`.
    fn any(&self, mut value: Expr, op: Operator, plan: &Arc<LogicalPlan>) -> PlanResult<Expr> {
        if let Some(SingleRow { mut values, exists }) = self.single_row(plan)? {
            let mut test = binary_expr(value, op, values.remove(0));
            self.type_node(&mut test)?;
            return Ok(exists.map_or(test.clone(), |exists| exists.is_true().and(test)));
        }
        let (mut exprs, input) = outputs(plan);
        let mut candidate = exprs.remove(0).unalias();
        let inner = self.within(Arc::clone(&input));
        self.compare(&mut [self.operand(&mut value), inner.operand(&mut candidate)]);
        let candidates = project(vec![candidate.alias(VALUE)], input)?;
        if op == Operator::Eq {
            let test = InSubquery::new(Box::new(value), subquery(candidates), false);
            return Ok(Expr::InSubquery(test));
        }
        edit_up(&mut value, &mut |part| {
            let Expr::Column(column) = part else { return Ok(false) };
            let field = Arc::clone(self.schema.field_from_column(column)?);
            *part = Expr::OuterReferenceColumn(field, column.clone());
            Ok(true)
        })?;
        let test = binary_expr(value, op, ident(VALUE));
        let is_unknown = exists_where(test.clone().is_null(), &candidates)?;
        Ok(exists_where(test, &candidates)?.or(is_unknown.and(unknown())))
    }

    /// Takes apart a correlated subquery that aggregates without `GROUP BY`.
    ///
    /// Each aggregate becomes a scalar subquery of its own, and the rest is computed outside.
    fn single_row(&self, plan: &LogicalPlan) -> PlanResult<Option<SingleRow>> {
        let [input] = plan.inputs()[..] else { return Ok(None) };
        if let LogicalPlan::Aggregate(aggregate) = plan {
            if !aggregate.group_expr.is_empty() || input.all_out_ref_exprs().is_empty() {
                return Ok(None);
            }
            let values =
                aggregate.aggr_expr.iter().map(|call| scalar(call.clone(), &aggregate.input));
            return Ok(Some(SingleRow {
                values: values.collect::<PlanResult<_>>()?,
                exists: None,
            }));
        }
        let Some(mut row) = self.single_row(input)? else { return Ok(None) };
        let outside = |expr: &Expr| self.outside(expr.clone().unalias(), input, &row.values);
        let condition = match plan {
            LogicalPlan::Projection(projection) => {
                let values = projection.expr.iter().map(outside).collect::<PlanResult<_>>()?;
                return Ok(Some(SingleRow { values, exists: row.exists }));
            }
            LogicalPlan::Filter(filter) => outside(&filter.predicate)?,
            LogicalPlan::Limit(limit) => match (limit.get_skip_type()?, limit.get_fetch_type()?) {
                (SkipType::Literal(skip), FetchType::Literal(fetch)) => {
                    lit(skip == 0 && fetch != Some(0))
                }
                _ => return Ok(None),
            },
            LogicalPlan::Sort(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Distinct(Distinct::All(_)) => return Ok(Some(row)),
            _ => return Ok(None),
        };
        row.exists = Some(row.exists.map_or(condition.clone(), |exists| exists.and(condition)));
        Ok(Some(row))
    }

    /// Moves an expression over `input`, whose columns have `values`, into the enclosing query.
    fn outside(&self, mut expr: Expr, input: &LogicalPlan, values: &[Expr]) -> PlanResult<Expr> {
        let mut is_nested = false;
        expr.apply(|part| {
            is_nested |= nested(part).is_some_and(|plan| !plan.all_out_ref_exprs().is_empty());
            Ok(TreeNodeRecursion::Continue)
        })?;
        if is_nested {
            return Err(unsupported(
                "a correlated subquery on the result of a correlated aggregate",
            ));
        }
        let is_ours = |column: &Column| self.schema.has_column(column);
        edit_up(&mut expr, &mut |part| {
            *part = match &*part {
                Expr::Column(column) => values[input.schema().index_of_column(column)?].clone(),
                Expr::OuterReferenceColumn(_, column) if is_ours(column) => column.clone().into(),
                _ => return Ok(false),
            };
            Ok(true)
        })?;
        Ok(expr)
    }
}

/// The columns of a subquery with at most one row, and the condition under which it has one.
struct SingleRow {
    values: Vec<Expr>,
    exists: Option<Expr>,
}

/// Returns the plan of a subquery expression.
pub(super) fn nested(expr: &Expr) -> Option<&Arc<LogicalPlan>> {
    match expr {
        Expr::ScalarSubquery(subquery)
        | Expr::Exists(Exists { subquery, .. })
        | Expr::InSubquery(InSubquery { subquery, .. })
        | Expr::SetComparison(SetComparison { subquery, .. }) => Some(&subquery.subquery),
        _ => None,
    }
}

/// Has `IN` give NULL where it finds no match, but a NULL is involved.
///
/// With `is_condition`, false is as good as NULL, and the plain test is left as it is. Otherwise it
/// is put under `IS TRUE`, which keeps a `NOT` from becoming DataFusion's null-aware anti join.
pub(super) fn make_three_valued(
    expr: &mut Expr,
    is_condition: bool,
    schema: &DFSchema,
) -> PlanResult<bool> {
    let is_kept =
        is_condition && matches!(expr, Expr::BinaryExpr(binary) if binary.op.is_logic_operator());
    let is_changed = edit_children(expr, &mut |child| make_three_valued(child, is_kept, schema))?;
    let Expr::InSubquery(test) = &*expr else { return Ok(is_changed) };
    let candidates = &test.subquery.subquery;
    if is_condition || !has_one_column(candidates) {
        return Ok(is_changed);
    }
    let candidate = columns(candidates).remove(0);
    let is_value_nullable = test.expr.nullable(schema)?;
    if !is_value_nullable && !candidate.nullable(candidates.schema())? {
        replace(expr, Expr::is_true);
        return Ok(true);
    }
    let is_value_null = test.expr.clone().is_null();
    let is_unknown = if test.subquery.outer_ref_columns.is_empty() {
        // 2 if a candidate is NULL, 1 if none is, and NULL if there is none.
        let worst = max(when(candidate.is_null(), lit(2)).otherwise(lit(1))?);
        let needed = when(is_value_null, lit(1)).otherwise(lit(2))?;
        scalar(worst, candidates)?.gt_eq(needed).is_true()
    } else {
        let any = Expr::Exists(Exists::new(test.subquery.clone(), false));
        exists_where(candidate.is_null(), candidates)?.or(is_value_null.and(any))
    };
    replace(expr, |found| found.is_true().or(is_unknown.and(unknown())));
    Ok(true)
}

fn has_one_column(plan: &LogicalPlan) -> bool {
    plan.schema().fields().len() == 1
}

fn negate_if(is_negated: bool, expr: Expr) -> Expr {
    if is_negated { Expr::Not(Box::new(expr)) } else { expr }
}

fn exists_where(condition: Expr, input: &Arc<LogicalPlan>) -> PlanResult<Expr> {
    let rows = LogicalPlan::Filter(Filter::try_new(condition, Arc::clone(input))?);
    Ok(Expr::Exists(Exists::new(subquery(Arc::new(rows)), false)))
}

/// Returns the scalar subquery for one aggregate.
fn scalar(call: Expr, input: &Arc<LogicalPlan>) -> PlanResult<Expr> {
    const RESULT: &str = "__aggregate";
    let calls = vec![call.unalias_nested().data.alias(RESULT)];
    let aggregate = Aggregate::try_new(Arc::clone(input), Vec::new(), calls)?;
    let plan = project(vec![ident(RESULT)], Arc::new(LogicalPlan::Aggregate(aggregate)))?;
    Ok(Expr::ScalarSubquery(subquery(plan)))
}

/// Returns a correlated subquery that does not aggregate as one that does: its first row under a
/// `LIMIT 1`, and otherwise its only one.
fn only_value(plan: &Arc<LogicalPlan>, outer: &DFSchema) -> PlanResult<Expr> {
    let is_first = |limit: &Limit| {
        matches!(
            (limit.get_skip_type(), limit.get_fetch_type()),
            (Ok(SkipType::Literal(0)), Ok(FetchType::Literal(Some(1))))
        )
    };
    let limited = match plan.as_ref() {
        LogicalPlan::Limit(limit) if is_first(limit) => Some(&limit.input),
        _ => None,
    };
    let (mut exprs, input) = outputs(limited.unwrap_or(plan));
    let (order, input) = match input.as_ref() {
        LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
            (sort.expr.clone(), Arc::clone(&sort.input))
        }
        _ => (Vec::new(), input),
    };
    let value = exprs.remove(0).unalias();
    let (input, condition) = outer_conditions::separate(input, outer)?;
    let value = match limited {
        Some(_) => scalar(first_value(value, order), &input)?,
        None => OnlyElement.call(vec![scalar(array_agg(value), &input)?]),
    };
    match condition {
        Some(condition) => when(condition, value).end(),
        None => Ok(value),
    }
}

/// The element of a list that has at most one.
#[derive(Debug, PartialEq, Eq, Hash)]
struct OnlyElement;

impl Function for OnlyElement {
    const NAME: &'static str = "only_element";

    fn result_type(&self, first: &DataType) -> DataType {
        if let DataType::List(element) = first {
            element.data_type().clone()
        } else {
            DataType::Null
        }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let lists = args[0].as_list::<i32>();
        let place = |row| match if lists.is_null(row) { 0 } else { lists.value_length(row) } {
            0 => Ok(None),
            1 => Ok(Some(lists.value_offsets()[row])),
            _ => exec_err!("more than one row returned by a subquery used as an expression"),
        };
        let places = (0..lists.len()).map(place).collect::<PlanResult<Int32Array>>()?;
        Ok(take(lists.values(), &places, None)?)
    }

    fn is_always_nullable(&self) -> bool {
        true
    }
}

/// Its argument, declared nullable.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Nullable;

impl Function for Nullable {
    const NAME: &'static str = "nullable";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(Arc::clone(&args[0]))
    }

    fn is_always_nullable(&self) -> bool {
        true
    }
}
