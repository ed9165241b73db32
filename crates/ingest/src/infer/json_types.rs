//! The types of JSON columns, including the fields and elements of nested values.

use std::collections::BTreeMap;

use alluvium_rows::text::JSON_NOT_FINITE;
use arrow::datatypes::{DataType, Field, Fields};

use super::numeric::Numeric;
use super::{Wanted, is_same};
use crate::json::{Json, Kind, Object};
use crate::names::tidy;
use crate::numbers::Numeral;
use crate::{Error, Location};

/// The most fields of an inferred struct.
const FIELDS_MAX: usize = 256;

/// The fields of the objects seen so far, each with its position in the schema.
#[derive(Default)]
pub(super) struct JsonTypes(BTreeMap<String, (usize, Shape)>);

#[derive(Default)]
enum Shape {
    /// Only nulls.
    #[default]
    Unknown,
    Boolean,
    Number(Numeric),
    /// Only the strings that stand for NaN and infinity: text, unless numbers follow.
    NonFinite,
    /// Strings, or values of several kinds, which are kept as JSON text.
    Text,
    List(Box<Shape>),
    Struct(JsonTypes),
}

impl JsonTypes {
    /// Observes a row. Its keys are columns, whose names do not differ by case alone.
    pub(super) fn observe_row(
        &mut self,
        object: &Object<'_>,
        at: Location,
        wanted: &Wanted<'_>,
    ) -> Result<(), Error> {
        for key in wanted.key_columns {
            let found = object.iter().find(|(name, _)| is_same(name, key)).map(|(_, it)| it);
            // An absent key may be a partition column, or misspelled.
            if found.is_some_and(|value| matches!(value.kind, Kind::Null)) {
                return Err(Error::NullKey { at, column: key.clone() });
            }
        }
        let is_ordered = wanted.options.keys_in_file_order;
        for (key, value) in entries(object, is_ordered) {
            let name = match self.0.contains_key(key) {
                true => key.to_owned(),
                false => {
                    self.0.keys().find(|it| is_same(it, key)).cloned().unwrap_or_else(|| tidy(key))
                }
            };
            self.field(&name).observe(value, is_ordered);
        }
        Ok(())
    }

    pub(super) fn fields(&self) -> Fields {
        let mut fields: Vec<_> = self.0.iter().collect();
        fields.sort_by_key(|(_, (position, _))| *position);
        let fields = fields.into_iter();
        fields.map(|(name, (_, shape))| Field::new(name, shape.data_type(), true)).collect()
    }

    fn field(&mut self, name: &str) -> &mut Shape {
        let position = self.0.len();
        &mut self.0.entry(name.to_owned()).or_insert((position, Shape::Unknown)).1
    }
}

/// Returns the entries of an object by name, or in the order of its text.
fn entries<'a>(object: &'a Object<'a>, is_ordered: bool) -> Vec<(&'a str, &'a Json<'a>)> {
    let mut entries: Vec<_> = object.iter().map(|(key, value)| (&**key, value)).collect();
    if is_ordered {
        entries.sort_by_key(|(_, value)| value.source.as_ptr());
    }
    entries
}

impl Shape {
    fn observe(&mut self, value: &Json<'_>, is_ordered: bool) {
        let is_non_finite = JSON_NOT_FINITE.contains(&value.text());
        let seen = match (std::mem::take(self), &value.kind) {
            (Self::Unknown, Kind::Object(_)) => Self::Struct(JsonTypes::default()),
            (Self::Unknown, Kind::Array(_)) => Self::List(Box::default()),
            (seen, _) => seen,
        };
        *self = match (seen, &value.kind) {
            (same, Kind::Null) => same,
            (Self::Struct(mut fields), Kind::Object(object)) => {
                for (key, value) in entries(object, is_ordered) {
                    fields.field(key).observe(value, is_ordered);
                }
                // So many keys are data, such as IDs, and not fields.
                if FIELDS_MAX < fields.0.len() { Self::Text } else { Self::Struct(fields) }
            }
            (Self::List(mut item), Kind::Array(items)) => {
                items.iter().for_each(|value| item.observe(value, is_ordered));
                Self::List(item)
            }
            (Self::Unknown | Self::Boolean, Kind::Boolean) => Self::Boolean,
            (Self::Unknown | Self::NonFinite, Kind::String(_)) if is_non_finite => Self::NonFinite,
            (Self::Unknown, Kind::Number) => number(Numeric::default(), value),
            (Self::NonFinite, Kind::Number) => {
                let mut numeric = Numeric::default();
                numeric.observe_non_finite();
                number(numeric, value)
            }
            (Self::Number(numeric), kind) if is_non_finite || matches!(kind, Kind::Number) => {
                number(numeric, value)
            }
            _ => Self::Text,
        };
    }

    fn data_type(&self) -> DataType {
        match self {
            Self::Unknown => DataType::Null,
            Self::Boolean => DataType::Boolean,
            Self::Number(numeric) => numeric.json_type(),
            Self::NonFinite | Self::Text => DataType::Utf8,
            Self::List(item) => DataType::new_list(item.data_type(), true),
            Self::Struct(fields) if fields.0.is_empty() => DataType::Utf8,
            Self::Struct(fields) => DataType::Struct(fields.fields()),
        }
    }
}

fn number(mut numeric: Numeric, value: &Json<'_>) -> Shape {
    match Numeral::parse(value.text()) {
        Some(numeral) => numeric.observe(value.text(), numeral),
        None => numeric.observe_non_finite(),
    }
    Shape::Number(numeric)
}
