//! Which text in a plan is a `uuid`, `json` or `jsonb`.
//!
//! DataFusion sees only text: field metadata does not survive all of its rewrites. The format of a
//! value is found by following it back to a column or a function.

use super::documents::Documents;
use alluvium_types::Dialect;
use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    EmptyRelation, Expr, LogicalPlan, Operator, TableScan, WindowFunctionDefinition, lit,
};

use alluvium_functions::result_formats;
use alluvium_rows::formatted::{canonical_text, format_of, marked};
use alluvium_types::TextFormat;

use super::rewrite::{edit_expressions, edit_up, is_comparison, replace, type_of};
use crate::functions::aggregate::Aggregate;
use crate::functions::json;
use crate::functions::scalar::Unresolved;

/// The functions whose result consists of values of their first argument.
const SELECTORS: &str = "array_agg array_append array_concat array_element array_fill array_remove \
    array_replace array_slice first_value last_value mode nth_value or_empty percentile_disc \
    trim_array array_slices flatten without_ids";

#[derive(Clone, Copy)]
pub(crate) struct Formats {
    /// Returns the format of a table's column.
    pub(crate) of_scan: fn(Self, &TableScan, &str) -> Option<TextFormat>,
    /// The format of an argument is also followed through arrays and window functions, and past
    /// literals. That of a result is not: `lag(document)` is text in the default dialect.
    pub(crate) is_argument: bool,
}

impl Formats {
    pub(crate) const WITHOUT_TABLES: Self = Self { of_scan: |_, _, _| None, is_argument: false };

    pub(crate) fn of_argument(self, expr: &Expr, inputs: &[&LogicalPlan]) -> Option<TextFormat> {
        Self { is_argument: true, ..self }.of_expr(expr, inputs)
    }

    pub(crate) fn of_output(self, plan: &LogicalPlan, nth: usize) -> Option<TextFormat> {
        let inputs = plan.inputs();
        let (qualifier, field) = plan.schema().iter().nth(nth)?;
        let by_name = || self.of_column(&Column::from((qualifier, field)), &inputs);
        // Aggregates and window functions give the last columns.
        let computed = |exprs: &[Expr]| {
            let place = (nth + exprs.len()).checked_sub(plan.schema().fields().len());
            place.map_or_else(by_name, |place| self.of_expr(&exprs[place], &inputs))
        };
        match (plan, self.is_argument) {
            (LogicalPlan::TableScan(scan), _) => (self.of_scan)(self, scan, field.name()),
            (LogicalPlan::EmptyRelation(_), _) => format_of(field),
            (LogicalPlan::Projection(node), _) => self.of_expr(node.expr.get(nth)?, &inputs),
            (LogicalPlan::Values(node), _) => {
                self.common(node.values.iter().filter_map(|row| row.get(nth)), &[])
            }
            (LogicalPlan::SubqueryAlias(_) | LogicalPlan::Subquery(_), _)
            | (LogicalPlan::RecursiveQuery(_), true) => self.of_output(inputs.first()?, nth),
            (LogicalPlan::Unnest(node), _) => {
                self.of_output(&node.input, *node.dependency_indices.get(nth)?)
            }
            (LogicalPlan::Union(_), _) => {
                let typed = inputs
                    .iter()
                    .filter(|input| !(self.is_argument && is_untyped_output(input, nth)));
                let mut formats = typed.map(|input| self.of_output(input, nth));
                formats.next()?.filter(|first| formats.all(|other| other == Some(*first)))
            }
            (LogicalPlan::Aggregate(node), _) => match node.group_expr.get(nth) {
                Some(key) if self.is_argument && !matches!(key, Expr::GroupingSet(_)) => {
                    self.of_expr(key, &inputs)
                }
                _ => computed(&node.aggr_expr),
            },
            (LogicalPlan::Window(node), _) => computed(&node.window_expr),
            _ => by_name(),
        }
    }

    fn of_column(self, column: &Column, inputs: &[&LogicalPlan]) -> Option<TextFormat> {
        let place = |schema: &DFSchema| schema.maybe_index_of_column(column);
        let (input, nth) = inputs.iter().find_map(|input| Some((input, place(input.schema())?)))?;
        let data_type = input.schema().field(nth).data_type();
        let has_text = data_type.is_string() || (self.is_argument && data_type.is_nested());
        has_text.then(|| self.of_output(input, nth))?
    }

    pub(crate) fn of_expr(self, expr: &Expr, inputs: &[&LogicalPlan]) -> Option<TextFormat> {
        match expr {
            Expr::Alias(alias) => self.of_expr(&alias.expr, inputs),
            Expr::Column(column) => self.of_column(column, inputs),
            Expr::ScalarVariable(field, _) => format_of(field),
            Expr::ScalarSubquery(scalar) => self.of_output(&scalar.subquery, 0),
            Expr::Case(case) => {
                let results =
                    case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
                self.common(results.map(AsRef::as_ref), inputs)
            }
            Expr::BinaryExpr(it) if it.op == Operator::StringConcat => {
                json::is_concatenation(it, &|side| self.of_argument(side, inputs))
                    .then_some(TextFormat::Jsonb)
            }
            Expr::ScalarFunction(call) if !self.is_argument && json::is_array_cast(call.name()) => {
                None
            }
            Expr::ScalarFunction(call) => json::declared_format(expr)
                .or_else(|| self.of_call(call.name(), &call.args, inputs)),
            Expr::AggregateFunction(call) => {
                self.of_call(call.func.name(), &call.params.args, inputs)
            }
            Expr::WindowFunction(call) => self.of_call(call.fun.name(), &call.params.args, inputs),
            _ => None,
        }
    }

    fn of_call(self, name: &str, args: &[Expr], inputs: &[&LogicalPlan]) -> Option<TextFormat> {
        let first = || self.of_argument(args.first()?, inputs);
        match (name, self.is_argument) {
            ("coalesce" | "nullif", _) | ("greatest" | "least" | "make_array", true) => {
                self.common(args.iter(), inputs)
            }
            ("lag" | "lead", true) => self.common(args.iter().step_by(2), inputs),
            ("only_row", _) => first(),
            (_, true) if SELECTORS.split(' ').any(|it| it == name) => first(),
            _ => {
                let preferred = result_formats(name).next()?;
                first()
                    .filter(|first| result_formats(name).any(|it| it == *first))
                    .or(Some(preferred))
            }
        }
    }

    /// Returns the format that all of some alternatives have, other than those without a type.
    fn common<'a>(
        self,
        values: impl Iterator<Item = &'a Expr>,
        inputs: &[&LogicalPlan],
    ) -> Option<TextFormat> {
        let values = values.filter(|it| match self.is_argument {
            false => !it.as_literal().is_some_and(|value| value.is_null()),
            true => !json::is_untyped(it),
        });
        let mut formats = values.map(|value| self.of_expr(value, inputs));
        formats.next()?.filter(|first| formats.all(|other| other == Some(*first)))
    }

    pub(crate) fn coerce_plan(self, plan: LogicalPlan) -> PlanResult<Transformed<LogicalPlan>> {
        let is_candidate = |expr: &Expr| match expr {
            Expr::BinaryExpr(it) => {
                it.op == Operator::StringConcat || is_string(&it.left) || is_string(&it.right)
            }
            Expr::InList(_) | Expr::ScalarSubquery(_) => true,
            Expr::Cast(it) => it.field.data_type().is_integer(),
            Expr::ScalarFunction(call) if call.name() == "pg_typeof" => true,
            _ => is_library_call(expr),
        };
        plan.map_children(|input| self.coerce_plan(input))?.transform_data(|node| {
            let mut has_candidate = false;
            node.apply_expressions(|expr| {
                has_candidate |= expr.exists(|it| Ok(is_candidate(it)))?;
                Ok(TreeNodeRecursion::Continue)
            })?;
            if !has_candidate {
                return Ok(Transformed::no(node));
            }
            let inputs = Vec::from_iter(node.inputs().into_iter().cloned());
            let inputs = Vec::from_iter(&inputs);
            let cast = |text, format| json::cast(format).call(vec![text]);
            node.map_subqueries(|it| self.coerce_plan(it))?.transform_data(|node| {
                edit_expressions(node, &mut |expr| {
                    edit_up(expr, &mut |it| Ok(self.coerce(it, &inputs, cast)))
                })
            })
        })
    }

    /// Casts each literal that is compared with a formatted value, and marks the JSON arguments of
    /// the function library.
    fn coerce(
        self,
        expr: &mut Expr,
        inputs: &[&LogicalPlan],
        cast: fn(Expr, TextFormat) -> Expr,
    ) -> bool {
        if let Some(name) = self.type_name(expr, inputs) {
            *expr = lit(name);
            return true;
        }
        let is_call = is_library_call(expr)
            || (matches!(expr, Expr::BinaryExpr(_)) && self.of_expr(expr, inputs).is_some());
        let mut operands: Vec<&mut Expr> = match expr {
            Expr::BinaryExpr(it) if is_call || is_comparison(it.op) => {
                vec![&mut it.left, &mut it.right]
            }
            Expr::InList(it) => [it.expr.as_mut()].into_iter().chain(&mut it.list).collect(),
            Expr::ScalarFunction(call) if is_call => call.args.iter_mut().collect(),
            Expr::AggregateFunction(call) if is_call => call.params.args.iter_mut().collect(),
            Expr::WindowFunction(call) if is_call => call.params.args.iter_mut().collect(),
            // A number in a document is rounded, and one in a text is not.
            Expr::Cast(it)
                if it.field.data_type().is_integer()
                    && self.of_expr(&it.expr, inputs) == Some(TextFormat::Jsonb) =>
            {
                replace(&mut it.expr, |text| {
                    datafusion::logical_expr::cast(text, DataType::Decimal128(38, 0))
                });
                return true;
            }
            _ => return false,
        };
        if is_call {
            return operands
                .into_iter()
                .fold(false, |is_changed, it| self.mark(it, inputs) | is_changed);
        }
        let Some(format) = operands.iter().find_map(|it| self.of_expr(it, inputs)) else {
            return false;
        };
        operands.retain(|it| is_string(it));
        operands.iter_mut().for_each(|it| replace(it, |text| cast(text, format)));
        !operands.is_empty()
    }

    /// Returns the result of `pg_typeof` for a value with a format.
    fn type_name(self, expr: &Expr, inputs: &[&LogicalPlan]) -> Option<String> {
        let Expr::ScalarFunction(call) = expr else { return None };
        let value = call.args.first().filter(|_| call.name() == "pg_typeof")?;
        let name = self.of_argument(value, inputs)?.name();
        Some(format!(
            "{name}{}",
            if type_of(value, &merge_schema(inputs)).is_list() { "[]" } else { "" }
        ))
    }

    fn mark(self, argument: &mut Expr, inputs: &[&LogicalPlan]) -> bool {
        let format = (!is_library_call(argument)).then(|| self.of_argument(argument, inputs));
        let Some(format) = format.flatten().filter(|it| *it != TextFormat::Uuid) else {
            return false;
        };
        let data_type = type_of(argument, &merge_schema(inputs));
        if data_type.is_null() {
            return false;
        }
        // Unless it has the format as a result too, some of its values are unchecked text.
        let function = match (data_type, self.of_expr(argument, inputs)) {
            (DataType::List(of), _) if of.data_type().is_string() => json::array_cast(format),
            (text, None) if text.is_string() => json::cast(format),
            (data_type, _) => json::mark(data_type, format),
        };
        replace(argument, |value| function.call(vec![value]));
        true
    }
}

/// Marks the text columns that have a format.
pub(crate) fn with_marks(
    columns: &Schema,
    format_of: &dyn Fn(&str) -> Option<TextFormat>,
) -> Schema {
    let fields = columns.fields().iter().map(|it| {
        let format = it.data_type().is_string().then(|| format_of(it.name())).flatten();
        format.map_or_else(|| Arc::clone(it), |format| marked(it.as_ref().clone(), format).into())
    });
    Schema::new(Vec::from_iter(fields))
}

/// Marks the text columns that have a declared type.
pub(crate) fn with_declared_types(columns: &Schema, declared: &BTreeMap<String, String>) -> Schema {
    let mut fields = columns.fields().to_vec();
    for field in fields.iter_mut().filter(|it| it.data_type().is_string()) {
        if let Some(name) = declared.get(field.name()) {
            let marks = Arc::make_mut(field).metadata_mut();
            marks.insert(alluvium_sql::DECLARED_TYPE.to_owned(), name.clone());
        }
    }
    Schema::new(fields)
}

/// Coerces a condition over marked columns. A stored view may compare one with a literal
/// that lacks its format, so such a comparison stays one of texts.
pub(crate) fn coerce_condition(
    expr: &mut Expr,
    columns: &DFSchema,
    dialect: Dialect,
) -> PlanResult<bool> {
    let schema = Arc::new(columns.clone());
    let table = LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema });
    let formats = Formats::WITHOUT_TABLES;
    let normalized = |text: Expr, format| {
        let written = text.as_literal().and_then(|it| it.try_as_str()?);
        written.and_then(|it| canonical_text(it, format).ok()).map_or(text, lit)
    };
    edit_up(expr, &mut |part| {
        Ok(formats.coerce(part, &[&table], normalized)
            | Documents { formats, dialect }.compare(part, &[&table]))
    })
}

fn is_untyped_output(plan: &LogicalPlan, nth: usize) -> bool {
    let LogicalPlan::Projection(node) = plan else { return false };
    match &node.expr[nth] {
        Expr::Alias(alias) => json::is_untyped(&alias.expr),
        other => json::is_untyped(other),
    }
}

fn is_string(expr: &Expr) -> bool {
    expr.as_literal().is_some_and(|value| value.data_type().is_string())
}

fn is_library_call(expr: &Expr) -> bool {
    let aggregate = match expr {
        Expr::ScalarFunction(call) => return Unresolved::of(&call.func).is_some(),
        Expr::AggregateFunction(call) => &call.func,
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(aggregate) => aggregate,
            WindowFunctionDefinition::WindowUDF(_) => return false,
        },
        _ => return false,
    };
    Aggregate::unresolved(aggregate).is_some()
}
