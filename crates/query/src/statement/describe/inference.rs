//! Type inference for the parameters of a prepared statement.
//!
//! A type comes from the other side of an operator, the target of an assignment, a cast, `LIMIT`
//! and `OFFSET`, `ANY` and `ALL`, or alternatives such as the arguments of `coalesce`.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions determine a type")]

use crate::parse::parameters::number_of;
use std::collections::{BTreeMap, BTreeSet};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::{TreeNode as _, TreeNodeRecursion};
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, ExprSchemable as _, LogicalPlan, Operator};

use alluvium_functions::{Type, resolve};
use alluvium_sql::ASSIGN;
use alluvium_types::TextFormat;

use super::Described;
use crate::functions::json::array_cast_name;
use crate::functions::scalar::Unresolved;
use crate::plan::formats::of_expr;
use crate::semantics::is_comparison;
use crate::vector;

/// The operators whose parameters are text in a release, as those of DataFusion's functions are.
const TAKE_TEXT: [&str; 4] = ["interval_div", "interval_mul", "json_at_path", "json_at_path_text"];

/// The types that a statement gives its parameters, by their numbers.
#[derive(Debug, Default)]
pub(super) struct Inference {
    /// The parameters that were wrapped in a cast to text only to make the statement plannable.
    wrapped: BTreeSet<usize>,
    cast: BTreeMap<usize, DataType>,
    context: BTreeMap<usize, DataType>,
}

impl Inference {
    pub(super) fn new(wrapped: BTreeSet<usize>) -> Self {
        Self { wrapped, ..Self::default() }
    }

    /// Returns the type of a parameter. `is_list` says that it is the operand of `ANY` or `ALL`.
    pub(super) fn type_of(&self, number: usize, is_list: bool) -> Option<DataType> {
        let inferred = || match (self.context.get(&number).cloned(), is_list) {
            (element, true) => Some(DataType::new_list(element.unwrap_or(DataType::Utf8), true)),
            (inferred, false) => inferred,
        };
        self.cast.get(&number).cloned().or_else(inferred)
    }

    pub(super) fn add(&mut self, plan: &LogicalPlan) {
        let walked = plan.apply_with_subqueries(|node| {
            match node {
                LogicalPlan::Limit(limit) => {
                    let counts = limit.skip.iter().chain(&limit.fetch);
                    counts.for_each(|count| self.expect(count, &DataType::Int64));
                }
                LogicalPlan::Filter(filter) => self.expect(&filter.predicate, &DataType::Boolean),
                _ => {}
            }
            let schema = merge_schema(&node.inputs());
            node.apply_expressions(|expr| {
                expr.apply(|part| {
                    self.add_formatted(part, &node.inputs());
                    self.add_expr(part, &schema);
                    Ok(TreeNodeRecursion::Continue)
                })
            })
        });
        walked.expect("the visitor never fails");
    }

    /// Gives a type to each parameter that is the whole value of a column of a plan.
    pub(super) fn add_assigned(&mut self, plan: &LogicalPlan, nth: usize, to: &DataType) {
        let passed = Expr::Column(plan.schema().qualified_field(nth).into());
        let values = match plan {
            LogicalPlan::Values(values) => values.values.iter().map(|row| &row[nth]).collect(),
            LogicalPlan::Projection(list) => vec![&list.expr[nth]],
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
                return plan
                    .inputs()
                    .into_iter()
                    .for_each(|input| self.add_assigned(input, nth, to));
            }
            _ => vec![&passed],
        };
        for value in values {
            match value.clone().unalias() {
                Expr::ScalarFunction(mark) if mark.name() == ASSIGN => {
                    self.expect(&mark.args[0], to)
                }
                Expr::Column(column) => {
                    for input in plan.inputs() {
                        let source = input.schema().maybe_index_of_column(&column);
                        source.into_iter().for_each(|nth| self.add_assigned(input, nth, to));
                    }
                }
                plain => self.expect(&plain, to),
            }
        }
    }

    /// Finds the parameters that are cast to a UUID or compared with one, or joined to a `jsonb`.
    fn add_formatted(&mut self, expr: &Expr, inputs: &[&LogicalPlan]) {
        let is_uuid = |it: &Expr| of_expr(it, inputs) == Some(TextFormat::Uuid);
        let operands: Vec<&Expr> = match expr {
            Expr::ScalarFunction(call) if call.name() == array_cast_name(TextFormat::Uuid) => {
                let list = DataType::new_list(Described::UUID, true);
                return call.args.iter().for_each(|operand| self.add_cast(operand, &list));
            }
            Expr::ScalarFunction(call) if is_uuid(expr) => call.args.iter().collect(),
            Expr::BinaryExpr(it)
                if is_comparison(it.op) && (is_uuid(&it.left) || is_uuid(&it.right)) =>
            {
                vec![&it.left, &it.right]
            }
            // A parameter without a type would be planned again as text, and the result with it.
            Expr::BinaryExpr(it) if of_expr(expr, inputs) == Some(TextFormat::Jsonb) => {
                self.expect(&it.left, &DataType::Utf8);
                return self.expect(&it.right, &DataType::Utf8);
            }
            Expr::InList(it) if is_uuid(&it.expr) => it.list.iter().collect(),
            _ => Vec::new(),
        };
        operands.into_iter().for_each(|operand| self.expect(operand, &Described::UUID));
    }

    fn add_expr(&mut self, expr: &Expr, schema: &DFSchema) {
        match expr {
            Expr::Placeholder(placeholder) => {
                placeholder.field.iter().for_each(|field| self.expect(expr, field.data_type()));
            }
            Expr::Cast(cast) => self.add_cast(&cast.expr, cast.field.data_type()),
            Expr::TryCast(cast) => self.add_cast(&cast.expr, cast.field.data_type()),
            Expr::ScalarFunction(call)
                if [TextFormat::Json, TextFormat::Jsonb]
                    .map(array_cast_name)
                    .contains(&call.name()) =>
            {
                let list = DataType::new_list(DataType::Utf8, true);
                call.args.iter().for_each(|operand| self.add_cast(operand, &list));
            }
            Expr::WindowFunction(call) => {
                let count = match call.fun.name() {
                    "ntile" => call.params.args.first(),
                    "lag" | "lead" | "nth_value" => call.params.args.get(1),
                    _ => None,
                };
                count.into_iter().for_each(|it| self.expect(it, &DataType::Int64));
            }
            Expr::Not(operand) => self.expect(operand, &DataType::Boolean),
            Expr::BinaryExpr(binary) if binary.op == Operator::StringConcat => {}
            Expr::BinaryExpr(binary) => self.unify(&[&binary.left, &binary.right], schema),
            Expr::Between(range) => self.unify(&[&range.expr, &range.low, &range.high], schema),
            Expr::InList(list) => {
                let operands: Vec<&Expr> = [&*list.expr].into_iter().chain(&list.list).collect();
                self.unify(&operands, schema);
            }
            Expr::Case(case) => {
                let results = case.when_then_expr.iter().map(|(_, then)| then);
                let results: Vec<&Expr> = results.chain(&case.else_expr).map(|it| &**it).collect();
                self.unify(&results, schema);
                for (when, _) in &case.when_then_expr {
                    match &case.expr {
                        Some(operand) => self.unify(&[operand, when], schema),
                        None => self.expect(when, &DataType::Boolean),
                    }
                }
            }
            Expr::ScalarFunction(call)
                if matches!(call.name(), "coalesce" | "greatest" | "least" | "nullif") =>
            {
                self.unify(&call.args.iter().collect::<Vec<_>>(), schema);
            }
            Expr::ScalarFunction(call) if vector::takes_vectors(call, schema) => {
                call.args.iter().for_each(|arg| self.expect(arg, &vector::any_type()));
            }
            Expr::ScalarFunction(call) => {
                if let Some(function) = Unresolved::of(&call.func) {
                    self.add_arguments(function, &call.args, schema);
                }
            }
            _ => {}
        }
    }

    /// Gives the parameters of a library function the types that it declares.
    fn add_arguments(&mut self, call: &Unresolved, args: &[Expr], schema: &DFSchema) {
        let name = call.function;
        if TAKE_TEXT.contains(&name) || (call.built_in.is_some() && name != "arraycontains") {
            return;
        }
        let types = args.iter().map(|arg| match (arg.get_type(schema), self.parameter(arg)) {
            (Ok(DataType::Utf8), _) if arg.as_literal().is_some() => Type::Unknown,
            (Ok(data_type), None) => Type::of(&data_type, None),
            _ => Type::Unknown,
        });
        let Some(function) = resolve(name, &Vec::from_iter(types)) else { return };
        for (arg, to) in args.iter().zip(function.parameters().map(Type::data_type)) {
            // Text is the default, which another use of the parameter may replace.
            if !to.is_string() {
                self.expect(arg, &to);
            }
        }
    }

    /// Returns the number of the parameter that an expression is.
    fn parameter(&self, expr: &Expr) -> Option<usize> {
        let (inner, is_cast) = match expr {
            Expr::Cast(cast) => (&*cast.expr, true),
            other => (other, false),
        };
        let Expr::Placeholder(placeholder) = inner else { return None };
        number_of(&placeholder.id).filter(|number| self.wrapped.contains(number) == is_cast)
    }

    fn add_cast(&mut self, operand: &Expr, to: &DataType) {
        if let Some(number) = self.parameter(operand) {
            self.cast.entry(number).or_insert_with(|| to.clone());
        }
    }

    fn expect(&mut self, expr: &Expr, data_type: &DataType) {
        if let Some(number) = self.parameter(expr).filter(|_| !data_type.is_null()) {
            self.context.entry(number).or_insert_with(|| data_type.clone());
        }
    }

    /// Gives the parameters among operands the type of the first other operand that has one.
    fn unify(&mut self, operands: &[&Expr], schema: &DFSchema) {
        let (parameters, others): (Vec<&Expr>, Vec<&Expr>) =
            operands.iter().copied().partition(|operand| self.parameter(operand).is_some());
        if parameters.is_empty() {
            return;
        }
        let mut types = others.iter().filter_map(|other| other.get_type(schema).ok());
        if let Some(data_type) = types.find(|data_type| !data_type.is_null()) {
            parameters.iter().for_each(|parameter| self.expect(parameter, &data_type));
        }
    }
}
