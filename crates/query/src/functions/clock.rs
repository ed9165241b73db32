//! The times that advance within a transaction, unlike `now()`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};

use alluvium_stdx::Clock;

/// `start_ns` is when the statement began.
pub(crate) fn functions(start_ns: Option<i64>, clock: &Arc<dyn Clock>) -> [ScalarUDF; 2] {
    let (clock, began_ns) = (Arc::clone(clock), clock.monotonic_ns());
    let now_ns =
        move || start_ns?.checked_add_unsigned(clock.monotonic_ns().saturating_sub(began_ns));
    [
        function("statement_timestamp", Volatility::Stable, move || start_ns),
        function("clock_timestamp", Volatility::Volatile, now_ns),
    ]
}

fn function(
    name: &str,
    volatility: Volatility,
    time_ns: impl Fn() -> Option<i64> + Send + Sync + 'static,
) -> ScalarUDF {
    let value = move |_: &[ColumnarValue]| {
        Ok(ScalarValue::TimestampNanosecond(time_ns(), Some("UTC".into())).into())
    };
    let data_type = DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()));
    create_udf(name, Vec::new(), data_type, volatility, Arc::new(value))
}
