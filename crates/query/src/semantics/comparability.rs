//! Refuses to compare a date, time, timestamp or interval with a number.
//!
//! DataFusion would take the number for a count of days or other units, so that `day < 20200101`,
//! written without quotes, would be true for every date.

use std::ops::RangeInclusive;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;

use super::operand::{Operand, Scope};
use super::rewrite::type_of;
use crate::error::Error;
use crate::functions::QUALIFIER;

const MIXING: (&str, &str) = ("42804", "mixing");
/// The numbers that look like `YYYYMMDD`. As counts of days they are beyond the year 29000.
const WRITTEN_DATES: RangeInclusive<i64> = 10_000_101..=99_991_231;

impl Scope<'_> {
    /// Checks a call that compares its arguments, or their elements, with one another.
    pub(super) fn check_comparing_call(&self, expr: &Expr) -> PlanResult<()> {
        let Expr::ScalarFunction(call) = expr else { return check_cast(expr) };
        let count = match call.name().trim_start_matches(QUALIFIER) {
            "nvl2" => {
                let results = call.args.iter().skip(1).map(|it| type_of(it, &self.schema));
                return refuse_mixed(&Vec::from_iter(results), MIXING);
            }
            "greatest" | "least" | "nullif" => call.args.len(),
            "array_except" | "array_has" | "array_has_all" | "array_has_any"
            | "array_intersect" | "array_position" | "array_positions" | "array_remove"
            | "array_remove_all" | "array_remove_n" | "array_replace" | "array_replace_all"
            | "array_replace_n" => 2,
            _ => return Ok(()),
        };
        let types = call.args.iter().take(count).map(|it| type_of(it, &self.schema));
        check(&Vec::from_iter(types))
    }
}

/// Refuses `20200101::date`, which has the same effect as the comparison without the cast.
fn check_cast(expr: &Expr) -> PlanResult<()> {
    if let Expr::Cast(cast) = expr
        && *cast.field.data_type() == DataType::Date32
        && let Some(literal) = cast.expr.as_literal().filter(|it| it.data_type().is_integer())
        && let Ok(ScalarValue::Int64(Some(number))) = literal.cast_to(&DataType::Int64)
        && WRITTEN_DATES.contains(&number)
    {
        let message =
            format!("cannot cast the number {number} to a date; use quotes, as in '{number}'");
        return Err(Error::refused("42846", message).into());
    }
    Ok(())
}

/// Checks the types of values that are compared with one another.
pub(super) fn check<'a>(types: impl IntoIterator<Item = &'a DataType>) -> PlanResult<()> {
    refuse_mixed(types, ("42883", "comparing"))
}

/// Checks the results of a `CASE`, or a column of a union. A number would become a date there.
pub(super) fn check_alternatives(values: &[Operand<'_>]) -> PlanResult<()> {
    refuse_mixed(values.iter().map(|it| &it.data_type), MIXING)
}

fn refuse_mixed<'a>(
    types: impl IntoIterator<Item = &'a DataType>,
    fault @ (sqlstate, verb): (&'static str, &str),
) -> PlanResult<()> {
    let types = Vec::from_iter(types.into_iter().map(innermost));
    let time = types.iter().find(|it| it.is_temporal());
    if let Some(time) = time.filter(|_| types.iter().any(|it| it.is_numeric())) {
        let (name, example) = match time {
            DataType::Date32 | DataType::Date64 => ("a date", "2024-01-31"),
            DataType::Timestamp(..) => ("a timestamp", "2024-01-31 12:00"),
            DataType::Time32(_) | DataType::Time64(_) => ("a time", "12:00"),
            _ => ("an interval", "1 day"),
        };
        let message =
            format!("{verb} {name} with a number is not allowed; use quotes, as in '{example}'");
        return Err(Error::refused(sqlstate, message).into());
    }
    let rows = Vec::from_iter(
        types.iter().filter_map(|it| if let DataType::Struct(row) = it { Some(row) } else { None }),
    );
    let Some((first, others)) = rows.split_first() else { return Ok(()) };
    // Structs with the same field names are matched by name, and others by position.
    for other in others {
        let is_by_name = first.iter().all(|it| other.find(it.name()).is_some());
        for (own, at_place) in first.iter().zip(other.iter()) {
            let named = other.find(own.name()).filter(|_| is_by_name);
            refuse_mixed([own.data_type(), named.map_or(at_place, |it| it.1).data_type()], fault)?;
        }
    }
    Ok(())
}

fn innermost(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::List(it) | DataType::LargeList(it) | DataType::FixedSizeList(it, _) => {
            innermost(it.data_type())
        }
        DataType::Dictionary(_, values) => innermost(values),
        other => other,
    }
}
