//! What floats, vectors and intervals are compared, sorted, joined and grouped by.
//!
//! Arrow compares floats by their bits, so -0.0 is less than 0.0 and there are many NaNs, some
//! below all numbers. It compares intervals field by field, so 1 day is more than 36 hours.
//!
//! A key also hides a float column from Parquet's statistics, which leave NaN out.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _};
use datafusion::arrow::compute::kernels::{cmp, zip::zip};
use datafusion::arrow::compute::{cast, is_null, or_kleene};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Float32Type, Float64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit,
};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::functions_aggregate::first_last::first_value_udaf;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, ident, lit, when};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};

use super::function::Function;
use super::instants::NANOS_PER_DAY;
use super::rewrite::{columns, compared, edit_children, edit_named, project, replace, type_of};
use super::unsupported;
use crate::vector::{is_vector, without_negative_zeros};

const DAYS_PER_MONTH: i128 = 30;
pub(super) const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

pub(super) fn needs_key(data_type: &DataType) -> bool {
    has_floats(data_type) || matches!(data_type, DataType::Interval(_))
}

fn has_floats(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Float32 | DataType::Float64) || is_vector(data_type)
}

/// Replaces a float or an interval by its key.
pub(super) fn key(expr: &mut Expr, schema: &DFSchema) -> PlanResult<bool> {
    match type_of(expr, schema) {
        DataType::Interval(_) => Length.apply(expr).map(|()| true),
        _ => normalize(expr, schema),
    }
}

pub(super) fn keys<'a>(
    exprs: impl IntoIterator<Item = &'a mut Expr>,
    schema: &DFSchema,
) -> PlanResult<bool> {
    exprs.into_iter().try_fold(false, |is_changed, expr| Ok(key(expr, schema)? | is_changed))
}

/// Replaces a float or a vector by its key, which is an equal value.
pub(super) fn normalize(expr: &mut Expr, schema: &DFSchema) -> PlanResult<bool> {
    let is_needed = has_floats(&type_of(expr, schema)) && Normalized::argument_of(expr).is_none();
    if is_needed {
        Normalized.apply(expr)?;
    }
    Ok(is_needed)
}

/// Has an expression that compares its operands compare their keys.
pub(super) fn guard(expr: &mut Expr, schema: &DFSchema) -> PlanResult<bool> {
    let Expr::ScalarFunction(call) = expr else {
        let operands = compared(expr);
        // The operands have one type, and a list may be long.
        let is_needed = operands.first().is_some_and(|first| needs_key(&type_of(first, schema)));
        return if is_needed { keys(operands, schema) } else { Ok(false) };
    };
    let name = call.func.name();
    if !matches!(name, "greatest" | "least" | "nullif") {
        return Ok(false);
    }
    let data_type = call.args.first().map_or(DataType::Null, |first| type_of(first, schema));
    match (name, call.args.as_mut_slice()) {
        _ if !needs_key(&data_type) => return Ok(false),
        ("nullif", [value, other]) => {
            let (mut left, mut right) = (value.clone(), other.clone());
            keys([&mut left, &mut right], schema)?;
            let null = lit(datafusion::common::ScalarValue::try_from(&data_type)?);
            *expr = when(left.eq(right), null).otherwise(value.clone())?;
        }
        (_, args) if data_type == INTERVAL => {
            *expr = ExtremeInterval { is_longest: name == "greatest" }.call(args.to_vec());
        }
        (_, args) => {
            args.iter_mut().try_for_each(|arg| normalize(arg, schema).map(|_| ()))?;
        }
    }
    Ok(true)
}

/// Groups by keys. A group of intervals shows one of its values.
pub(super) fn guard_groups(mut aggregate: Aggregate) -> PlanResult<Transformed<LogicalPlan>> {
    let schema = Arc::clone(aggregate.input.schema());
    let shown = columns(&LogicalPlan::Aggregate(aggregate.clone()));
    let (mut is_changed, mut intervals) = (false, Vec::new());
    for (index, group) in aggregate.group_expr.iter_mut().enumerate() {
        if let Expr::GroupingSet(_) = group {
            edit_children(group, &mut |key| match type_of(key, &schema) {
                DataType::Interval(_) => Err(unsupported("an interval in a grouping set")),
                _ => Ok(false),
            })?;
        } else if let DataType::Interval(_) = type_of(group, &schema) {
            let mut value = group.clone().unalias();
            let name = format!("__interval_{index}");
            aggregate.aggr_expr.push(first_value_udaf().call(vec![value.clone()]).alias(&name));
            key(&mut value, &schema)?;
            *group = value.alias(format!("__length_{index}"));
            intervals.push((index, name));
        }
        is_changed |= edit_named(group, &mut |key| normalize(key, &schema))?;
    }
    let plan = LogicalPlan::Aggregate(aggregate);
    if intervals.is_empty() {
        return Ok(Transformed::new_transformed(plan, is_changed));
    }
    let mut shown = shown;
    for (index, name) in intervals {
        replace(&mut shown[index], |column| {
            NamePreserver::new_for_projection().save(&column).restore(ident(name))
        });
    }
    let plan = project(shown, Arc::new(plan.recompute_schema()?))?;
    Ok(Transformed::yes(Arc::unwrap_or_clone(plan)))
}

/// Returns a predicate on plain float columns, for statistics that have no bounds beside a NaN.
pub fn for_statistics(predicate: &Arc<dyn PhysicalExpr>) -> PlanResult<Arc<dyn PhysicalExpr>> {
    let plain = Arc::clone(predicate).transform_up(|expr| {
        let call = expr.downcast_ref::<ScalarFunctionExpr>();
        Ok(match call.filter(|call| call.name() == Normalized::NAME) {
            Some(call) => Transformed::yes(Arc::clone(&call.args()[0])),
            None => Transformed::no(expr),
        })
    });
    Ok(plain?.data)
}

/// Returns what a sort key orders by.
pub fn without_key(expr: &Expr) -> &Expr {
    if let Expr::Alias(alias) = expr {
        return without_key(&alias.expr);
    }
    Normalized::argument_of(expr).map_or(expr, without_key)
}

/// A float with one zero, and with one NaN that is greater than every number.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Normalized;

impl Function for Normalized {
    const NAME: &'static str = "normalized";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(match args[0].as_primitive_opt::<Float32Type>() {
            None if is_vector(args[0].data_type()) => without_negative_zeros(&args[0])?,
            Some(reals) => Arc::new(
                reals.unary::<_, Float32Type>(|it| if it.is_nan() { f32::NAN } else { it + 0.0 }),
            ),
            None => Arc::new(
                (args[0].as_primitive::<Float64Type>())
                    .unary::<_, Float64Type>(|it| if it.is_nan() { f64::NAN } else { it + 0.0 }),
            ),
        })
    }
}

/// The nanoseconds of an interval, with 30 days to a month.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Length;

pub(super) fn length(interval: IntervalMonthDayNano) -> i128 {
    let days = i128::from(interval.months) * DAYS_PER_MONTH + i128::from(interval.days);
    days * NANOS_PER_DAY + i128::from(interval.nanoseconds)
}

impl Function for Length {
    const NAME: &'static str = "interval_length";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Decimal128(38, 0)
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let intervals = cast(&args[0], &INTERVAL)?;
        let intervals = intervals.as_primitive::<IntervalMonthDayNanoType>();
        Ok(Arc::new(intervals.unary::<_, Decimal128Type>(length).with_precision_and_scale(38, 0)?))
    }
}

/// `greatest` or `least` of intervals.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ExtremeInterval {
    is_longest: bool,
}

impl Function for ExtremeInterval {
    const NAME: &'static str = "extreme_interval";

    fn result_type(&self, _first: &DataType) -> DataType {
        INTERVAL
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let beats = if self.is_longest { cmp::gt } else { cmp::lt };
        args[1..].iter().try_fold(Arc::clone(&args[0]), |best, next| {
            let [new, old] = [next, &best].map(|it| Length.evaluate(std::slice::from_ref(it)));
            let is_better = or_kleene(&beats(&new?, &old?)?, &is_null(&best)?)?;
            Ok(zip(&is_better, next, &best)?)
        })
    }
}
