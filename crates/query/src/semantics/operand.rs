//! An operand with its type, and where a double came from.
//!
//! PostgreSQL types `1.5` and `avg(integer)` as `numeric`. Here they are doubles, and [`Kind`]
//! tells them from the doubles that PostgreSQL has too.

use crate::mode::SqlMode;
use datafusion::logical_expr::EmptyRelation;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, DFSchema, ScalarValue};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, cast, lit};

use super::arithmetic::AsDouble;
use super::counts::is_count;
use super::function::Function as _;
use super::literals::Decimal;
use super::rewrite::{replace, type_of};
use super::typing::Typing;

/// The functions whose result is `numeric` in PostgreSQL if no argument is a float.
const NUMERIC_FUNCTIONS: [&str; 20] = [
    "abs",
    "avg",
    "ceil",
    "coalesce",
    "floor",
    "greatest",
    "least",
    "max",
    "min",
    "nullable",
    "nullif",
    "round",
    "round_numeric",
    "stddev",
    "stddev_pop",
    "sum",
    "trunc",
    "var",
    "var_pop",
    "var_samp",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Integer,
    Decimal,
    /// A double whose exact value is known: a literal, or [`AsDouble`] of a decimal.
    Exact,
    /// A double that was computed from integers and exact numbers only.
    Approximate,
    Float,
    /// A string literal, which takes its type from the other operands.
    Text,
    Null,
    Other,
}

/// What the expressions of one plan node read.
#[derive(Clone)]
pub(super) struct Scope<'a> {
    pub(super) schema: DFSchema,
    pub(super) mode: SqlMode,
    typing: &'a Typing,
    inputs: Vec<Arc<LogicalPlan>>,
}

pub(super) struct Operand<'a> {
    pub(super) expr: &'a mut Expr,
    pub(super) data_type: DataType,
    pub(super) kind: Kind,
    /// The value of a literal that is, or spells, a decimal.
    pub(super) literal: Option<Decimal>,
    /// The type after [`Self::make_exact`].
    pub(super) exact_type: DataType,
}

impl<'a> Scope<'a> {
    pub(super) fn over(inputs: Vec<Arc<LogicalPlan>>, typing: &'a Typing) -> Self {
        let schema = merge_schema(&inputs.iter().map(AsRef::as_ref).collect::<Vec<_>>());
        Self { schema, mode: typing.mode.clone(), typing, inputs }
    }

    pub(super) fn of_columns(schema: DFSchema, typing: &'a Typing) -> Self {
        let row = EmptyRelation { produce_one_row: false, schema: Arc::new(schema) };
        Self::over(vec![Arc::new(LogicalPlan::EmptyRelation(row))], typing)
    }

    pub(super) fn operand<'e>(&self, expr: &'e mut Expr) -> Operand<'e> {
        let data_type = type_of(expr, &self.schema);
        let inputs: Vec<&LogicalPlan> = self.inputs.iter().map(AsRef::as_ref).collect();
        let literal = expr.as_literal().and_then(|value| self.decimal_of(value));
        let exact_type = match (literal, AsDouble::argument_of(expr)) {
            (Some(decimal), _) => decimal.scalar().data_type(),
            (None, Some(exact)) => type_of(exact, &self.schema),
            (None, None) => data_type.clone(),
        };
        let kind = match (&*expr, &data_type) {
            (_, DataType::Null) => Kind::Null,
            (Expr::Literal(ScalarValue::Utf8(Some(_)), _), _) => Kind::Text,
            (_, DataType::Float64) if literal.is_some() => Kind::Exact,
            _ if data_type.is_integer() => Kind::Integer,
            _ if data_type.is_decimal() => Kind::Decimal,
            _ if !data_type.is_floating() => Kind::Other,
            _ if AsDouble::argument_of(expr).is_some() => Kind::Exact,
            (_, DataType::Float64) if !has_float(expr, &inputs) => Kind::Approximate,
            _ => Kind::Float,
        };
        Operand { expr, data_type, kind, literal, exact_type }
    }

    /// Casts a rank or a length to `Int64`.
    pub(super) fn sign_count(&self, operand: &mut Operand<'_>) -> bool {
        let inputs: Vec<&LogicalPlan> = self.inputs.iter().map(AsRef::as_ref).collect();
        operand.data_type == DataType::UInt64
            && is_count(operand.expr, &inputs)
            && operand.cast_to(&DataType::Int64)
    }

    fn decimal_of(&self, literal: &ScalarValue) -> Option<Decimal> {
        match literal {
            ScalarValue::Float64(Some(value)) => self.typing.literals.exact(*value),
            ScalarValue::Int64(Some(value)) => {
                Some(Decimal { unscaled: (*value).into(), scale: 0 })
            }
            ScalarValue::Int32(Some(value)) => {
                Some(Decimal { unscaled: (*value).into(), scale: 0 })
            }
            ScalarValue::Utf8(Some(text)) => Decimal::parse(text),
            _ => None,
        }
    }

    pub(super) fn operands<'e>(
        &self,
        exprs: impl IntoIterator<Item = &'e mut Expr>,
    ) -> Vec<Operand<'e>> {
        exprs.into_iter().map(|expr| self.operand(expr)).collect()
    }
}

impl Operand<'_> {
    /// Replaces an exact double, an integer literal or a string literal by its decimal.
    pub(super) fn make_exact(&mut self) {
        if let Some(decimal) = self.literal {
            *self.expr = lit(decimal.scalar());
        }
        AsDouble::unwrap_call(self.expr);
        self.data_type = self.exact_type.clone();
    }

    pub(super) fn cast_to(&mut self, to: &DataType) -> bool {
        let is_changed = self.data_type != *to;
        if is_changed {
            replace(self.expr, |expr| cast(expr, to.clone()));
            self.data_type = to.clone();
        }
        is_changed
    }
}

pub(super) fn has(operands: &[Operand<'_>], kind: Kind) -> bool {
    operands.iter().any(|operand| operand.kind == kind)
}

/// Returns whether a value may depend on what is a float in PostgreSQL too.
fn has_float(expr: &Expr, inputs: &[&LogicalPlan]) -> bool {
    let any = |args: &[Expr]| args.iter().any(|arg| has_float(arg, inputs));
    let is_numeric = |name: &str| NUMERIC_FUNCTIONS.contains(&name);
    match expr {
        Expr::Literal(..) => false,
        Expr::Column(column) => has_float_column(column, inputs),
        Expr::Alias(alias) => has_float(&alias.expr, inputs),
        Expr::Negative(inner) => has_float(inner, inputs),
        Expr::Cast(cast) => cast.field.data_type().is_floating(),
        Expr::BinaryExpr(binary) => {
            has_float(&binary.left, inputs) || has_float(&binary.right, inputs)
        }
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            results.into_iter().any(|result| has_float(result, inputs))
        }
        Expr::ScalarFunction(_) if AsDouble::argument_of(expr).is_some() => false,
        Expr::ScalarFunction(call) if is_numeric(call.name()) => any(&call.args),
        Expr::AggregateFunction(call) if is_numeric(call.func.name()) => any(&call.params.args),
        Expr::WindowFunction(call) if is_numeric(call.fun.name()) => any(&call.params.args),
        Expr::ScalarSubquery(inner) => has_float_output(&inner.subquery, 0),
        _ => type_of(expr, &merge_schema(inputs)).is_floating(),
    }
}

fn has_float_column(column: &Column, inputs: &[&LogicalPlan]) -> bool {
    let found = |input: &&LogicalPlan| {
        Some(has_float_output(input, input.schema().maybe_index_of_column(column)?))
    };
    inputs.iter().find_map(found).unwrap_or(true)
}

fn has_float_output(plan: &LogicalPlan, index: usize) -> bool {
    if !plan.schema().field(index).data_type().is_floating() {
        return false;
    }
    let inputs = plan.inputs();
    let by_name = || has_float_column(&plan.schema().qualified_field(index).into(), &inputs);
    // Aggregates and window functions give the last columns.
    let computed = |exprs: &[Expr]| {
        let place = (index + exprs.len()).checked_sub(plan.schema().fields().len());
        place.map_or_else(by_name, |place| has_float(&exprs[place], &inputs))
    };
    match plan {
        LogicalPlan::Projection(projection) => has_float(&projection.expr[index], &inputs),
        LogicalPlan::Aggregate(aggregate) => computed(&aggregate.aggr_expr),
        LogicalPlan::Window(window) => computed(&window.window_expr),
        LogicalPlan::Values(values) => values.values.iter().any(|row| match &row[index] {
            Expr::Cast(cast) => !matches!(*cast.expr, Expr::Literal(ScalarValue::Int64(_), _)),
            cell => has_float(cell, &[]),
        }),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
            inputs.iter().any(|input| has_float_output(input, index))
        }
        _ => by_name(),
    }
}
