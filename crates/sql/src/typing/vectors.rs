//! The types of vector expressions.
//!
//! A string literal beside a vector is a vector, and a `vector` becomes a `vector(n)` where `n` is
//! known.

use alluvium_rows::vector;
use alluvium_types::limits::VECTOR_DIMENSIONS_MAX;
use arrow::datatypes::DataType;

use super::value::{Class, Value};
use crate::expr::Kind;
use crate::sql_type::{any_vector, is_vector};

/// Returns `vector(n)` if a value can become a vector of only `n` dimensions, else `vector`.
pub(super) fn narrowest(value: &Value) -> DataType {
    let length = match (&value.expr.kind, value.string()) {
        _ if value.own.is(is_vector) => return value.data_type(),
        (_, Some(text)) => text.split(',').count(),
        (Kind::Array, _) => value.expr.args.len(),
        _ => 0,
    };
    match u16::try_from(length) {
        Ok(length @ 1..=VECTOR_DIMENSIONS_MAX) => vector::data_type(length),
        _ => any_vector(),
    }
}

/// Casts each of some values to a vector, if all can be.
pub(super) fn cast_each(values: &mut [Value]) {
    if values.iter().all(|it| vector::is_convertible(&it.data_type())) {
        values.iter_mut().for_each(|it| it.cast_to(&narrowest(it)));
    }
}

/// Gives vectors, string literals and NULLs their common type, if one of them is a vector.
pub(super) fn unify(values: &mut [Value]) {
    let fits =
        |it: &Value| it.own.is(is_vector) || matches!(it.class(), Class::String | Class::Null);
    if !values.iter().any(|it| it.own.is(is_vector)) || !values.iter().all(fits) {
        return;
    }
    let types = values.iter().filter(|it| it.class() != Class::Null).map(narrowest);
    let common = types.reduce(|common, next| if common == next { common } else { any_vector() });
    let common = common.expect("one value is a vector");
    values.iter_mut().for_each(|it| it.cast_to(&common));
}
