//! Which text in a plan is a `uuid`, `json` or `jsonb`.
//!
//! DataFusion sees only text: field metadata does not survive all of its rewrites. The format of a
//! value is found by following it back to a column or a function, and is attached to the result.

#![expect(clippy::wildcard_enum_match_arm, reason = "few nodes and expressions keep a format")]

use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::common::{Column, DFSchema};
use datafusion::datasource::source_as_provider;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, TableScan};

use alluvium_rows::formatted::marked;
use alluvium_types::{DataType, TextFormat};

use crate::functions::json;
use crate::scan::DatasetTable;
use crate::semantics::is_comparison;
use crate::view::ViewTable;
use crate::view::query::QueryViewTable;

/// Returns the columns of a result with the formats that its plan gives them.
pub(crate) fn with_formats(columns: &SchemaRef, plan: &LogicalPlan) -> SchemaRef {
    let fields = columns.fields().iter().enumerate().map(|(nth, field)| {
        let format = field.data_type().is_string().then(|| of_output(plan, nth)).flatten();
        format.map_or_else(|| Arc::clone(field), |it| Arc::new(marked(field.as_ref().clone(), it)))
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), columns.metadata().clone()))
}

fn of_output(plan: &LogicalPlan, nth: usize) -> Option<TextFormat> {
    let inputs = plan.inputs();
    match plan {
        LogicalPlan::TableScan(scan) => of_scan(scan, plan.schema().fields().get(nth)?.name()),
        LogicalPlan::Projection(node) => of_expr(node.expr.get(nth)?, &inputs),
        LogicalPlan::Distinct(Distinct::On(node)) => of_expr(node.select_expr.get(nth)?, &inputs),
        LogicalPlan::Values(node) => common(node.values.iter().filter_map(|row| row.get(nth)), &[]),
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Subquery(_) => of_output(inputs.first()?, nth),
        LogicalPlan::Union(_) => {
            let mut formats = inputs.iter().map(|input| of_output(input, nth));
            formats.next()?.filter(|first| formats.all(|other| other == Some(*first)))
        }
        _ => {
            let (qualifier, field) = plan.schema().iter().nth(nth)?;
            of_column(&Column::from((qualifier, field)), &inputs)
        }
    }
}

fn of_scan(scan: &TableScan, column: &str) -> Option<TextFormat> {
    let (mut table, mut column) = (source_as_provider(&scan.source).ok()?, column.to_owned());
    while let Some(view) = table.downcast_ref::<ViewTable>() {
        (column, table) = (view.source_of(&column)?.to_owned(), Arc::clone(view.base()));
    }
    if let Some(view) = table.downcast_ref::<QueryViewTable>() {
        return of_output(&view.plan, table.schema().index_of(&column).ok()?);
    }
    match table.downcast_ref::<DatasetTable>()?.dataset().schema.field(&column)?.data_type {
        DataType::Formatted(format) => Some(format),
        _ => None,
    }
}

fn of_column(column: &Column, inputs: &[&LogicalPlan]) -> Option<TextFormat> {
    let place = |schema: &DFSchema| schema.maybe_index_of_column(column);
    let (input, nth) = inputs.iter().find_map(|input| Some((input, place(input.schema())?)))?;
    input.schema().field(nth).data_type().is_string().then(|| of_output(input, nth))?
}

pub(crate) fn of_expr(expr: &Expr, inputs: &[&LogicalPlan]) -> Option<TextFormat> {
    match expr {
        Expr::Alias(alias) => of_expr(&alias.expr, inputs),
        Expr::Column(column) => of_column(column, inputs),
        Expr::ScalarSubquery(scalar) => of_output(&scalar.subquery, 0),
        Expr::Case(case) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            common(results.map(AsRef::as_ref), inputs)
        }
        Expr::ScalarFunction(call) if matches!(call.name(), "coalesce" | "nullif") => {
            common(call.args.iter(), inputs)
        }
        Expr::ScalarFunction(call) => {
            json::result_format(call.name(), || of_expr(call.args.first()?, inputs))
        }
        _ => None,
    }
}

/// Returns the format that all of some alternatives have, other than NULLs.
fn common<'a>(
    values: impl Iterator<Item = &'a Expr>,
    inputs: &[&LogicalPlan],
) -> Option<TextFormat> {
    let values = values.filter(|it| !it.as_literal().is_some_and(|value| value.is_null()));
    let mut formats = values.map(|value| of_expr(value, inputs));
    formats.next()?.filter(|first| formats.all(|other| other == Some(*first)))
}

/// Casts each literal that is compared with a formatted value, and marks JSON within other JSON.
pub(crate) fn coerce(plan: LogicalPlan) -> PlanResult<LogicalPlan> {
    let coerced = plan.transform_up_with_subqueries(|node| {
        let is_candidate = |expr: &Expr| match expr {
            Expr::ScalarFunction(call) => json::is_builder(call.name()),
            _ => expr.as_literal().is_some_and(|value| value.data_type().is_string()),
        };
        let has_candidate = |expr: &Expr| expr.exists(|it| Ok(is_candidate(it))).is_ok_and(|is| is);
        if matches!(node, LogicalPlan::Values(_)) || !node.expressions().iter().any(has_candidate) {
            return Ok(Transformed::no(node));
        }
        let (names, inputs) =
            (NamePreserver::new(&node), Vec::from_iter(node.inputs().into_iter().cloned()));
        node.map_expressions(|expr| {
            let name = names.save(&expr);
            let coerced =
                expr.transform_up(|part| Ok(coerce_node(part, &Vec::from_iter(&inputs))))?;
            Ok(if coerced.transformed {
                coerced.update_data(|it| name.restore(it))
            } else {
                coerced
            })
        })
    });
    Ok(coerced?.data)
}

fn coerce_node(mut expr: Expr, inputs: &[&LogicalPlan]) -> Transformed<Expr> {
    let mut is_changed = false;
    let operands: Vec<&mut Expr> = match &mut expr {
        Expr::BinaryExpr(it) if is_comparison(it.op) => {
            vec![&mut it.left, &mut it.right]
        }
        Expr::InList(it) => [it.expr.as_mut()].into_iter().chain(&mut it.list).collect(),
        Expr::ScalarFunction(call) if json::is_builder(call.name()) => {
            let is_json =
                |it: &&mut Expr| of_expr(it, inputs).is_some_and(|it| it != TextFormat::Uuid);
            for argument in call.args.iter_mut().filter(is_json) {
                (*argument, is_changed) =
                    (json::embedded().call(vec![std::mem::take(argument)]), true);
            }
            Vec::new()
        }
        _ => Vec::new(),
    };
    if let Some(format) = operands.iter().find_map(|operand| of_expr(operand, inputs)) {
        for text in operands
            .into_iter()
            .filter(|it| it.as_literal().is_some_and(|it| it.data_type().is_string()))
        {
            (*text, is_changed) = (json::cast(format).call(vec![std::mem::take(text)]), true);
        }
    }
    Transformed::new_transformed(expr, is_changed)
}
