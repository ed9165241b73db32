//! `a ^ b` and `age(a, b)`, with PostgreSQL's results and errors.

use std::sync::Arc;

use chrono::{DateTime, Datelike as _, Utc};
use datafusion::arrow::array::{ArrayRef, AsArray as _, PrimitiveArray};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, Float64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
    IntervalUnit, TimeUnit, TimestampMicrosecondType,
};
use datafusion::arrow::error::ArrowError;
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

/// What `a ^ b` is written as before it is planned.
pub const POWER: &str = "power_of";

const MICROS_OF_DAY: i64 = 24 * 60 * 60 * 1_000_000;
const MONTHS_OF_YEAR: i32 = 12;

/// Returns the functions.
pub fn arithmetic() -> [ScalarUDF; 2] {
    let moments = Signature::user_defined(Volatility::Immutable);
    [power_function(), ScalarUDF::from(Age { signature: moments })]
}

pub(super) fn power_function() -> ScalarUDF {
    Power { signature: Signature::exact(vec![DataType::Float64; 2], Volatility::Immutable) }.into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Power {
    signature: Signature,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Age {
    signature: Signature,
}

impl ScalarUDFImpl for Power {
    fn name(&self) -> &str {
        POWER
    }

    fn schema_name(&self, args: &[Expr]) -> PlanResult<String> {
        let names: Vec<String> = args.iter().map(|side| side.schema_name().to_string()).collect();
        Ok(names.join(" ^ "))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Float64)
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let powers = both::<Float64Type, Float64Type>(&arguments, power)?;
        Ok(ColumnarValue::Array(Arc::new(powers)))
    }
}

impl ScalarUDFImpl for Age {
    fn name(&self) -> &str {
        "age"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        let refused = |what: String| {
            DataFusionError::Plan(format!("age requires two timestamps, got {what}"))
        };
        if types.len() != 2 {
            return Err(refused(types.len().to_string()));
        }
        #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else is a time")]
        let moment = |data_type: &DataType| match data_type {
            DataType::Timestamp(_, Some(_)) => {
                Ok(DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".into())))
            }
            DataType::Timestamp(_, None)
            | DataType::Date32
            | DataType::Date64
            | DataType::Utf8
            | DataType::LargeUtf8
            | DataType::Utf8View
            | DataType::Null => Ok(DataType::Timestamp(TimeUnit::Microsecond, None)),
            other => Err(refused(other.to_string())),
        };
        types.iter().map(moment).collect()
    }

    fn return_type(&self, _arguments: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Interval(IntervalUnit::MonthDayNano))
    }

    fn invoke_with_args(&self, arguments: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let ages = both::<TimestampMicrosecondType, IntervalMonthDayNanoType>(&arguments, age)?;
        Ok(ColumnarValue::Array(Arc::new(ages)))
    }
}

/// Computes a value from each two; one that is not known gives none.
fn both<T: ArrowPrimitiveType, R: ArrowPrimitiveType>(
    arguments: &ScalarFunctionArgs,
    compute: fn(T::Native, T::Native) -> PlanResult<R::Native>,
) -> PlanResult<PrimitiveArray<R>> {
    let side = |place: usize| -> PlanResult<ArrayRef> {
        arguments.args[place].to_array(arguments.number_rows)
    };
    let (left, right) = (side(0)?, side(1)?);
    let (left, right) = (left.as_primitive::<T>(), right.as_primitive::<T>());
    let computed = left.iter().zip(right.iter()).map(|sides| match sides {
        (Some(left), Some(right)) => compute(left, right).map(Some),
        (None, _) | (_, None) => Ok(None),
    });
    computed.collect()
}

/// Raises `base` to `exponent`, with the errors of PostgreSQL.
pub fn power(base: f64, exponent: f64) -> PlanResult<f64> {
    let none = |why: &str| Err(DataFusionError::Execution(why.to_owned()));
    if base.is_nan() || exponent.is_nan() {
        return Ok(base.powf(exponent));
    }
    if base == 0.0 && exponent < 0.0 {
        return none("zero raised to a negative power is undefined");
    }
    if base < 0.0 && exponent.floor() != exponent {
        return none("a negative number raised to a non-integer power yields a complex result");
    }
    let power = base.powf(exponent);
    let is_finite = base.is_finite() && exponent.is_finite();
    let fits = power.is_finite() && (power != 0.0 || base == 0.0);
    match fits || !is_finite {
        true => Ok(power),
        false => {
            let what = format!("{base} ^ {exponent} is out of range");
            Err(ArrowError::ArithmeticOverflow(what).into())
        }
    }
}

/// Returns the years, months, days and time between two moments. Days are those of the month in which the earlier one is.
pub fn age(to: i64, since: i64) -> PlanResult<IntervalMonthDayNano> {
    let (earlier, later, sign) = if since <= to { (since, to, 1) } else { (to, since, -1) };
    let (first, last) = (moment(earlier)?, moment(later)?);
    let month = |at: &DateTime<Utc>| at.year() * MONTHS_OF_YEAR + small(at.month0());
    let mut months = month(&last) - month(&first);
    let mut days = small(last.day()) - small(first.day());
    let mut micros = later.rem_euclid(MICROS_OF_DAY) - earlier.rem_euclid(MICROS_OF_DAY);
    if micros < 0 {
        micros += MICROS_OF_DAY;
        days -= 1;
    }
    if days < 0 {
        days += small(first.num_days_in_month().into());
        months -= 1;
    }
    assert!(0 <= days, "a day of the month is within it");
    assert!(0 <= months, "the later moment is not before the earlier one");
    Ok(IntervalMonthDayNano::new(sign * months, sign * days, i64::from(sign) * micros * 1_000))
}

fn moment(micros: i64) -> PlanResult<DateTime<Utc>> {
    let none = || DataFusionError::Execution("timestamp out of range".to_owned());
    DateTime::from_timestamp_micros(micros).ok_or_else(none)
}

fn small(count: u32) -> i32 {
    i32::try_from(count).expect("months and days are few")
}
