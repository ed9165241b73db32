//! The SQL dialects, and the declared types that only one of them records (ADR 0067).

use bincode::{Decode, Encode};

/// Precedes stored SQL of the PostgreSQL dialect. No other stored SQL begins with a comment.
const POSTGRESQL_PREFIX: &str = "/* postgresql */ ";

/// The types, names and results that SQL has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Dialect {
    /// Those of the first releases.
    #[default]
    Alluvium,
    /// PostgreSQL's. It needs entry format 14.
    Postgresql,
}

impl Dialect {
    /// Returns its name in `ALTER SYSTEM`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Alluvium => "alluvium",
            Self::Postgresql => "postgresql",
        }
    }

    /// Returns the dialect of a name, in any case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Alluvium, Self::Postgresql]
            .into_iter()
            .find(|it| it.name().eq_ignore_ascii_case(name))
    }

    /// Returns the text to store for a view's query, a row filter or a default of this dialect.
    #[must_use]
    pub fn stored(self, sql: &str) -> String {
        match self {
            Self::Alluvium => sql.to_owned(),
            Self::Postgresql => format!("{POSTGRESQL_PREFIX}{sql}"),
        }
    }

    /// Returns the dialect and the SQL of a stored text.
    #[must_use]
    pub fn of_stored(text: &str) -> (Self, &str) {
        text.strip_prefix(POSTGRESQL_PREFIX)
            .map_or((Self::Alluvium, text), |sql| (Self::Postgresql, sql))
    }
}

/// Returns the most characters of a [declared type](crate::Property::DeclaredType), if it has a limit.
#[must_use]
pub fn declared_length(declared_type: &str) -> Option<usize> {
    declared_type.strip_suffix(')')?.split_once('(')?.1.parse().ok()
}
