//! The Arrow types and PostgreSQL OIDs of `vector` and `vector(n)`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::plan_err;
use datafusion::error::Result as PlanResult;
use datafusion::sql::sqlparser::ast::{ArrayElemTypeDef, DataType as SqlType, ObjectName};

use alluvium_sql::syntax::is_main;
use alluvium_types::limits::VECTOR_DIMENSIONS_MAX;

pub use alluvium_sql::any_vector as any_type;
pub use alluvium_sql::is_vector;

/// The OID of `vector`. It is above PostgreSQL's own types and below those of tables.
pub const OID: u32 = 14_000;
/// The OID of `vector[]`.
pub const ARRAY_OID: u32 = 14_001;

const NAME: &str = "vector";

/// Returns the `n` of `vector(n)`.
pub fn dimensions(data_type: &DataType) -> Option<u16> {
    let DataType::FixedSizeList(element, _) = data_type else { return None };
    let is_column_type = element.name() == Field::LIST_FIELD_DEFAULT_NAME;
    alluvium_rows::vector::dimensions(data_type).filter(|_| is_column_type)
}

pub(super) fn any_element() -> FieldRef {
    Arc::new(Field::new(NAME, DataType::Float32, true))
}

/// Returns the name of a type in an error message.
pub(super) fn type_name(data_type: &DataType) -> String {
    match is_vector(data_type) {
        true => NAME.to_owned(),
        false => alluvium_rows::schema::type_name(data_type),
    }
}

/// Returns the type that `vector`, `vector(n)` or `real[n]` names.
pub fn field_named(sql_type: &SqlType) -> PlanResult<Option<FieldRef>> {
    let data_type = match sql_type {
        SqlType::Custom(name, modifiers) if is_vector_name(name) => with_modifiers(modifiers)?,
        // `real[n]` must not get the type of `vector(n)`.
        SqlType::Array(ArrayElemTypeDef::SquareBracket(element, Some(length)))
            if is_real(element) =>
        {
            let Ok(length) = i32::try_from(*length) else { return Ok(None) };
            let element = Field::new("element", DataType::Float32, true);
            DataType::FixedSizeList(Arc::new(element), length)
        }
        _ => return Ok(None),
    };
    Ok(Some(Arc::new(Field::new("", data_type, true))))
}

fn is_vector_name(name: &ObjectName) -> bool {
    let parts = name.0.iter().filter_map(|part| part.as_ident());
    match parts.map(|part| part.value.as_str()).collect::<Vec<_>>().as_slice() {
        [name] => name.eq_ignore_ascii_case(NAME),
        [schema, name] => is_main(schema) && name.eq_ignore_ascii_case(NAME),
        _ => false,
    }
}

fn is_real(sql_type: &SqlType) -> bool {
    matches!(sql_type, SqlType::Real | SqlType::Float4 | SqlType::Float(_))
}

fn with_modifiers(modifiers: &[String]) -> PlanResult<DataType> {
    let dimensions = match modifiers {
        [] => return Ok(any_type()),
        [dimensions] => dimensions.parse::<u16>().ok(),
        _ => None,
    };
    match dimensions {
        Some(dimensions @ 1..=VECTOR_DIMENSIONS_MAX) => {
            Ok(alluvium_rows::vector::data_type(dimensions))
        }
        _ => plan_err!("dimensions for type vector must be from 1 to {VECTOR_DIMENSIONS_MAX}"),
    }
}
