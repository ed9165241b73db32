//! Our columns in the words of Delta Lake.
//!
//! Source: "Schema Serialization Format" of the Delta transaction log protocol. Must not: name a type that readers take for
//! other values. Invariant: a column that is left out is named.

use alluvium_types::{DataType, Field, Schema, TimeUnit};
use serde_json::{Value, json};

/// The columns of a table.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Columns {
    /// The schema as the protocol spells it.
    pub(super) schema: String,
    /// Names of columns whose type Delta Lake does not have.
    pub(super) left_out: Vec<String>,
    /// Whether there is a time without a zone, which not every reader knows.
    pub(super) has_local_time: bool,
}

impl Columns {
    pub(super) fn new(schema: &Schema) -> Self {
        let (fields, left_out) = fields(schema.shown_fields());
        let schema = json!({ "type": "struct", "fields": fields }).to_string();
        // A quote in a column's name is escaped, so that no name looks like this.
        let has_local_time = ["type", "elementType"]
            .iter()
            .any(|key| schema.contains(&format!("\"{key}\":\"timestamp_ntz\"")));
        Self { schema, left_out, has_local_time }
    }
}

/// Says whether readers that look for columns by name find in a file of `own` what `schema` calls so.
pub(super) fn are_found_by_name(own: &Schema, schema: &Schema) -> bool {
    schema.fields.iter().all(|field| {
        match own.fields.iter().find(|old| old.id == field.id) {
            Some(old) => old.name == field.name && !becomes_float(&old.data_type, &field.data_type),
            // It reads as NULL, unless another column had the name.
            None => {
                let name = field.name.to_lowercase();
                own.fields.iter().all(|old| old.name.to_lowercase() != name)
            }
        }
    })
}

/// Says whether a number was widened in a way that some readers refuse.
fn becomes_float(old: &DataType, new: &DataType) -> bool {
    let is_float = |kind: &DataType| matches!(kind, DataType::Float32 | DataType::Float64);
    is_float(new) && !is_float(old)
}

fn fields(fields: &[Field]) -> (Vec<Value>, Vec<String>) {
    let (mut known, mut left_out) = (Vec::new(), Vec::new());
    for field in fields {
        match type_of(&field.data_type) {
            Some(kind) => known.push(json!({
                "name": field.name, "type": kind, "nullable": field.nullable, "metadata": {},
            })),
            None => left_out.push(field.name.clone()),
        }
    }
    (known, left_out)
}

/// Returns a type of the protocol that holds every value; nothing when there is none.
fn type_of(data_type: &DataType) -> Option<Value> {
    let primitive = match data_type {
        DataType::Boolean => "boolean",
        DataType::Int8 => "byte",
        DataType::Int16 | DataType::UInt8 => "short",
        DataType::Int32 | DataType::UInt16 => "integer",
        DataType::Int64 | DataType::UInt32 => "long",
        DataType::UInt64 => "decimal(20,0)",
        DataType::Float32 => "float",
        DataType::Float64 => "double",
        DataType::Utf8 | DataType::Formatted(_) => "string",
        DataType::Binary | DataType::FixedSizeBinary(_) => "binary",
        DataType::Date32 => "date",
        // Parquet has no such unit: readers would take the seconds for something else.
        DataType::Timestamp(TimeUnit::Second, _) => return None,
        DataType::Timestamp(_, Some(_)) => "timestamp",
        DataType::Timestamp(_, None) => "timestamp_ntz",
        DataType::Decimal128(precision, scale) => {
            let is_legal = u8::try_from(*scale).is_ok_and(|scale| scale <= *precision);
            return is_legal.then(|| json!(format!("decimal({precision},{scale})")));
        }
        DataType::Time64Microsecond | DataType::Duration(_) => return None,
        DataType::List(element) => {
            let kind = type_of(&element.data_type)?;
            let contains_null = element.nullable;
            return Some(
                json!({ "type": "array", "elementType": kind, "containsNull": contains_null }),
            );
        }
        // The elements are optional in the Parquet files, although none is NULL.
        DataType::Vector(_) => {
            return Some(json!({ "type": "array", "elementType": "float", "containsNull": true }));
        }
        DataType::Struct(members) => {
            let (known, left_out) = fields(members);
            return left_out.is_empty().then(|| json!({ "type": "struct", "fields": known }));
        }
    };
    Some(json!(primitive))
}

#[cfg(test)]
mod tests {
    use alluvium_types::FieldId;

    use super::*;

    fn field(id: u32, name: &str, data_type: DataType) -> Field {
        Field { id: FieldId(id), name: name.to_owned(), data_type, nullable: true }
    }

    fn schema(fields: Vec<Field>) -> Schema {
        Schema { fields, key_columns: Vec::new() }
    }

    #[test]
    fn a_column_without_a_counterpart_is_left_out_by_name() {
        let of_times = DataType::List(Box::new(field(5, "item", DataType::Time64Microsecond)));
        let columns = Columns::new(&schema(vec![
            field(1, "n", DataType::UInt32),
            field(2, "at", DataType::Time64Microsecond),
            field(3, "times", of_times),
            field(4, "seen", DataType::Timestamp(TimeUnit::Millisecond, None)),
            field(6, "second", DataType::Timestamp(TimeUnit::Second, None)),
        ]));
        assert_eq!(columns.left_out, ["at", "times", "second"]);
        assert!(columns.has_local_time);
        let expected = r#"{"fields":[{"metadata":{},"name":"n","nullable":true,"type":"long"},{"metadata":{},"name":"seen","nullable":true,"type":"timestamp_ntz"}],"type":"struct"}"#;
        assert_eq!(columns.schema, expected);
    }

    #[test]
    fn a_vector_is_an_array_of_floats() {
        let array = json!({ "type": "array", "elementType": "float", "containsNull": true });
        assert_eq!(type_of(&DataType::Vector(3)), Some(array));
    }

    #[test]
    fn a_name_that_meant_another_column_is_not_found_by_name() {
        let old = schema(vec![field(1, "a", DataType::Int32), field(2, "b", DataType::Int32)]);
        let same = |fields| are_found_by_name(&old, &schema(fields));
        assert!(same(vec![field(1, "a", DataType::Int64), field(3, "new", DataType::Utf8)]));
        assert!(!same(vec![field(1, "renamed", DataType::Int32)]));
        assert!(!same(vec![field(1, "a", DataType::Float64)]));
        assert!(!same(vec![field(1, "a", DataType::Int32), field(3, "B", DataType::Int32)]));
    }
}
