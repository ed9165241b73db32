//! The types of SQL values: Arrow's, and those that share an Arrow type with plain text.

use std::sync::Arc;

use alluvium_functions::Type;
use alluvium_rows::formatted::format_of;
use alluvium_types::{TextFormat, declared_length, element_format};
use arrow::datatypes::{DataType, Field};

use crate::{DECLARED_TYPE, UNSIZED_NUMERIC};

/// Names the element of a vector whose dimensions are not known.
const VECTOR: &str = "vector";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SqlType {
    /// NULL, a string literal or a parameter, which takes its type from its context.
    Unknown,
    /// A number, a time, plain text, a vector or another type that Arrow describes in full.
    Plain(DataType),
    /// A `numeric` without a size, in the type that holds it. A decimal is written without trailing
    /// zeros. A double was computed from exact numbers only, and is rounded as they are.
    Numeric(DataType),
    /// A rank or a length. It is a `UInt64` that has a sign in arithmetic.
    Count,
    /// `varchar`, or with `is_fixed` `char`.
    Character {
        is_fixed: bool,
        length: Option<usize>,
    },
    /// `uuid`, `json` or `jsonb`.
    Formatted(TextFormat),
    /// As `Formatted` for an operand, but its text may be unchecked, and the default dialect returns
    /// it as plain text.
    Implied(TextFormat),
    Array(Box<SqlType>),
    Row(Vec<(String, SqlType)>),
}

/// Returns the type of vectors of any dimensions.
#[must_use]
pub fn any_vector() -> DataType {
    DataType::List(Arc::new(Field::new(VECTOR, DataType::Float32, true)))
}

/// Returns whether a type is `vector` or `vector(n)`.
#[must_use]
pub fn is_vector(data_type: &DataType) -> bool {
    match data_type {
        DataType::List(element) => {
            element.name() == VECTOR && *element.data_type() == DataType::Float32
        }
        DataType::FixedSizeList(element, _) => {
            element.name() == Field::LIST_FIELD_DEFAULT_NAME
                && alluvium_rows::vector::dimensions(data_type).is_some()
        }
        _ => false,
    }
}

impl SqlType {
    pub(crate) const APPROXIMATE: Self = Self::Numeric(DataType::Float64);
    pub(crate) const BIGINT: Self = Self::Plain(DataType::Int64);
    pub(crate) const BOOLEAN: Self = Self::Plain(DataType::Boolean);
    pub(crate) const DOUBLE: Self = Self::Plain(DataType::Float64);
    pub(crate) const INTEGER: Self = Self::Plain(DataType::Int32);
    pub(crate) const TEXT: Self = Self::Plain(DataType::Utf8);

    /// Returns the type of Arrow values whose text is plain.
    #[must_use]
    pub fn of(data_type: &DataType) -> Self {
        match data_type {
            DataType::Null => Self::Unknown,
            DataType::List(element) if !is_vector(data_type) => {
                Self::of(element.data_type()).array()
            }
            DataType::Struct(fields) => Self::Row(
                fields.iter().map(|it| (it.name().clone(), Self::of(it.data_type()))).collect(),
            ),
            _ => Self::Plain(data_type.clone()),
        }
    }

    /// Returns the type of a field that is marked with its format or its declared type.
    #[must_use]
    pub fn of_field(field: &Field) -> Self {
        let declared = field.metadata().get(DECLARED_TYPE);
        let text = format_of(field).map(Self::Formatted).or_else(|| Self::character(declared?));
        if let Some(format) = declared.and_then(|it| element_format(it)) {
            return Self::of(field.data_type()).with_text(&Self::Formatted(format));
        }
        let is_unsized = declared.is_some_and(|it| it == UNSIZED_NUMERIC);
        text.unwrap_or_else(|| Self::of(field.data_type()).unsized_if(is_unsized))
    }

    /// Returns the name by which a table declares a `numeric` without a size, or an array of `uuid`
    /// or JSON.
    #[must_use]
    pub fn declared_name(&self) -> Option<String> {
        match self {
            Self::Numeric(stored) if stored.is_decimal() => Some(UNSIZED_NUMERIC.to_owned()),
            Self::Array(element) => Some(format!("{}[]", element.format()?.name())),
            _ => None,
        }
    }

    /// Reads a name of [`crate::declared_type`].
    pub(crate) fn character(name: &str) -> Option<Self> {
        let is_fixed = !name.strip_prefix("character")?.starts_with(" varying");
        Some(Self::Character { is_fixed, length: declared_length(name) })
    }

    /// Returns the Arrow type of its values.
    #[must_use]
    pub fn data_type(&self) -> DataType {
        match self {
            Self::Unknown => DataType::Null,
            Self::Plain(data_type) | Self::Numeric(data_type) => data_type.clone(),
            Self::Count => DataType::UInt64,
            Self::Character { .. } | Self::Formatted(_) | Self::Implied(_) => DataType::Utf8,
            Self::Array(element) => DataType::new_list(element.data_type(), true),
            Self::Row(fields) => DataType::Struct(
                fields.iter().map(|(name, it)| Field::new(name, it.data_type(), true)).collect(),
            ),
        }
    }

    /// Returns the type by which the function library chooses an overload.
    pub(crate) fn for_library(&self) -> Type {
        Type::of(&self.data_type(), self.innermost().format())
    }

    /// Returns its format, if it is no array.
    #[must_use]
    pub fn format(&self) -> Option<TextFormat> {
        if let Self::Formatted(format) | Self::Implied(format) = self {
            Some(*format)
        } else {
            None
        }
    }

    /// Returns the type of the innermost elements of an array, or any other type itself.
    #[must_use]
    pub fn innermost(&self) -> &Self {
        if let Self::Array(element) = self { element.innermost() } else { self }
    }

    /// Replaces its text, also within arrays, by another kind of text.
    #[must_use]
    pub fn with_text(self, text: &Self) -> Self {
        match self {
            Self::Array(element) => element.with_text(text).array(),
            own if own.is_text() && text.is_text() && !matches!(text, Self::Plain(_)) => {
                text.clone()
            }
            own => own,
        }
    }

    pub(crate) fn array(self) -> Self {
        Self::Array(Box::new(self))
    }

    /// Returns the type of the elements of an array or a vector.
    pub(crate) fn element(&self) -> Self {
        match self {
            Self::Array(element) => element.as_ref().clone(),
            Self::Plain(
                DataType::List(it) | DataType::LargeList(it) | DataType::FixedSizeList(it, _),
            ) => Self::of(it.data_type()),
            _ => Self::Unknown,
        }
    }

    /// Returns the number of its dimensions. A vector is no array.
    pub(crate) fn depth(&self) -> usize {
        if let Self::Array(element) = self { 1 + element.depth() } else { 0 }
    }

    /// Makes its format implied, also within arrays.
    pub(crate) fn implied(self) -> Self {
        match self.innermost().format() {
            Some(format) => self.with_text(&Self::Implied(format)),
            None => self,
        }
    }

    /// Returns whether it is a number or a plain type, and satisfies `test`.
    pub(crate) fn is(&self, test: fn(&DataType) -> bool) -> bool {
        match self {
            Self::Plain(data_type) | Self::Numeric(data_type) => test(data_type),
            Self::Count => test(&DataType::UInt64),
            _ => false,
        }
    }

    /// Returns whether it is a decimal without a size, or an array of them.
    #[must_use]
    pub fn is_unsized(&self) -> bool {
        matches!(self.innermost(), Self::Numeric(stored) if stored.is_decimal())
    }

    /// Removes the size of a decimal, also within arrays.
    #[must_use]
    pub fn unsized_if(self, is_unsized: bool) -> Self {
        match self {
            Self::Array(element) if is_unsized => element.unsized_if(true).array(),
            Self::Plain(stored) if is_unsized && stored.is_decimal() => Self::Numeric(stored),
            other => other,
        }
    }

    /// Makes a double that stands for a `numeric` a plain one.
    pub(crate) fn settled(self) -> Self {
        if self == Self::APPROXIMATE { Self::DOUBLE } else { self }
    }

    pub(crate) fn is_text(&self) -> bool {
        matches!(self, Self::Character { .. } | Self::Formatted(_) | Self::Implied(_))
            || self.is(DataType::is_string)
    }

    pub(crate) fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Row(_)) || self.is(DataType::is_nested)
    }

    /// Returns whether it is `jsonb`.
    #[must_use]
    pub fn is_document(&self) -> bool {
        self.format() == Some(TextFormat::Jsonb)
    }
}
