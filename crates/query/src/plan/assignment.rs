//! Marks the values of `INSERT` and `UPDATE` that must be converted for their column one by one.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions are constants")]

use crate::parse::build::text;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::sql::sqlparser::ast::{
    DataType as SqlType, Expr, GroupByExpr, Query, SelectItem, SetExpr, UnaryOperator, Value,
};

use alluvium_sql::{SINGLE_VALUE, is_set_function};

use crate::parse::calls::call;
use crate::parse::walk::Walk as _;
use crate::semantics::ASSIGN;
use crate::vector::is_vector;

/// The digits that survive the way through a double.
const DOUBLE_DIGITS: usize = 15;

/// Marks the source of an `INSERT` into `columns`.
pub(crate) fn mark_source(source: &mut Query, columns: &[&Field]) {
    match source.body.as_mut() {
        SetExpr::Values(values) => {
            for (index, column) in columns.iter().enumerate() {
                let cells: Vec<&Expr> =
                    values.rows.iter().filter_map(|row| row.get(index)).collect();
                let to = marked_type(column.data_type(), &cells);
                if let Some(to) = to.filter(|_| !have_one_type(&cells, column)) {
                    for cell in values.rows.iter_mut().filter_map(|row| row.get_mut(index)) {
                        *cell = call(
                            ASSIGN,
                            vec![cell.clone(), text(column.name()), text(&to.to_string())],
                        );
                    }
                }
            }
            if let [only] = values.rows.as_mut_slice() {
                only.iter_mut().zip(columns).for_each(|(value, column)| mark_value(value, column));
            }
        }
        // Other clauses may refer to an item by its text or its position.
        SetExpr::Select(select)
            if source.order_by.is_none()
                && select.projection.len() == columns.len()
                && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty()) =>
        {
            for (item, column) in select.projection.iter_mut().zip(columns) {
                if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = item
                {
                    match column.data_type().is_nested() && function_of(expr) == "generate_series" {
                        true => mark_single(expr, column),
                        false => mark_value(expr, column),
                    }
                }
            }
        }
        _ => {}
    }
}

/// Returns the type that a mark names for the cells of a column, if they can have one.
fn marked_type(to: &DataType, cells: &[&Expr]) -> Option<DataType> {
    match to {
        _ if !to.is_nested() || is_vector(to) => Some(to.clone()),
        // Text and arrays have no common type. The text of a type cannot hold a field id.
        DataType::List(element)
            if cells
                .iter()
                .any(|cell| matches!(cell, Expr::Value(it) if it.value != Value::Null)) =>
        {
            Some(DataType::new_list(marked_type(element.data_type(), cells)?, true))
        }
        _ => None,
    }
}

/// Marks a value that may be an exact number, unless its column holds doubles.
fn mark_value(value: &mut Expr, column: &Field) {
    let to = column.data_type();
    let is_exact = (to.is_numeric() || to.is_string()) && *to != DataType::Float64;
    if is_exact && value.any_expr(|part| matches!(shape(part), Shape::Fraction { .. })) {
        *value = call(ASSIGN, vec![value.clone()]);
    }
}

/// Marks the value of one row, which is computed in a select list but must not add rows to that.
pub(crate) fn mark_single(value: &mut Expr, column: &Field) {
    if value.any_expr(|part| is_set_function(&function_of(part))) {
        *value = call(SINGLE_VALUE, vec![value.clone()]);
    }
    mark_value(value, column);
}

fn function_of(value: &Expr) -> String {
    let Expr::Function(call) = value else { return String::new() };
    call.name
        .0
        .last()
        .and_then(|it| it.as_ident())
        .map(|it| it.value.to_lowercase())
        .unwrap_or_default()
}

#[derive(Debug, PartialEq, Eq)]
enum Shape<'a> {
    Null,
    Text,
    Boolean,
    Integer { is_short: bool },
    Fraction { is_short: bool },
    Cast(&'a SqlType),
    Other,
}

fn shape(value: &Expr) -> Shape<'_> {
    match value {
        Expr::Value(value) => match &value.value {
            Value::Null => Shape::Null,
            Value::SingleQuotedString(_)
            | Value::EscapedStringLiteral(_)
            | Value::DollarQuotedString(_) => Shape::Text,
            Value::Boolean(_) => Shape::Boolean,
            Value::Number(text, _) => {
                let is_short = text.bytes().filter(u8::is_ascii_digit).count() <= DOUBLE_DIGITS;
                match text.parse::<i64>() {
                    Ok(_) => Shape::Integer { is_short },
                    Err(_) => Shape::Fraction { is_short },
                }
            }
            _ => Shape::Other,
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } if matches!(**expr, Expr::Value(_)) => {
            shape(expr)
        }
        Expr::Cast { data_type: SqlType::BigInt(_), .. } => Shape::Integer { is_short: false },
        Expr::Cast { data_type, .. } => Shape::Cast(data_type),
        _ => Shape::Other,
    }
}

/// Returns whether the cells of a column lose nothing in their common type.
fn have_one_type(cells: &[&Expr], column: &Field) -> bool {
    let shapes = || cells.iter().map(|cell| shape(cell)).filter(|shape| *shape != Shape::Null);
    let is_short = |shape| {
        matches!(shape, Shape::Integer { is_short: true } | Shape::Fraction { is_short: true })
    };
    let to = column.data_type();
    match shapes().next() {
        _ if cells.len() == 1 => true,
        _ if (*to == DataType::Float64 || to.is_decimal()) && shapes().all(is_short) => true,
        None => true,
        Some(Shape::Integer { .. }) => shapes().all(|shape| matches!(shape, Shape::Integer { .. })),
        Some(Shape::Fraction { .. } | Shape::Other) => false,
        Some(first) => shapes().all(|shape| shape == first),
    }
}
