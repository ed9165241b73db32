//! The first stage: decides the type of every expression, before DataFusion coerces any.

use super::literals::Literals;
use crate::error::Error;
use crate::mode::{SqlMode, TextStyle};
use alluvium_rows::cast::DateOrder;
use datafusion::sql::sqlparser::ast::Visit;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRewriter as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::FunctionRewrite as _;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::any_list::AnyToInList;
use super::arithmetic::AsDouble;
use super::function::Function as _;

use super::numbers::{
    compare_numbers, to_doubles, unify_numbers, widen_for_average, widen_for_default,
};
use super::operand::{Kind, Operand, Scope, has};
use super::rewrite::{compared, edit_children, edit_expressions, replace};
use super::vectors::unify_vectors;
use super::{arrays, comparability, date_order, relations, rows, subqueries, times, windows};
use crate::functions::aggregate::Aggregate;

/// What typing needs to know of a statement.
#[derive(Debug)]
pub(crate) struct Typing {
    pub(super) literals: Literals,
    pub(crate) mode: SqlMode,
}

impl Typing {
    pub(crate) fn of(syntax: &impl Visit, mode: SqlMode) -> Result<Self, Error> {
        let mut typing = Self::without_literals(mode);
        typing.add(syntax).map(|()| typing)
    }

    /// Adds an expression that becomes a part of the statement.
    pub(crate) fn add(&mut self, syntax: &impl Visit) -> Result<(), Error> {
        self.literals.add(syntax)
    }

    pub(crate) fn without_literals(mode: SqlMode) -> Self {
        Self { literals: Literals::default(), mode }
    }
}

pub(crate) fn typed_plan(plan: LogicalPlan, typing: &Typing) -> PlanResult<LogicalPlan> {
    let plan = type_plan(plan, typing)?.data;
    match typing.mode.style.date_order {
        DateOrder::Mdy => Ok(plan),
        order => date_order::apply_to_plan(plan, order),
    }
}

/// Types an expression without subqueries.
pub(crate) fn typed_expr(mut expr: Expr, schema: DFSchema, typing: &Typing) -> PlanResult<Expr> {
    let (scope, order) = (Scope::of_columns(schema, typing), typing.mode.style.date_order);
    scope.type_tree(&mut expr)?;
    if order != DateOrder::Mdy {
        date_order::apply(&mut expr, &scope.schema, order)?;
    }
    Ok(expr)
}

fn type_plan(plan: LogicalPlan, typing: &Typing) -> PlanResult<Transformed<LogicalPlan>> {
    let planned_types = Arc::clone(plan.schema());
    let typed = plan
        .map_children(|input| type_plan(input, typing))?
        .transform_data(arrays::remove_input_ids)?;
    let typed = typed.transform_data(|plan| {
        let inputs = plan.inputs().into_iter().cloned().map(Arc::new).collect();
        let scope = Scope::over(inputs, typing);
        plan.map_subqueries(|subquery| type_plan(subquery, typing))?
            .transform_data(|plan| edit_expressions(plan, &mut |expr| scope.type_tree(expr)))
    })?;
    let is_changed = typed.transformed;
    typed.transform_data(|plan| relations::type_node(plan, &planned_types, is_changed, typing))
}

impl Scope<'_> {
    fn type_tree(&self, expr: &mut Expr) -> PlanResult<bool> {
        if let Some(dialect) = super::dialect::take_marker(expr) {
            let mut scope = self.clone();
            (scope.mode.dialect, scope.mode.style) = (dialect, TextStyle::default());
            scope.type_tree(expr)?;
            // The operand is stored SQL, which the order of the statement must not reach.
            if self.mode.style.date_order != DateOrder::Mdy {
                date_order::apply(expr, &self.schema, DateOrder::Mdy)?;
            }
            return Ok(true);
        }
        Ok(self.expand(expr)?
            | self.widen_truncated_date(expr)
            | edit_children(expr, &mut |child| self.type_tree(child))?
            | self.round_floats(expr)
            | self.adapt_operands(expr)?
            | self.localize_operands(expr)
            | self.resolve_call(expr)?
            | self.type_node(expr)?
            | self.localize_arithmetic(expr)
            | self.adapt_result(expr))
    }

    /// Writes a shorthand as the comparisons that it stands for, so that each is typed by itself.
    fn expand(&self, expr: &mut Expr) -> PlanResult<bool> {
        match expr {
            Expr::Between(between) => {
                let low = between.expr.as_ref().clone().gt_eq(std::mem::take(&mut between.low));
                let high =
                    std::mem::take(between.expr.as_mut()).lt_eq(std::mem::take(&mut between.high));
                *expr = if between.negated { !low.and(high) } else { low.and(high) };
                Ok(true)
            }
            Expr::ScalarFunction(call) if call.name() == "array_has" => {
                let call = std::mem::take(expr);
                let listed = AnyToInList.rewrite(call, &self.schema, &ConfigOptions::new())?;
                *expr = listed.data;
                Ok(listed.transformed)
            }
            _ => Ok(rows::expand(expr)),
        }
    }

    /// Types a node whose children are typed.
    pub(super) fn type_node(&self, expr: &mut Expr) -> PlanResult<bool> {
        self.check_comparing_call(expr)?;
        let is_compared = self.compare(&mut self.operands(compared(expr)))?;
        let is_typed = match expr {
            Expr::BinaryExpr(binary) if binary.op == Operator::StringConcat => {
                self.type_cast(&mut binary.left, &DataType::Utf8)
                    | self.type_cast(&mut binary.right, &DataType::Utf8)
            }
            Expr::BinaryExpr(binary) if binary.op.is_numerical_operators() => {
                self.type_arithmetic(expr) || self.type_time_arithmetic(expr)
            }
            Expr::Negative(_) => self.type_negation(expr),
            Expr::Cast(cast) => {
                self.type_cast(&mut cast.expr, cast.field.data_type())
                    | times::widen_literal(expr)
                    | self.keep_local_time(expr)
                    | self.narrow_vector_cast(expr)
            }
            Expr::TryCast(cast) => {
                self.type_cast(&mut cast.expr, cast.field.data_type())
                    | self.narrow_vector_cast(expr)
            }
            Expr::Case(_) => self.type_case(expr)?,
            Expr::ScalarFunction(_) => self.type_call(expr)?,
            Expr::AggregateFunction(call) => {
                !call.func.inner().is::<Aggregate>()
                    && self.type_aggregate(call.func.name(), &mut call.params.args)
            }
            Expr::WindowFunction(call) => {
                self.type_aggregate(call.fun.name(), &mut call.params.args)
                    | windows::type_frame(call, &self.schema)
                    | windows::refine_range_key(call, &self.schema)
            }
            Expr::ScalarSubquery(_) => subqueries::make_nullable(expr, &self.schema)?,
            _ => false,
        };
        Ok(is_compared | is_typed)
    }

    /// Gives operands that are compared a type in which the comparison is exact.
    pub(super) fn compare(&self, operands: &mut [Operand<'_>]) -> PlanResult<bool> {
        comparability::check(operands.iter().map(|it| &it.data_type))?;
        Ok(unify_vectors(operands) || compare_numbers(operands) || self.compare_times(operands))
    }

    /// Types the arguments of an aggregate or a window function.
    fn type_aggregate(&self, name: &str, args: &mut [Expr]) -> bool {
        match (name, args) {
            ("percentile_cont", args) => {
                let mut args = self.operands(args);
                has(&args, Kind::Decimal) && to_doubles(&mut args)
            }
            ("avg", [value]) => widen_for_average(&mut self.operand(value), &self.mode),
            // DataFusion casts the default to the type of the value.
            ("lag" | "lead", [value, _, default]) => {
                let mut both = self.operands([value, default]);
                let is_changed = !has(&both, Kind::Float) && relations::unify(&mut both);
                is_changed | widen_for_default(&mut both)
            }
            _ => false,
        }
    }

    fn type_case(&self, expr: &mut Expr) -> PlanResult<bool> {
        let Expr::Case(case) = expr else { return Ok(false) };
        let thens = case.when_then_expr.iter_mut().map(|(_, then)| then);
        let mut results = self.operands(thens.chain(&mut case.else_expr).map(AsMut::as_mut));
        comparability::check_alternatives(&results)?;
        let (is_changed, is_double) = unify_numbers(&mut results);
        let is_changed = is_changed
            || times::unify_times(&mut results)
            || unify_vectors(&mut results)
            || arrays::remove_ids(&mut results);
        // Until it is coerced, a CASE claims the type of its first result.
        let mut types = results.iter().filter(|it| it.kind != Kind::Null).map(|it| &it.data_type);
        let is_mixed = types.next().is_some_and(|first| types.any(|other| other != first));
        if is_mixed {
            *expr = TypeCoercionRewriter::new(&self.schema).f_up(std::mem::take(expr))?.data;
        }
        if is_double {
            replace(expr, |exact| AsDouble.call(vec![exact]));
        }
        Ok(is_changed || is_mixed)
    }

    fn type_call(&self, expr: &mut Expr) -> PlanResult<bool> {
        let Expr::ScalarFunction(call) = expr else { return Ok(false) };
        match call.func.name() {
            name @ ("coalesce" | "greatest" | "least" | "nullif" | "nvl" | "make_array") => {
                let mut args = self.operands(&mut call.args);
                let is_list = name == "make_array";
                let (is_changed, is_double) = match is_list && !has(&args, Kind::Decimal) {
                    true => (false, false),
                    false => unify_numbers(&mut args),
                };
                let is_changed = is_changed
                    || times::unify_times(&mut args)
                    || unify_vectors(&mut args)
                    || arrays::remove_ids(&mut args);
                if is_double {
                    replace(expr, |exact| AsDouble.call(vec![exact]));
                }
                Ok(is_changed)
            }
            "concat" | "concat_ws" => {
                let each = call.args.iter_mut().map(|arg| self.type_cast(arg, &DataType::Utf8));
                Ok(each.filter(|is_changed| *is_changed).count() > 0)
            }
            _ => Ok(self.type_vector_call(expr)
                || self.type_function(expr)
                || self.type_extract(expr)
                || self.type_assignment(expr)?),
        }
    }
}
