//! Casts between instants and the local time of a zone.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray as _, ListArray};
use arrow::datatypes::{DataType, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use chrono::{DateTime, NaiveDateTime};

use super::{Zone, cast, nanos_per, out_of_range, strict};

/// As [`cast`], but text, dates and local times are those of `zone`, whichever zone a type names.
///
/// # Errors
/// As [`cast`].
pub fn cast_in(values: &dyn Array, to: &DataType, zone: &Arc<str>) -> Result<ArrayRef, ArrowError> {
    use DataType::{Date32, Date64, List, Time32, Time64, Timestamp};
    let rules = Zone::Named(zone.parse()?);
    match (values.data_type(), to) {
        (List(_), List(element)) => {
            let (_, offsets, elements, nulls) = values.as_list::<i32>().clone().into_parts();
            let elements = cast_in(&elements, element.data_type(), zone)?;
            Ok(Arc::new(ListArray::try_new(Arc::clone(element), offsets, elements, nulls)?))
        }
        (Date32 | Date64, Timestamp(_, Some(_))) => {
            cast_in(&cast(values, &Timestamp(TimeUnit::Second, None))?, to, zone)
        }
        (Timestamp(unit, None), Timestamp(_, label @ Some(_))) => {
            let offset = |local| Some(rules.instant(local)?.offset().utc_minus_local());
            cast(&strict(&shifted(values, *unit, &offset)?, &Timestamp(*unit, label.clone()))?, to)
        }
        (
            Timestamp(unit, Some(_)),
            Timestamp(_, None) | Date32 | Date64 | Time32(_) | Time64(_),
        ) => {
            let offset = |utc| Some(rules.offset_at(utc).local_minus_utc());
            cast(&strict(&shifted(values, *unit, &offset)?, &Timestamp(*unit, None))?, to)
        }
        (from, _) => cast(&cast(&cast(values, &with_zone(from, zone))?, &with_zone(to, zone))?, to),
    }
}

/// Returns a type whose instants, also within lists, name another zone.
#[must_use]
pub fn with_zone(data_type: &DataType, zone: &Arc<str>) -> DataType {
    match data_type {
        DataType::Timestamp(unit, Some(_)) => DataType::Timestamp(*unit, Some(Arc::clone(zone))),
        DataType::List(it) => DataType::List(Arc::new(
            it.as_ref().clone().with_data_type(with_zone(it.data_type(), zone)),
        )),
        other => other.clone(),
    }
}

/// Returns the counts of timestamps, each with an offset in seconds added.
fn shifted(
    values: &dyn Array,
    unit: TimeUnit,
    offset: &dyn Fn(NaiveDateTime) -> Option<i32>,
) -> Result<ArrayRef, ArrowError> {
    let per_second = nanos_per(TimeUnit::Second) / nanos_per(unit);
    let shift = |count: i64| {
        let time = DateTime::from_timestamp(count.div_euclid(per_second), 0)?.naive_utc();
        count.checked_add(i64::from(offset(time)?) * per_second)
    };
    let counts = strict(values, &DataType::Int64)?;
    let counts = counts.as_primitive::<Int64Type>().try_unary::<_, Int64Type, _>(|count| {
        shift(count).ok_or_else(|| out_of_range(count, values.data_type()))
    });
    Ok(Arc::new(counts?))
}
