//! The common type of the alternatives for one value, as in `CASE`, `coalesce`, `VALUES` and `UNION`.

use alluvium_rows::cast::ArrayLiteral;
use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::DataType;

use super::{Typed, Types, numbers, string_of};
use crate::expr::{Expr, Kind};
use crate::rel::{Op, Rel};
use crate::sql_type::SqlType;
use crate::types::INTERVAL;

pub(super) fn is_span(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

fn wider_plain(one: &DataType, other: &DataType) -> DataType {
    match (one, other) {
        _ if one.is_numeric() && other.is_numeric() => numbers::wider(one, other),
        _ if is_span(one) && is_span(other) => INTERVAL,
        (DataType::Timestamp(unit, zone), DataType::Timestamp(other_unit, other_zone)) => {
            DataType::Timestamp(*unit.max(other_unit), zone.clone().or_else(|| other_zone.clone()))
        }
        (_, DataType::Timestamp(..)) => other.clone(),
        _ => one.clone(),
    }
}

/// Returns the type that holds the values of two. If there is none, evaluation reports that.
pub(super) fn wider(one: SqlType, other: &SqlType) -> SqlType {
    use SqlType::{Array, Character, Plain, Row, Unknown};
    match (one, other) {
        (one, _) if one == *other || *other == Unknown => one,
        (Unknown, _) => other.clone(),
        (Array(one), Array(other)) => wider(*one, other).array(),
        (Row(fields), Row(others)) if fields.len() == others.len() => {
            let pairs = fields.into_iter().zip(others);
            Row(pairs.map(|((name, own), (_, other))| (name, wider(own, other))).collect())
        }
        (Character { is_fixed, .. }, Character { .. }) => Character { is_fixed, length: None },
        (one, _) if one.format().is_some() && one.format() == other.format() => one.implied(),
        (one, _) if one.is_text() && other.is(DataType::is_temporal) => other.clone(),
        (one, _) if other.is_text() && one.is(DataType::is_temporal) => one,
        (one, _) if one.is_text() || other.is_text() => SqlType::TEXT,
        (Plain(one), Plain(other)) => Plain(wider_plain(&one, other)),
        (one, _) => one,
    }
}

/// Returns the type of some values of one type, and a string or a parameter.
fn with_untyped(own: SqlType, string: Option<&str>) -> SqlType {
    let is_valid = |format| string.is_none_or(|it| canonical_text(it, format).is_ok());
    let is_number = string.is_none_or(|it| it.trim().parse::<f64>().is_ok());
    match own {
        SqlType::Unknown if string.is_some() => SqlType::TEXT,
        SqlType::Character { is_fixed, .. } => SqlType::Character { is_fixed, length: None },
        SqlType::Formatted(format) | SqlType::Implied(format) if !is_valid(format) => SqlType::TEXT,
        _ if own.is(DataType::is_numeric) && !is_number => SqlType::TEXT,
        _ => own.implied(),
    }
}

/// Returns whether a value, or each element of it, is of a format or can be read in it.
pub(super) fn fits((value, own): Typed<'_>, format: TextFormat) -> bool {
    match (string_of(value), own.innermost()) {
        (Some(text), _) => canonical_text(text, format).is_ok(),
        (None, other) => !other.is_text() || other.format() == Some(format),
    }
}

pub(super) fn common<'a>(values: impl IntoIterator<Item = Typed<'a>>) -> SqlType {
    let (mut common, mut flexible, mut arrays) = (SqlType::Unknown, Vec::new(), Vec::new());
    for (value, own) in values {
        match (&value.kind, own) {
            (Kind::Literal(_), SqlType::Plain(DataType::Float64)) => flexible.push((value, own)),
            // The literal took the Arrow type of the others, which lacks their kind of text.
            (Kind::Coerced, SqlType::Array(_)) => arrays.extend(value.args[1].as_text()),
            (_, SqlType::Unknown) => flexible.push((value, own)),
            _ => common = wider(common, own),
        }
    }
    if let Some(format) = common.innermost().format() {
        let elements = arrays.into_iter().flat_map(ArrayLiteral::parse).flat_map(|it| it.elements);
        if elements.flatten().any(|it| canonical_text(&it, format).is_err()) {
            common = SqlType::of(&common.data_type());
        }
    }
    flexible.into_iter().fold(common, |common, (value, own)| match string_of(value) {
        _ if *own != SqlType::Unknown => {
            let own = SqlType::Plain(numbers::beside((value, own), &common.data_type()));
            wider(common, &own)
        }
        None if !matches!(value.kind, Kind::Parameter(_)) => common,
        string => with_untyped(common, string),
    })
}

/// Returns the value of each column of an input of a set operation.
pub(super) fn values_of(input: &Rel) -> Vec<Expr> {
    let is_untyped =
        |it: &Expr| matches!(it.kind, Kind::Literal(_) | Kind::Parameter(_) | Kind::Coerced);
    match &input.op {
        Op::Project(list) => list
            .iter()
            .map(|(id, it)| if is_untyped(it) { it.clone() } else { (*id).into() })
            .collect(),
        _ => input.columns().into_iter().map(Expr::from).collect(),
    }
}

impl Types<'_> {
    pub(crate) fn common(&self, values: &[&Expr]) -> SqlType {
        common(values.iter().copied().zip(&self.of_each(values.iter().copied())))
    }

    /// Returns the type of each column of a union of some inputs.
    pub(crate) fn of_union(&self, inputs: &[Rel]) -> Vec<SqlType> {
        let rows = Vec::from_iter(inputs.iter().map(values_of));
        let of_column = |nth: usize| {
            let values = Vec::from_iter(rows.iter().map(|row| &row[nth]));
            let common = self.common(&values);
            if values.iter().any(|it| self.of(it) == SqlType::Unknown) {
                common.implied()
            } else {
                common
            }
        };
        (0..rows[0].len()).map(of_column).collect()
    }
}
