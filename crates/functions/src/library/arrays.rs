//! Array functions and operators. Every array starts at subscript 1.

use super::Scalars;
use crate::call::Call;
use crate::error::{Result, with_state};
use crate::value::Value;

pub(super) const FUNCTIONS: Scalars = &[
    ("array_length(anyshape, int) int", |call| Ok(length(call).into())),
    ("array_upper(anyshape, int) int", |call| Ok(length(call).into())),
    ("array_lower(anyshape, int) int", |call| Ok(length(call).map(|_| Value::Integer(1)).into())),
    ("array_ndims(anyshape) int", |call| {
        Ok(Some(call[0].elements().len()).filter(|count| 0 < *count).into())
    }),
    ("array_position(T[], T?, int) int", |call| {
        let skipped = usize::try_from(call[2].integer() - 1).unwrap_or(0);
        let found = call[0].elements().iter().skip(skipped).position(|it| is_same(it, &call[1]));
        Ok(found.map(|nth| skipped + nth + 1).into())
    }),
    ("array_remove(T[], T?) T[]", |call| {
        let kept = call[0].elements().iter().filter(|it| !is_same(it, &call[1]));
        Ok(Value::Array(kept.cloned().collect()))
    }),
    ("array_replace(T[], T?, T?) T[]", replace),
    ("array_fill(T?, int[]) T[]", fill),
    ("trim_array(T[], int) T[]", trim),
    // `array_sort`: whether it descends, and whether NULLs come first.
    ("array_sorted(any, boolean = false) any", |call| sorted(&call[0], [&call[1], &call[1]])),
    ("array_sorted(any, boolean, boolean) any", |call| sorted(&call[0], [&call[1], &call[2]])),
    // `array_dims`.
    ("array_bounds(anyshape) text", |call| {
        Ok(call[0]
            .elements()
            .iter()
            .map(|it| format!("[1:{it}]"))
            .reduce(|all, next| all + &next)
            .into())
    }),
    // `a[1:2][3:4]`, with the bounds of each dimension.
    ("array_slices(any, bigint...) any", |call| {
        Ok(sliced(&call[0], &call[1..]).unwrap_or(Value::Array(Vec::new())))
    }),
    // `@>`, `&&`, and the cast to text.
    ("arraycontains(T[], T[]) boolean", |call| {
        Ok(call[1].elements().iter().all(|it| has(&call[0], it)).into())
    }),
    ("arrayoverlap(T[], T[]) boolean", |call| {
        Ok(call[1].elements().iter().any(|it| has(&call[0], it)).into())
    }),
    ("array_out(any) text", |call| Ok(call[0].to_string().into())),
];

fn sorted<'a>(array: &Value<'a>, order: [&Value<'_>; 2]) -> Result<Value<'a>> {
    let Value::Array(elements) = array else {
        return Err(with_state("42883", "array_sort takes an array"));
    };
    let (mut elements, [descends, nulls_first]) = (elements.clone(), order.map(Value::is_true));
    elements.sort_by(|one, other| {
        let is_reversed = if one.is_null() || other.is_null() { nulls_first } else { descends };
        if is_reversed { other.compare(one) } else { one.compare(other) }
    });
    Ok(Value::Array(elements))
}

fn is_same(one: &Value<'_>, other: &Value<'_>) -> bool {
    one.compare(other).is_eq()
}

fn has(array: &Value<'_>, element: &Value<'_>) -> bool {
    !element.is_null() && array.elements().iter().any(|it| is_same(it, element))
}

fn length<'a>(call: &Call<'a>) -> Option<Value<'a>> {
    call[0].elements().get(usize::try_from(call[1].integer() - 1).ok()?).cloned()
}

fn replace<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (mut elements, mut bytes) = (call[0].elements().to_vec(), 0);
    for element in elements.iter_mut().filter(|it| is_same(it, &call[1])) {
        bytes += call[2].len_bytes();
        call.reserve(bytes)?;
        *element = call[2].clone();
    }
    Ok(Value::Array(elements))
}

fn fill<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let count = match call[1].elements() {
        [] => Some(0),
        [Value::Integer(count)] => usize::try_from(*count).ok(),
        _ => None,
    };
    let count = count.ok_or_else(|| {
        with_state("2202E", "array_fill takes one dimension, of length 0 or more")
    })?;
    call.reserve(count.saturating_mul(call[0].len_bytes() + size_of::<Value<'_>>()))?;
    Ok(Value::Array(vec![call[0].clone(); count]))
}

fn trim<'a>(call: &Call<'a>) -> Result<Value<'a>> {
    let (elements, count) = (call[0].elements(), call[1].integer());
    let kept = usize::try_from(count).ok().and_then(|count| elements.len().checked_sub(count));
    let invalid = || format!("cannot trim {count} elements from an array of {}", elements.len());
    Ok(Value::Array(elements[..kept.ok_or_else(|| with_state("2202E", invalid()))?].to_vec()))
}

/// Returns `None` if no element is within the bounds.
fn sliced<'a>(value: &Value<'a>, bounds: &[Value<'_>]) -> Option<Value<'a>> {
    let ([Value::Integer(lower), Value::Integer(upper), rest @ ..], false) =
        (bounds, value.is_null())
    else {
        return Some(value.clone());
    };
    let Value::Array(elements) = value else { return None };
    let within = (1..).zip(elements).filter(|(nth, _)| (lower..=upper).contains(&nth));
    let kept = Vec::from_iter(within.filter_map(|(_, it)| sliced(it, rest)));
    (!kept.is_empty()).then_some(Value::Array(kept))
}
