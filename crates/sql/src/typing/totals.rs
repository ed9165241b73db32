//! The aggregates that stand for `sum`, `avg` and `string_agg` with some arguments.

use arrow::datatypes::DataType;

use super::Types;
use super::numbers::Digits;
use super::value::Value;
use crate::types::INTERVAL;

/// The integer digits that 128 bits hold beside the 16 places of an average.
const AVERAGE_DIGITS_MAX: i32 = 22;

impl Types<'_> {
    /// Returns the aggregate that takes the place of another.
    pub(super) fn variant(&self, function: &str, args: &[Value]) -> Option<&'static str> {
        let first = args.first()?;
        let is_interval = match first.data_type() {
            // PostgreSQL adds days and hours apart, and a duration does not tell them apart.
            DataType::Duration(_) => self.is_revised(),
            own => own == INTERVAL || matches!(own, DataType::Time64(_)),
        };
        Some(match (function, first.data_type()) {
            ("sum", _) if is_interval => "interval_sum",
            ("avg", _) if is_interval => "interval_avg",
            ("avg", own @ DataType::Decimal128(_, 0..))
                if self.is_postgresql()
                    && !first.own.is_unsized()
                    && AVERAGE_DIGITS_MAX < Digits::of(&own).whole =>
            {
                "wide_avg"
            }
            ("string_agg", DataType::Binary) if self.is_postgresql() => "bytea_agg",
            // The catalog takes only a constant separator.
            ("string_agg", _) if args.get(1).is_some_and(|it| !it.expr.is_constant()) => "text_agg",
            _ => return None,
        })
    }
}
