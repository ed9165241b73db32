//! The SQL dialects, and the declared types that only one of them records (ADR 0067).

use bincode::{Decode, Encode};

use crate::Rules;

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

    /// Returns the text to store for SQL of this dialect in entry format 14: see [`Rules`].
    #[must_use]
    pub fn stored(self, sql: &str) -> String {
        Rules::newest(self, crate::codec::IDENTITY_FORMAT).stored(sql)
    }

    /// Returns the dialect and the SQL of a stored text.
    #[must_use]
    pub fn of_stored(text: &str) -> (Self, &str) {
        let (rules, sql) = Rules::of_stored(text);
        (rules.dialect, sql)
    }
}

/// Returns the most characters of a [declared type](crate::Property::DeclaredType), if it has a limit.
#[must_use]
pub fn declared_length(declared_type: &str) -> Option<usize> {
    declared_type.strip_suffix(')')?.split_once('(')?.1.parse().ok()
}

/// The declared type of a `numeric` without a size, and of an array of them. Its column stores a
/// fixed number of places.
pub const UNSIZED_NUMERIC: &str = "numeric";

/// Returns the format of the elements of a declared type such as `uuid[]`.
#[must_use]
pub fn element_format(declared_type: &str) -> Option<crate::TextFormat> {
    crate::TextFormat::named(declared_type.strip_suffix("[]")?)
}

/// Returns the `p` of the declared type `time(p) without time zone`.
#[must_use]
pub fn time_precision(declared_type: &str) -> Option<u32> {
    declared_type.strip_prefix("time(")?.strip_suffix(") without time zone")?.parse().ok()
}

/// Returns the first entry format in which a column can have a declared type.
#[must_use]
pub fn declared_type_format(declared_type: &str) -> u16 {
    let is_checked =
        element_format(declared_type).is_some() || time_precision(declared_type).is_some();
    match is_checked || declared_type == UNSIZED_NUMERIC {
        true => crate::codec::DEPENDENCY_FORMAT,
        false => crate::codec::IDENTITY_FORMAT,
    }
}
