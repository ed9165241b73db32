//! `date_trunc` of timestamps that are coarser than nanoseconds. DataFusion's ends in the year 2262.

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use chrono::{DateTime, Datelike as _, NaiveDate, NaiveTime};
use datafusion::common::DFSchema;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Expr;

use alluvium_rows::cast::{cast, nanos_per};

use super::function::Function;
use super::rewrite::type_of;

const DAY_SECONDS: i64 = 86_400;
/// 1970-01-05, from which weeks are counted.
const MONDAY_SECONDS: i64 = 4 * DAY_SECONDS;

#[derive(Debug, PartialEq, Eq, Hash)]
enum Truncated {
    Seconds(i64),
    Months(u32),
}

pub(super) fn guard(expr: &mut Expr, schema: &DFSchema) -> bool {
    let Expr::ScalarFunction(call) = expr else { return false };
    let ("date_trunc", [Expr::Literal(field, _), time]) = (call.func.name(), &mut call.args[..])
    else {
        return false;
    };
    let DataType::Timestamp(unit, zone) = type_of(time, schema) else { return false };
    let function = match field.to_string().to_lowercase().as_str() {
        _ if unit == TimeUnit::Nanosecond
            || zone.is_some_and(|it| !matches!(&*it, "UTC" | "+00:00")) =>
        {
            return false;
        }
        "second" => Truncated::Seconds(1),
        "minute" => Truncated::Seconds(60),
        "hour" => Truncated::Seconds(3_600),
        "day" => Truncated::Seconds(DAY_SECONDS),
        "week" => Truncated::Seconds(7 * DAY_SECONDS),
        "month" => Truncated::Months(1),
        "quarter" => Truncated::Months(3),
        "year" => Truncated::Months(12),
        _ => return false,
    };
    *expr = function.call(vec![std::mem::take(time)]);
    true
}

impl Truncated {
    fn start(&self, seconds: i64) -> Option<i64> {
        match self {
            Self::Seconds(length) => {
                seconds.checked_sub(seconds.checked_sub(MONDAY_SECONDS)?.rem_euclid(*length))
            }
            Self::Months(count) => {
                let time = DateTime::from_timestamp(seconds, 0)?;
                let first =
                    NaiveDate::from_ymd_opt(time.year(), time.month() - time.month0() % count, 1)?;
                Some(first.and_time(NaiveTime::MIN).and_utc().timestamp())
            }
        }
    }
}

impl Function for Truncated {
    const NAME: &'static str = "truncated";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let own @ DataType::Timestamp(unit, _) = args[0].data_type() else {
            unreachable!("the guard checks the type")
        };
        let per_second = nanos_per(TimeUnit::Second) / nanos_per(*unit);
        let counts = cast(&args[0], &DataType::Int64)?;
        let starts = counts.as_primitive::<Int64Type>().try_unary::<_, Int64Type, _>(|count| {
            let start =
                self.start(count.div_euclid(per_second)).and_then(|it| it.checked_mul(per_second));
            start.ok_or_else(|| ArrowError::ArithmeticOverflow("timestamp out of range".to_owned()))
        });
        Ok(cast(&starts?, own)?)
    }
}
