//! The times that advance within a transaction, unlike `now()`.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};

use alluvium_stdx::Clock;

use super::Plain;

/// `start_ns` is when the statement began.
pub fn functions(start_ns: Option<i64>, clock: &Arc<dyn Clock>) -> [ScalarUDF; 3] {
    let (clock, began_ns) = (Arc::clone(clock), clock.monotonic_ns());
    let now_ns =
        move || start_ns?.checked_add_unsigned(clock.monotonic_ns().saturating_sub(began_ns));
    [
        function("statement_timestamp", Volatility::Stable, move || start_ns),
        function("clock_timestamp", Volatility::Volatile, now_ns.clone()),
        uuid_with_time(now_ns),
    ]
}

/// Makes a UUID of version 7 from a random one. Those of one statement ascend.
fn uuid_with_time(now_ns: impl Fn() -> Option<i64> + Send + Sync + 'static) -> ScalarUDF {
    /// The bits after the version hold the fraction of a millisecond.
    const STEPS_PER_MS: i64 = 1 << 12;
    let next = AtomicI64::new(0);
    let function = Plain::of_texts(("uuid_with_time", 1..=1), move |random| {
        let (Some(ns), Some(tail)) = (now_ns(), random[0].and_then(|it| it.get(18..))) else {
            return Ok(None);
        };
        let now = ns / 1_000_000 * STEPS_PER_MS + ns % 1_000_000 * STEPS_PER_MS / 1_000_000;
        next.fetch_max(now, Ordering::Relaxed);
        let time = next.fetch_add(1, Ordering::Relaxed);
        let (ms, fraction) = (time / STEPS_PER_MS, time % STEPS_PER_MS);
        Ok(Some(format!("{:08x}-{:04x}-7{fraction:03x}{tail}", ms >> 16, ms & 0xffff)))
    });
    function.volatile().into()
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
