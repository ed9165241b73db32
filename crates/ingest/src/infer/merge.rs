//! The columns of several files together.

use std::sync::Arc;

use alluvium_rows::schema::type_name;
use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Field, FieldRef, Fields};

use super::is_same;
use crate::Error;

/// The columns of the files so far.
#[derive(Default)]
pub(super) struct Columns {
    /// `None` before the first file.
    fields: Option<Vec<FieldRef>>,
    /// Whether one of the files has types of its own, so that its values cannot become text.
    has_typed_file: bool,
}

impl Columns {
    pub(super) fn add(
        &mut self,
        fields: Vec<FieldRef>,
        is_text: bool,
        is_declared: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        self.has_typed_file |= !is_text;
        let Some(known) = &self.fields else {
            self.fields = Some(fields);
            return Ok(());
        };
        let merged = union(known, &fields, is_same, |one, other| {
            let common = common_type(one.data_type(), other.data_type(), !self.has_typed_file);
            common.or_else(|| is_declared(one.name()).then(|| one.data_type().clone())).ok_or_else(
                || {
                    let [earlier, found] = [one, other].map(|field| type_name(field.data_type()));
                    Error::TypeConflict { column: one.name().clone(), earlier, found }
                },
            )
        });
        self.fields = Some(merged?);
        Ok(())
    }

    pub(super) fn fields(self) -> Vec<FieldRef> {
        self.fields.unwrap_or_default()
    }
}

/// Returns the fields of both lists. One that either lacks is nullable.
fn union<E>(
    first: &[FieldRef],
    second: &[FieldRef],
    is_same: fn(&str, &str) -> bool,
    common: impl Fn(&Field, &Field) -> Result<DataType, E>,
) -> Result<Vec<FieldRef>, E> {
    let nullable = |field: &FieldRef| Arc::new(Field::clone(field).with_nullable(true));
    let mut fields: Vec<FieldRef> = first.iter().map(nullable).collect();
    for other in second {
        match first.iter().zip(&mut fields).find(|(one, _)| is_same(one.name(), other.name())) {
            Some((one, merged)) => {
                let is_nullable = one.is_nullable() || other.is_nullable();
                *merged = Arc::new(Field::new(one.name(), common(one, other)?, is_nullable));
            }
            None => fields.push(nullable(other)),
        }
    }
    Ok(fields)
}

/// Returns a type for the values of both. The load still checks each value.
fn common_type(one: &DataType, other: &DataType, is_text: bool) -> Option<DataType> {
    use DataType::{
        Date32, Decimal128, Float64, Int64, List, Null, Struct, Timestamp, UInt64, Utf8,
    };
    let nested = |one: &Field, other: &Field| {
        common_type(one.data_type(), other.data_type(), is_text).ok_or(())
    };
    let common = match (one, other) {
        _ if one == other || type_name(one) == type_name(other) && !one.is_nested() => {
            Some(one.clone())
        }
        (Null, known) | (known, Null) => Some(known.clone()),
        (List(one), List(other)) => nested(one, other).ok().map(|it| DataType::new_list(it, true)),
        (Struct(one), Struct(other)) if is_text || one.len() == other.len() => {
            union(one, other, str::eq, nested).ok().map(|fields| Struct(Fields::from(fields)))
        }
        (Timestamp(unit, zone), Timestamp(finer, other)) if zone.is_some() == other.is_some() => {
            Some(Timestamp(*unit.max(finer), zone.clone()))
        }
        (Date32, local @ Timestamp(_, None)) | (local @ Timestamp(_, None), Date32) if is_text => {
            Some(local.clone())
        }
        (Decimal128(_, scale), Decimal128(_, other)) => {
            Some(Decimal128(DECIMAL128_MAX_PRECISION, *scale.max(other)))
        }
        (Decimal128(_, scale), whole) | (whole, Decimal128(_, scale)) if whole.is_integer() => {
            Some(Decimal128(DECIMAL128_MAX_PRECISION, *scale))
        }
        _ if one.is_unsigned_integer() && other.is_unsigned_integer() => Some(UInt64),
        (UInt64, signed) | (signed, UInt64) if signed.is_integer() => {
            Some(Decimal128(DECIMAL128_MAX_PRECISION, 0))
        }
        _ if one.is_integer() && other.is_integer() => Some(Int64),
        _ if [one, other].iter().all(|it| it.is_integer() || it.is_floating()) => Some(Float64),
        _ => None,
    };
    common.or(is_text.then_some(Utf8))
}
