//! Ordered-set aggregates. The first argument is the sort key, whose NULLs the group lacks.

use bigdecimal::ToPrimitive as _;

use super::intervals::{fields, of_fields, scaled};
use crate::call::Group;
use crate::error::{Result, with_state};
use crate::function::Aggregate;
use crate::value::Value;

pub(super) const AGGREGATES: [(&str, Aggregate); 7] = [
    ("mode(T) T", mode),
    ("percentile_disc(T, float8) T", discrete),
    ("percentile_disc(T, float8[]) T[]", discrete),
    ("percentile_cont(float8, float8) float8", continuous),
    ("percentile_cont(float8, float8[]) float8[]", continuous),
    ("percentile_cont(interval, float8) interval", continuous),
    ("percentile_cont(interval, float8[]) interval[]", continuous),
];

/// Of equally frequent values, it returns the first.
fn mode<'a>(group: &Group<'a>) -> Result<Value<'a>> {
    let (mut best, mut run) = ((Value::Null, 0), (Value::Null, 0_usize));
    for nth in 0..group.rows.len() {
        let value = group.value(0, nth)?;
        run = if value.compare(&run.0).is_eq() { (run.0, run.1 + 1) } else { (value, 1) };
        if best.1 < run.1 {
            best = run.clone();
        }
    }
    Ok(best.0)
}

/// Computes a percentile for a fraction, or for each one of an array.
fn each<'a>(fractions: &Value<'_>, one: &dyn Fn(f64) -> Result<Value<'a>>) -> Result<Value<'a>> {
    match fractions {
        Value::Null => Ok(Value::Null),
        Value::Array(all) => {
            all.iter().map(|it| each(it, one)).collect::<Result<_>>().map(Value::Array)
        }
        fraction if (0.0..=1.0).contains(&fraction.double()) => one(fraction.double()),
        other => Err(with_state("22003", format!("a percentile is between 0 and 1, not {other}"))),
    }
}

fn at<'a>(group: &Group<'a>, position: f64) -> Result<Value<'a>> {
    group.value(0, position.to_usize().unwrap_or(0))
}

fn discrete<'a>(group: &Group<'a>) -> Result<Value<'a>> {
    each(&group.value(1, 0)?, &|it| at(group, (it * group.rows.len() as f64).ceil() - 1.0))
}

fn continuous<'a>(group: &Group<'a>) -> Result<Value<'a>> {
    each(&group.value(1, 0)?, &|fraction| {
        let position = fraction * (group.rows.len() - 1) as f64;
        match (at(group, position.floor())?, at(group, position.ceil())?, position.fract()) {
            (low, _, 0.0) => Ok(low),
            (low @ (Value::Interval(_) | Value::Time(_)), high, weight) => {
                let (low, high) = (fields(low.interval()), fields(high.interval()));
                let step = scaled([0, 1, 2].map(|it| high[it] - low[it]), &|it| it * weight)?;
                of_fields([0, 1, 2].map(|it| low[it] + step[it]))
            }
            (low, high, weight) => {
                Ok(Value::Double(low.double() + weight * (high.double() - low.double())))
            }
        }
    })
}
