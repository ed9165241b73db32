//! What `jsonb` values are compared, sorted, joined and grouped by.
//!
//! Their text is canonical except for the zeros that end a fraction. Its order is PostgreSQL's only
//! in that dialect.

use std::sync::Arc;

use alluvium_rows::cast::cast;
use alluvium_rows::formatted::{Json, parsed};
use alluvium_types::{Dialect, TextFormat};
use arrow::array::{ArrayRef, AsArray as _, BinaryArray};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use datafusion::common::tree_node::{Transformed, TreeNode as _, TreeNodeRecursion};
use datafusion::error::Result as PlanResult;
use datafusion::functions_aggregate::min_max::min;
use datafusion::logical_expr::expr::Sort;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Aggregate, Distinct, Expr, LogicalPlan, Operator, ident};

use super::formats::Formats;
use super::function::Function;
use super::rewrite::{
    columns, compared, edit_expressions, edit_named, edit_up, project, replace, type_of,
};
use crate::functions::json;

/// How deep a document is compared by value. No stored one nests deeper.
const DEPTH_MAX: usize = 128;

/// Replaces the documents of a plan by their keys where they are compared.
#[derive(Clone, Copy)]
pub(crate) struct Documents {
    pub(crate) formats: Formats,
    pub(crate) dialect: Dialect,
}

impl Documents {
    pub(crate) fn compare_in(self, plan: LogicalPlan) -> PlanResult<LogicalPlan> {
        Ok(plan.transform_up_with_subqueries(|node| self.node(node))?.data)
    }

    fn node(self, mut node: LogicalPlan) -> PlanResult<Transformed<LogicalPlan>> {
        let is_jsonb = |part: &Expr| Ok(self.is_jsonb(part, &node.inputs()));
        let reads_one = match &node {
            LogicalPlan::Distinct(Distinct::All(input)) => {
                columns(input).iter().any(|it| self.is_jsonb(it, &[input]))
            }
            _ => node.apply_expressions(|it| Ok(stop_if(it.exists(is_jsonb)?)))? == stop_if(true),
        };
        if !reads_one {
            return Ok(Transformed::no(node));
        }
        let inputs = Vec::from_iter(node.inputs().into_iter().cloned());
        let inputs = Vec::from_iter(&inputs);
        node = edit_expressions(node, &mut |expr| {
            edit_up(expr, &mut |it| Ok(self.compare(it, &inputs)))
        })?
        .data;
        match &mut node {
            LogicalPlan::Sort(sort) => _ = self.sort(&mut sort.expr, &inputs),
            LogicalPlan::Join(join) => {
                for (left, right) in &mut join.on {
                    self.key(vec![left, right], false, &inputs);
                }
            }
            LogicalPlan::Distinct(Distinct::All(input)) => {
                node =
                    self.group(Aggregate::try_new(Arc::clone(input), columns(input), Vec::new())?)?;
            }
            LogicalPlan::Aggregate(aggregate) => node = self.group(aggregate.clone())?,
            _ => {}
        }
        Ok(Transformed::yes(node))
    }

    fn is_jsonb(self, value: &Expr, inputs: &[&LogicalPlan]) -> bool {
        self.formats.of_argument(value, inputs) == Some(TextFormat::Jsonb)
            && type_of(value, &merge_schema(inputs)).is_string()
    }

    pub(super) fn compare(self, expr: &mut Expr, inputs: &[&LogicalPlan]) -> bool {
        use Operator::{Gt, GtEq, Lt, LtEq};
        let each = |all: &mut [Expr]| {
            all.iter_mut().fold(false, |any, it| self.key(vec![it], false, inputs) | any)
        };
        match expr {
            Expr::Between(it) => {
                self.key(vec![&mut it.expr, &mut it.low, &mut it.high], true, inputs)
            }
            Expr::BinaryExpr(it) if matches!(it.op, Lt | LtEq | Gt | GtEq) => {
                self.key(compared(expr), true, inputs)
            }
            Expr::WindowFunction(it) => {
                each(&mut it.params.partition_by) | self.sort(&mut it.params.order_by, inputs)
            }
            Expr::AggregateFunction(it) if it.params.distinct => {
                it.func.name() == "count" && each(&mut it.params.args)
            }
            Expr::AggregateFunction(it) => {
                !it.func.supports_within_group_clause()
                    && self.sort(&mut it.params.order_by, inputs)
            }
            _ => self.key(compared(expr), false, inputs),
        }
    }

    fn sort(self, keys: &mut [Sort], inputs: &[&LogicalPlan]) -> bool {
        keys.iter_mut().fold(false, |any, key| self.key(vec![&mut key.expr], true, inputs) | any)
    }

    /// Replaces values that are compared with each other, if all are documents.
    fn key(self, values: Vec<&mut Expr>, needs_order: bool, inputs: &[&LogicalPlan]) -> bool {
        let are_documents = values.iter().any(|it| self.is_jsonb(it, inputs))
            && values.iter().all(|it| self.is_jsonb(it, inputs) || json::is_untyped(it));
        let key = Key { is_by_value: needs_order && self.dialect == Dialect::Postgresql };
        for value in values.into_iter().filter(|_| are_documents) {
            if value.as_literal().is_some() {
                replace(value, |text| json::cast(TextFormat::Jsonb).call(vec![text]));
            }
            replace(value, |document| key.call(vec![document]));
        }
        are_documents
    }

    /// Groups by keys. A group shows one of its documents.
    fn group(self, mut aggregate: Aggregate) -> PlanResult<LogicalPlan> {
        let before = LogicalPlan::Aggregate(aggregate.clone());
        // `grouping` finds a key by its expression.
        if aggregate.aggr_expr.iter().any(|it| matches!(it.clone().unalias(), Expr::AggregateFunction(call) if call.func.name() == "grouping")) { return Ok(before); }
        let mut shown = columns(&before);
        for (nth, group) in aggregate.group_expr.iter_mut().enumerate() {
            let (value, name) = (group.clone().unalias(), format!("__document_{nth}"));
            if self.is_jsonb(&value, &[&aggregate.input]) {
                *group = Key { is_by_value: false }
                    .call(vec![value.clone()])
                    .alias(format!("__key_{nth}"));
                aggregate.aggr_expr.push(min(value).alias(&name));
                edit_named(&mut shown[nth], &mut |column| {
                    *column =
                        json::mark(DataType::Utf8, TextFormat::Jsonb).call(vec![ident(&name)]);
                    Ok(true)
                })?;
            }
        }
        if shown == columns(&before) {
            return Ok(before);
        }
        Ok(Arc::unwrap_or_clone(project(
            shown,
            LogicalPlan::Aggregate(aggregate).recompute_schema()?.into(),
        )?))
    }
}

fn stop_if(is_found: bool) -> TreeNodeRecursion {
    if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Key {
    /// Whether keys are ordered by type and value, or else as text.
    is_by_value: bool,
}

impl Function for Key {
    const NAME: &'static str = "jsonb_key";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Binary
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let key = |text: &str| {
            let mut key = Vec::with_capacity(text.len());
            match text {
                _ if !self.is_by_value => write_trimmed(text, &mut key),
                // In PostgreSQL it precedes all other documents.
                "[]" => {}
                _ => write_ordered(text, 0, &mut key).map_err(ArrowError::ParseError)?,
            }
            Ok::<_, ArrowError>(key)
        };
        let texts = cast(&args[0], &DataType::Utf8)?;
        let keys = texts.as_string::<i32>().iter().map(|it| it.map(key).transpose());
        Ok(Arc::new(keys.collect::<Result<BinaryArray, _>>()?))
    }
}

/// Writes a document without the zeros that end its fractions.
fn write_trimmed(text: &str, out: &mut Vec<u8>) {
    let (mut bytes, mut is_quoted) = (text.bytes().peekable(), false);
    while let Some(byte) = bytes.next() {
        out.push(byte);
        match byte {
            b'"' => is_quoted = !is_quoted,
            b'\\' => out.extend(bytes.next()),
            b'.' if !is_quoted => {
                out.extend(std::iter::from_fn(|| bytes.next_if(u8::is_ascii_digit)));
                while out.pop_if(|it| *it == b'0').is_some() {}
                out.pop_if(|it| *it == b'.');
            }
            _ => {}
        }
    }
}

/// Writes bytes that sort as null, strings, numbers, booleans, arrays and objects. Of two arrays or
/// objects, the shorter comes first.
fn write_ordered(text: &str, depth: usize, out: &mut Vec<u8>) -> Result<(), String> {
    if DEPTH_MAX < depth {
        return Err(format!("a jsonb value nests deeper than {DEPTH_MAX} levels"));
    }
    let (rank, mut members) = match Json::of(parsed(text)?)? {
        Json::Array(items) => (6, Vec::from_iter(items.into_iter().map(|it| (String::new(), it)))),
        Json::Object(members) => (7, Vec::from_iter(members)),
        scalar => {
            match scalar {
                Json::Text(text) => out.extend([&[1], text.as_bytes(), &[0]].concat()),
                Json::Scalar("null") => out.push(0),
                Json::Scalar("false") => out.push(4),
                Json::Scalar("true") => out.push(5),
                _ => write_number(text, out),
            }
            return Ok(());
        }
    };
    out.push(rank);
    out.extend(members.len().to_be_bytes());
    members.sort_by_key(|(key, _)| key.len());
    members.into_iter().try_for_each(|(key, value)| {
        out.extend(key.bytes().chain([0]));
        write_ordered(value.get(), depth + 1, out)
    })
}

fn write_number(text: &str, out: &mut Vec<u8>) {
    let size = text.trim_start_matches('-');
    let (whole, fraction) = size.split_once('.').unwrap_or((size, ""));
    let digits = whole.bytes().chain(fraction.trim_end_matches('0').bytes()).chain([0]);
    let (rank, flip) = if size == text { (3, 0) } else { (2, u8::MAX) };
    out.push(rank);
    out.extend(whole.len().to_be_bytes().into_iter().chain(digits).map(|it| it ^ flip));
}
