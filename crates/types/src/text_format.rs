//! The column types that are stored as text: `uuid`, `json` and `jsonb`. They need entry format 13.

use bincode::{Decode, Encode};

/// The format of a [`crate::DataType::Formatted`] column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
pub enum TextFormat {
    /// A UUID, in lowercase with hyphens.
    Uuid,
    /// A JSON document, as it was written.
    Json,
    /// A JSON document as PostgreSQL prints `jsonb`: keys sorted and distinct, uniform spacing.
    Jsonb,
}

impl TextFormat {
    /// Returns the name of the type in SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uuid => "uuid",
            Self::Json => "json",
            Self::Jsonb => "jsonb",
        }
    }

    /// Returns the format of a name, in any case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Uuid, Self::Json, Self::Jsonb]
            .into_iter()
            .find(|it| it.name().eq_ignore_ascii_case(name))
    }
}
