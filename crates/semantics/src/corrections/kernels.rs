//! Faster evaluation of common expressions, with the same results.
//!
//! It runs last, because no rule of the optimizer understands these functions.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, Decimal128Array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::kernels::numeric::{add, mul, sub};
use datafusion::arrow::compute::{and, prep_null_mask_filter};
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan, Operator};

use super::function::Function;
use super::rewrite::{is_comparison, type_of};

/// Rewrites an optimized plan.
pub fn with_kernels(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let rewritten = plan.transform_up_with_subqueries(|mut node| {
        let (exprs, schema) = match &mut node {
            LogicalPlan::Projection(it) => (&mut it.expr, it.input.schema()),
            LogicalPlan::Aggregate(it) => (&mut it.aggr_expr, it.input.schema()),
            LogicalPlan::Filter(it) => {
                let merged = merge_comparisons(&it.predicate, it.input.schema());
                let Some(merged) = merged else { return Ok(Transformed::no(node)) };
                it.predicate = merged;
                return Ok(Transformed::yes(node));
            }
            _ => return Ok(Transformed::no(node)),
        };
        let mut is_changed = false;
        for expr in exprs {
            if expr.exists(|it| Ok(Arithmetic::of(it, schema).is_some()))? {
                let name = NamePreserver::new_for_projection().save(expr);
                *expr = name.restore(with_arithmetic(std::mem::take(expr), schema)?);
                is_changed = true;
            }
        }
        Ok(Transformed::new_transformed(node, is_changed))
    });
    Ok(rewritten?.data)
}

/// Evaluates the comparisons of fixed-width values first, and on all rows. That costs less than
/// DataFusion's `AND`, which copies the remaining rows of all columns for each further condition.
fn merge_comparisons(predicate: &Expr, schema: &DFSchema) -> Option<Expr> {
    let is_plain = |it: &Expr| matches!(it, Expr::Column(_) | Expr::Literal(..));
    let is_cheap = |part: &Expr| {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = part else { return false };
        // An equality tells the physical planner which sort keys are redundant.
        is_comparison(*op)
            && *op != Operator::Eq
            && is_plain(left)
            && is_plain(right)
            && type_of(left, schema).is_primitive()
    };
    let (cheap, others): (Vec<_>, Vec<_>) =
        split_conjunction(predicate).into_iter().partition(|it| is_cheap(it));
    if cheap.len() < 2 {
        return None;
    }
    let first = AllOf.call(cheap.into_iter().cloned().collect());
    conjunction([first].into_iter().chain(others.into_iter().cloned()))
}

/// Whether all arguments are true. It is false for NULL, which a filter cannot tell apart, because
/// `AND` skips no row beside a NULL.
#[derive(Debug, PartialEq, Eq, Hash)]
struct AllOf;

impl Function for AllOf {
    const NAME: &'static str = "all_of";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Boolean
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let first = args[0].as_boolean().clone();
        let all = args[1..].iter().try_fold(first, |all, it| and(&all, it.as_boolean()))?;
        Ok(Arc::new(if all.null_count() == 0 { all } else { prep_null_mask_filter(&all) }))
    }
}

fn with_arithmetic(expr: Expr, schema: &DFSchema) -> PlanResult<Expr> {
    let rewritten = expr.transform_up(|part| {
        Ok(match (Arithmetic::of(&part, schema), part) {
            (Some(kernel), Expr::BinaryExpr(it)) => {
                Transformed::yes(kernel.call(vec![*it.left, *it.right]))
            }
            (_, part) => Transformed::no(part),
        })
    });
    Ok(rewritten?.data)
}

/// A sum, difference or product of decimals. Arrow checks a 128-bit multiplication for each operand,
/// but operands of 64 bits cannot overflow.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Arithmetic {
    op: Operator,
    to: DataType,
    /// What brings each operand of a sum or difference to the scale of the result. One of them is 1.
    factors: [i64; 2],
}

impl Arithmetic {
    fn of(expr: &Expr, schema: &DFSchema) -> Option<Self> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = expr else { return None };
        let scale = |it: &Expr| match type_of(it, schema) {
            DataType::Decimal128(_, scale @ 0..) => Some(u32::from(scale.unsigned_abs())),
            _ => None,
        };
        if !matches!(op, Operator::Plus | Operator::Minus | Operator::Multiply) {
            return None;
        }
        let (right, left, result) = (scale(right)?, scale(left)?, scale(expr)?);
        let factor = |own: u32| 10_i64.checked_pow(result.checked_sub(own)?);
        let factors = match op {
            Operator::Multiply => (result == left + right).then_some([1, 1])?,
            _ => [factor(left)?, factor(right)?],
        };
        Some(Self { op: *op, to: type_of(expr, schema), factors })
    }
}

impl Function for Arithmetic {
    const NAME: &'static str = "decimal_arithmetic";

    fn name(&self) -> &'static str {
        match self.op {
            Operator::Plus => "decimal_add",
            Operator::Minus => "decimal_subtract",
            _ => "decimal_multiply",
        }
    }

    fn result_type(&self, _first: &DataType) -> DataType {
        self.to.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let [left, right] = [0, 1].map(|side| args[side].as_primitive::<Decimal128Type>());
        let product = |a: i64, b: i64| i128::from(a).wrapping_mul(i128::from(b));
        let [of_left, of_right] = self.factors;
        let of_right = if self.op == Operator::Minus { -of_right } else { of_right };
        let narrow = match self.op {
            Operator::Multiply => of_narrow(left, right, product),
            _ => of_narrow(left, right, |a, b| {
                product(a, of_left).wrapping_add(product(b, of_right))
            }),
        };
        Ok(match (narrow, self.op) {
            (Some(result), _) => Arc::new(result.with_data_type(self.to.clone())),
            (None, Operator::Plus) => add(left, right)?,
            (None, Operator::Minus) => sub(left, right)?,
            (None, _) => mul(left, right)?,
        })
    }
}

/// Combines the values of two arrays, if they all have 64 bits.
#[expect(clippy::cast_possible_truncation, reason = "the loss is detected")]
fn of_narrow(
    left: &Decimal128Array,
    right: &Decimal128Array,
    combine: impl Fn(i64, i64) -> i128,
) -> Option<Decimal128Array> {
    let mut lost = 0;
    let values = Vec::from_iter(left.values().iter().zip(right.values().iter()).map(|(a, b)| {
        let narrow = (*a as i64, *b as i64);
        lost |= (a ^ i128::from(narrow.0)) | (b ^ i128::from(narrow.1));
        combine(narrow.0, narrow.1)
    }));
    let nulls = NullBuffer::union(left.nulls(), right.nulls());
    (lost == 0).then(|| Decimal128Array::new(values.into(), nulls))
}
