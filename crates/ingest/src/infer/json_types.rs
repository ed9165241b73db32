//! The types of JSON columns, including the fields and elements of nested values.

use std::collections::BTreeMap;

use alluvium_rows::text::JSON_NOT_FINITE;
use arrow::datatypes::{DataType, Field, Fields};

use super::numeric::Numeric;
use crate::json::{Json, Kind, Object};
use crate::numbers::Numeral;
use crate::{Error, Location};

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
    /// Strings, or scalars of several kinds.
    Text,
    List(Box<Shape>),
    Struct(JsonTypes),
}

impl JsonTypes {
    pub(super) fn observe(&mut self, object: &Object<'_>, at: Location) -> Result<(), Error> {
        for (key, value) in object {
            if !self.field(key).observe(value) {
                return Err(Error::MixedKinds { at, column: key.clone().into_owned() });
            }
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

impl Shape {
    /// Returns false if an object meets another kind of value.
    fn observe(&mut self, value: &Json<'_>) -> bool {
        let mut is_consistent = true;
        let is_non_finite = JSON_NOT_FINITE.contains(&value.text());
        *self = match (std::mem::take(self), &value.kind) {
            (same, Kind::Null) => same,
            (Self::Unknown, Kind::Object(_)) => {
                let mut shape = Self::Struct(JsonTypes::default());
                is_consistent = shape.observe(value);
                shape
            }
            (Self::Struct(mut fields), Kind::Object(object)) => {
                is_consistent = object.iter().all(|(key, value)| fields.field(key).observe(value));
                Self::Struct(fields)
            }
            (Self::Struct(_), _) | (_, Kind::Object(_)) => return false,
            (seen, Kind::Array(items)) => {
                let mut item = if let Self::List(item) = seen { item } else { Box::new(seen) };
                is_consistent = items.iter().all(|value| item.observe(value));
                Self::List(item)
            }
            (list @ Self::List(_), _) => list,
            (Self::Unknown | Self::Boolean, Kind::Boolean) => Self::Boolean,
            (Self::Unknown | Self::NonFinite, _) if is_non_finite => Self::NonFinite,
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
        is_consistent
    }

    fn data_type(&self) -> DataType {
        match self {
            Self::Unknown => DataType::Null,
            Self::Boolean => DataType::Boolean,
            Self::Number(numeric) => numeric.json_type(),
            Self::NonFinite | Self::Text => DataType::Utf8,
            Self::List(item) => DataType::new_list(item.data_type(), true),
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
