//! The types of values that are compared with one another.
//!
//! A date, time, timestamp or interval is never compared with a number. Otherwise `day < 20200101`,
//! written without quotes, would be true for every date.

use arrow::datatypes::DataType;

use super::value::Value;
use super::{Types, numbers, vectors};
use crate::error::{Error, Result};

/// The SQLSTATE and the verb of a refusal.
type Refusal = (&'static str, &'static str);

const COMPARING: Refusal = ("42883", "comparing");
const MIXING: Refusal = ("42804", "mixing");

impl Types<'_> {
    /// Gives values a type in which their comparison is exact. `is_sorted` says that it is by order.
    pub(super) fn compare(&self, values: &mut [Value], is_sorted: bool) -> Result<()> {
        self.read_formatted(values);
        self.read_beside_array(values, false);
        self.key_documents(values, is_sorted);
        refuse_mixed(&types_of(values), COMPARING)?;
        vectors::unify(values);
        numbers::compare(values);
        self.compare_times(values);
        Ok(())
    }
}

fn types_of(values: &[Value]) -> Vec<DataType> {
    values.iter().map(Value::data_type).collect()
}

/// Checks a call that compares its arguments, or their elements, with one another.
pub(super) fn check_call(function: &str, args: &[Value]) -> Result<()> {
    let count = match function {
        "nvl2" => return check_alternatives(args.get(1..).unwrap_or_default()),
        "greatest" | "least" | "nullif" => args.len(),
        "array_except" | "array_has" | "array_has_all" | "array_has_any" | "array_intersect"
        | "array_position" | "array_positions" | "array_remove" | "array_remove_all"
        | "array_remove_n" | "array_replace" | "array_replace_all" | "array_replace_n" => 2,
        _ => return Ok(()),
    };
    refuse_mixed(&types_of(&args[..count.min(args.len())]), COMPARING)
}

/// Checks the results of a `CASE`, or a column of a union. A number would become a date there.
pub(super) fn check_alternatives(values: &[Value]) -> Result<()> {
    refuse_mixed(&types_of(values), MIXING)
}

fn refuse_mixed(types: &[DataType], refusal @ (sqlstate, verb): Refusal) -> Result<()> {
    let types = Vec::from_iter(types.iter().map(innermost));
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
        return Err(Error::Refused { sqlstate, message });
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
            let pair = [own, named.map_or(at_place, |it| it.1)];
            refuse_mixed(&pair.map(|it| it.data_type().clone()), refusal)?;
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
