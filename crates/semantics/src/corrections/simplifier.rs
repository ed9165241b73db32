//! DataFusion's expression simplifier, kept from its unsound rewrites.
//!
//! Its rules cannot be chosen. So the operands that an unsound rule would match are wrapped in
//! [`Shield`] while it runs. What is inside a shield is still simplified.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    BinaryExpr, Expr, LogicalPlan, Operator, Volatility, binary_expr, lit,
};
use datafusion::optimizer::simplify_expressions::{ExprSimplifier, SimplifyExpressions};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use super::casts::hide_from_far_date;
use super::function::Function;
use super::instants::{Instant, nanos_per_step};
use super::rewrite::{edit_expressions, edit_up, is_comparison, replace, type_of};
use crate::cancellation::check_cancelled;

/// The years that a timestamp in nanoseconds holds whole.
const NANOSECOND_YEARS: std::ops::RangeInclusive<i64> = 1678..=2261;

#[derive(Debug, Default)]
pub(super) struct ShieldedSimplifier(SimplifyExpressions);

impl OptimizerRule for ShieldedSimplifier {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> PlanResult<Transformed<LogicalPlan>> {
        check_cancelled(&config.options())?;
        let schema = merge_schema(&plan.inputs());
        edit_expressions(plan, &mut |expr| edit_up(expr, &mut |node| Ok(shield(node))))?
            .transform_data(|plan| self.0.rewrite(plan, config))?
            .transform_data(|plan| edit_expressions(plan, &mut |expr| finish(expr, &schema)))
    }
}

/// Simplifies an expression that is part of no plan.
pub(super) fn simplified(
    mut expr: Expr,
    schema: DFSchema,
    state: &SessionState,
) -> PlanResult<Expr> {
    let schema = Arc::new(schema);
    let context = SimplifyContext::builder()
        .with_schema(Arc::clone(&schema))
        .with_config_options(Arc::clone(state.config_options()))
        .with_query_execution_start_time(state.execution_props().query_execution_start_time)
        .build();
    edit_up(&mut expr, &mut |node| Ok(shield(node)))?;
    expr = ExprSimplifier::new(context).simplify(expr)?;
    finish(&mut expr, &schema)?;
    Ok(expr)
}

fn shield(expr: &mut Expr) -> bool {
    let mut is_changed = false;
    let mut wrap = |operand: &mut Expr, keeps_constant: bool| {
        replace(operand, |operand| Shield { keeps_constant }.call(vec![operand]));
        is_changed = true;
    };
    match expr {
        // Two IN lists on one value are merged as if neither had a NULL or a column in it.
        // Equalities become such lists under OR, and a boolean CASE becomes AND and OR.
        Expr::InList(_) => wrap(expr, false),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::And | Operator::Or => {
                let is_leaf = |operand: &&mut Box<Expr>| !is_junction(operand);
                [left, right].into_iter().filter(is_leaf).for_each(|leaf| wrap(leaf, false));
            }
            // `x % 1` becomes 0 for a decimal too, `x * 0` takes the type of the 0, and `x # x`
            // becomes 0 for NULL too.
            Operator::Modulo | Operator::BitwiseXor => wrap(left, false),
            Operator::Multiply => [left, right].into_iter().for_each(|side| wrap(side, false)),
            // `.*` gives false for NULL, and a backslash becomes an escape of LIKE.
            Operator::RegexMatch
            | Operator::RegexIMatch
            | Operator::RegexNotMatch
            | Operator::RegexNotIMatch => {
                let pattern = right.as_literal().and_then(|it| it.try_as_str().flatten());
                if pattern.is_none_or(|pattern| pattern == ".*" || pattern.contains("\\\\")) {
                    wrap(right, true);
                }
            }
            // A year becomes a range of timestamps, with NULL for a bound that does not fit.
            op if is_comparison(*op) => {
                if is_date_part(left) && !is_safe_year(right) {
                    wrap(left, false);
                }
                if is_date_part(right) && !is_safe_year(left) {
                    wrap(right, false);
                }
            }
            _ => {}
        },
        // `power(x, 0)` and `log(x, x)` become 1 for NULL too.
        Expr::ScalarFunction(call) if matches!(call.name(), "power" | "log") => {
            call.args.last_mut().into_iter().for_each(|last| wrap(last, true));
        }
        _ => {}
    }
    if let Some(Expr::InList(list)) = Shield::argument_mut(expr)
        && is_date_part(&list.expr)
        && !list.list.iter().all(is_safe_year)
    {
        wrap(&mut list.expr, false);
    }
    is_changed
}

fn is_junction(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryExpr(binary) if binary.op.is_logic_operator())
}

fn is_date_part(expr: &Expr) -> bool {
    match expr {
        Expr::Cast(cast) => is_date_part(&cast.expr),
        _ => matches!(expr, Expr::ScalarFunction(call) if call.name() == "date_part"),
    }
}

fn is_safe_year(expr: &Expr) -> bool {
    match expr.as_literal() {
        Some(ScalarValue::Int64(Some(year))) => NANOSECOND_YEARS.contains(year),
        Some(ScalarValue::Int32(Some(year))) => NANOSECOND_YEARS.contains(&i64::from(*year)),
        _ => false,
    }
}

/// Removes the shields, and puts comparisons with a constant into the form that pruning reads.
fn finish(expr: &mut Expr, schema: &DFSchema) -> PlanResult<bool> {
    edit_up(expr, &mut |node| {
        Ok(Shield::unwrap_call(node)
            | put_constant_right(node)
            | compare_in_own_type(node, schema)
            | hide_from_far_date(node))
    })
}

/// Filter pushdown takes `1 = x AND x = 1` for a contradiction.
fn put_constant_right(expr: &mut Expr) -> bool {
    let Expr::BinaryExpr(binary) = expr else { return false };
    let is_reversed = binary.left.as_literal().is_some() && binary.right.as_literal().is_none();
    let swapped = binary.op.swap().filter(|op| is_reversed && is_comparison(*op));
    if let Some(op) = swapped {
        std::mem::swap(&mut binary.left, &mut binary.right);
        binary.op = op;
    }
    swapped.is_some()
}

/// Turns `instant(t) < constant` into a comparison of `t`, where its type has such a bound.
fn compare_in_own_type(expr: &mut Expr, schema: &DFSchema) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op, right }) = &*expr else { return false };
    let (Some(time), Some(ScalarValue::Decimal128(Some(nanos), ..))) =
        (Instant::argument_of(left), right.as_literal())
    else {
        return false;
    };
    let data_type = type_of(time, schema);
    let step = nanos_per_step(&data_type);
    let op = match op {
        _ if !data_type.is_temporal() => return false,
        op if nanos % step == 0 => *op,
        Operator::Lt | Operator::LtEq => Operator::LtEq,
        Operator::Gt | Operator::GtEq => Operator::Gt,
        _ => return false,
    };
    let bound = i64::try_from(nanos.div_euclid(step)).ok().and_then(|count| {
        let bound = alluvium_rows::cast::cast(&Int64Array::from(vec![count]), &data_type).ok()?;
        ScalarValue::try_from_array(&bound, 0).ok()
    });
    let compared = bound.map(|bound| binary_expr(time.clone(), op, lit(bound)));
    compared.map(|compared| *expr = compared).is_some()
}

/// Its argument, which no rule can match through it.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Shield {
    /// Whether it stays around a constant. Otherwise it is folded with it.
    keeps_constant: bool,
}

impl Shield {
    fn argument_mut(expr: &mut Expr) -> Option<&mut Expr> {
        Self::argument_of(expr)?;
        let Expr::ScalarFunction(call) = expr else { return None };
        call.args.first_mut()
    }
}

impl Function for Shield {
    const NAME: &'static str = "shield";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(Arc::clone(&args[0]))
    }

    fn is_always_nullable(&self) -> bool {
        true
    }

    fn volatility(&self) -> Volatility {
        if self.keeps_constant { Volatility::Volatile } else { Volatility::Immutable }
    }
}
