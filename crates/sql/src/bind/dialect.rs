//! The literals, types and calls that the PostgreSQL dialect binds differently (ADR 0067).

use alluvium_rows::cast::plain_decimal;
use alluvium_types::{Dialect, Revision, Rules};
use arrow::datatypes::{DataType, Field, TimeUnit};

use super::Binder;
use crate::expr::{Expr, Kind, Literal};
use crate::sql_type::SqlType;

/// `in_dialect(x, 'name')` is `x` under other [`Rules`] than its statement's, as a default may be.
pub const IN_DIALECT: &str = "in_dialect";

/// Names the field of the cast that gives a series its type.
pub(super) const SERIES: &str = "series";

/// Returns a number as an `integer`, a `bigint` or a `numeric`, unless it has too many digits.
pub(crate) fn number(text: &str) -> Option<Literal> {
    if let Ok(integer) =
        text.parse().map(Literal::Int).or_else(|_| text.parse().map(Literal::Integer))
    {
        return Some(integer);
    }
    let plain = plain_decimal(text)?;
    let (whole, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
    let digits = whole.trim_start_matches(['-', '0']).len() + fraction.len();
    Some(Literal::Decimal {
        unscaled: [whole, fraction].concat().parse().ok()?,
        precision: u8::try_from(digits.max(1)).ok().filter(|it| *it <= 38)?,
        scale: fraction.len().try_into().ok()?,
    })
}

/// Returns PostgreSQL's type for the result of a function, where the catalog has another.
fn result_type(function: &str) -> Option<DataType> {
    Some(match function {
        "dense_rank" | "rank" | "regr_count" | "row_number" => DataType::Int64,
        "array_length" | "array_ndims" | "array_position" | "cardinality" | "ntile"
        | "regexp_count" | "regexp_instr" => DataType::Int32,
        "date_part" => DataType::Float64,
        "clock_timestamp"
        | "current_timestamp"
        | "now"
        | "statement_timestamp"
        | "to_timestamp" => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())),
        "localtime" => DataType::Time64(TimeUnit::Microsecond),
        "localtimestamp" => DataType::Timestamp(TimeUnit::Microsecond, None),
        _ => return None,
    })
}

impl Binder<'_> {
    pub(super) fn is_postgresql(&self) -> bool {
        self.options.dialect == Dialect::Postgresql
    }

    /// Returns whether the rules that the PostgreSQL dialect got in its second revision apply.
    pub(super) fn is_revised(&self) -> bool {
        self.is_postgresql() && Revision::Second <= self.options.revision
    }

    pub(super) fn in_dialect<T>(&mut self, rules: Rules, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outer = (self.options.dialect, self.options.revision);
        (self.options.dialect, self.options.revision) = (rules.dialect, rules.revision);
        let bound = bind(self);
        (self.options.dialect, self.options.revision) = outer;
        bound
    }

    /// Gives the result of a call the type that the dialect has for it.
    pub(super) fn typed_result(&self, function: &str, result: Expr) -> Expr {
        result_type(function).filter(|_| self.is_postgresql()).into_iter().fold(result, Expr::cast)
    }

    /// Returns the cast for the elements of a series, where the catalog has another type.
    pub(super) fn series_cast(&self, function: &str, args: &[Expr]) -> Option<Kind> {
        let is_narrow =
            |arg: &Expr| self.type_of(arg).is(|it| matches!(it, DataType::Int16 | DataType::Int32));
        let is_integer = || match function {
            "generate_series" => args.iter().all(is_narrow),
            other => other == "generate_subscripts",
        };
        (self.is_postgresql() && is_integer()).then(|| Kind::Cast {
            to: Field::new(SERIES, DataType::Int32, true).into(),
            is_try: false,
        })
    }

    /// Binds `extract`, which is a `numeric` in PostgreSQL.
    pub(super) fn extract(&self, field: &str, source: Expr) -> Expr {
        // The first revision takes a date with an interval for a date.
        let is_shifted = matches!(source.kind, Kind::Binary(_)) && !self.is_revised();
        let first = source.args.first().filter(|_| {
            is_shifted && self.type_of(&source).is(|it| matches!(it, DataType::Timestamp(..)))
        });
        let is_date = self.type_of(first.unwrap_or(&source)) == SqlType::Plain(DataType::Date32);
        let part = Expr::call("date_part", [Expr::text(field), source]);
        let places = match field.trim_matches('\'').to_lowercase().trim_end_matches('s') {
            _ if !self.is_postgresql() => return part,
            "epoch" | "second" | "sec" | "" if !is_date => 6,
            "millisecond" | "msec" | "m" => 3,
            "julian" if !is_date => 9,
            _ => return part.cast(DataType::Decimal128(18, 0)),
        };
        // The text of a double has all its digits, and its cast to a decimal only fifteen.
        part.cast(DataType::Utf8).cast(DataType::Decimal128(22, places))
    }

    /// Makes a value of the first term of a recursive query wide enough for those of the step.
    pub(super) fn widen_for_step(&self, first: &mut Expr, step: &Expr) {
        let types = [&*first, step].map(|it| self.type_of(it).data_type());
        let scale = match types {
            [DataType::Timestamp(own, zone), DataType::Timestamp(other, _)] if own < other => {
                let unit = own.max(other.min(TimeUnit::Microsecond));
                return *first = first.take().cast(DataType::Timestamp(unit, zone));
            }
            _ if !self.is_postgresql() => return,
            [DataType::Null, DataType::Utf8] if *first == Expr::NULL => {
                return *first = first.take().cast(DataType::Utf8);
            }
            [DataType::Decimal128(_, own), DataType::Decimal128(_, other)]
                if other <= own && !step.any(&mut |it| matches!(it.kind, Kind::Case { .. })) =>
            {
                own
            }
            [DataType::Decimal128(_, own), _] => own.max(16),
            _ => return,
        };
        *first = first.take().cast(DataType::Decimal128(38, scale));
    }
}
