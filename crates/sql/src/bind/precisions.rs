//! What Arrow's casts lack: precisions of seconds, the fields of intervals, and relative dates.

use arrow::datatypes::{DataType, TimeUnit};
use sqlparser::ast::{self, DataType as Name, TimezoneInfo};

use super::Binder;
use crate::error::{Result, invalid};
use crate::expr::{Expr, Kind, Literal};
use crate::types::INTERVAL;

const FIELDS: [&str; 6] = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"];

fn digits(precision: Option<u64>) -> Expr {
    Expr::integer(precision.unwrap_or(6).min(6).cast_signed())
}

/// Gives the numbers at the end of a text the units that the last field implies.
fn with_units(text: &str, first: &str, last: &str) -> String {
    let is_number = |word: &str| word.parse::<f64>().is_ok();
    let mut words = Vec::from_iter(text.split_whitespace().map(str::to_owned));
    match &mut words[..] {
        [.., days, hours] if last == "HOUR" && is_number(days) && is_number(hours) => {
            days.push_str(" DAY");
            hours.push_str(" HOUR");
        }
        [.., amount] if is_number(amount) => words.push(last.to_owned()),
        [.., clock] if (first, last) == ("MINUTE", "SECOND") && clock.matches(':').count() == 1 => {
            clock.insert_str(usize::from(clock.starts_with(['+', '-'])), "0:")
        }
        _ => {}
    }
    words.join(" ")
}

/// Casts to an interval that ends with the last of `fields`, such as `DAY TO HOUR`.
fn restricted(value: Expr, fields: &str, precision: Option<u64>) -> Result<Expr> {
    let (first, last) = fields.split_once(" TO ").unwrap_or((fields, fields));
    if !FIELDS.iter().skip_while(|it| **it != first).any(|it| *it == last)
        || (precision.is_some() && last != "SECOND")
    {
        return invalid(format!("invalid fields or precision in INTERVAL {fields}"));
    }
    let value =
        value.as_text().map(|text| Expr::text(with_units(text, first, last))).unwrap_or(value);
    Ok(Expr::call("interval_to_field", [value.cast(INTERVAL), Expr::text(last), digits(precision)]))
}

/// Returns the value of a string such as `'today'`, which is read whenever the statement runs.
pub(super) fn relative_time(value: &Expr) -> Option<Expr> {
    let days = match value.as_text()?.trim().to_lowercase().as_str() {
        "now" => return Some(Expr::call("now", [])),
        "yesterday" => -1,
        "today" => 0,
        "tomorrow" => 1,
        _ => return None,
    };
    Some(Expr::call("current_date", []).binary(ast::BinaryOperator::Plus, Expr::integer(days)))
}

/// Binds `current_timestamp(3)` or a relative.
pub(super) fn current_time(function: &str, precision: &Expr) -> Result<Expr> {
    let precision = match precision.kind {
        Kind::Literal(Literal::Int(it)) => u64::try_from(it).ok(),
        Kind::Literal(Literal::Integer(it)) => u64::try_from(it).ok(),
        _ => None,
    };
    if precision.is_none() {
        return invalid(format!("the precision of {function} must be a number from 0 to 6"));
    }
    let now = Expr::call("round_seconds", [Expr::call("now", []), digits(precision)]);
    Ok(match function {
        "current_timestamp" => now,
        "localtimestamp" => now.cast(DataType::Timestamp(TimeUnit::Microsecond, None)),
        _ => now.cast(DataType::Time64(TimeUnit::Microsecond)),
    })
}

impl Binder<'_> {
    pub(super) fn interval(&self, interval: &ast::Interval) -> Result<Expr> {
        let ast::Interval {
            value,
            leading_field,
            leading_precision,
            last_field,
            fractional_seconds_precision,
        } = interval;
        let fields =
            Vec::from_iter(leading_field.iter().chain(last_field).map(ToString::to_string))
                .join(" TO ");
        let precision =
            fractional_seconds_precision.or(leading_precision.filter(|_| fields == "SECOND"));
        // The default dialect keeps the fraction of `INTERVAL '1.5' DAY`.
        let is_amount = |text: &str| {
            text.parse::<i64>().is_ok() || !(self.is_postgresql() || text.contains(':'))
        };
        match super::literals::text_of(value) {
            Some(text)
                if last_field.is_some()
                    || precision.is_some()
                    || (FIELDS.contains(&fields.as_str()) && !is_amount(&text)) =>
            {
                restricted(Expr::text(text), &fields, precision)
            }
            _ => super::literals::interval(interval),
        }
    }

    /// Casts to a type with such a restriction. Returns `None` for all other types.
    pub(super) fn rounded(&self, value: &mut Expr, name: &Name) -> Result<Option<Expr>> {
        let (plain, precision) = match *name {
            Name::Interval { fields, precision } if fields.is_some() || precision.is_some() => {
                let fields = fields.map_or("SECOND".to_owned(), |it| it.to_string());
                return restricted(value.take(), &fields, precision).map(Some);
            }
            Name::Timestamp(precision @ Some(1 | 2 | 4 | 5), zone) => {
                (Name::Timestamp(Some(6), zone), precision)
            }
            Name::Time(
                precision @ Some(..6),
                zone @ (TimezoneInfo::None | TimezoneInfo::WithoutTimeZone),
            ) => (Name::Time(None, zone), precision),
            _ => return Ok(None),
        };
        Ok(Some(Expr::call(
            "round_seconds",
            [self.convert(value.take(), &plain, false)?, digits(precision)],
        )))
    }
}
