//! Points in the history of a table. In a syntax tree the version is a part of the table's name,
//! behind a character that no name may have.

use std::fmt;

use alluvium_types::LogIndex;

/// Separates a name from its version. Dataset names have no control characters.
pub(crate) const MARKER: char = '\u{1}';

/// A point in the history of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Version {
    Index(LogIndex),
    /// Milliseconds since 1970.
    Time(i64),
    Tag(String),
}

/// A table's name and the point at which it is read, if the statement specifies one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionedName {
    /// The name.
    pub name: String,
    /// The point.
    pub version: Option<Version>,
}

impl Version {
    fn encode(&self) -> String {
        match self {
            Self::Index(index) => index.to_string(),
            Self::Time(time_ms) => format!("@{time_ms}"),
            Self::Tag(name) => format!("#{name}"),
        }
    }

    fn decode(text: &str) -> Option<Self> {
        match text.split_at_checked(1)? {
            ("@", time_ms) => time_ms.parse().ok().map(Self::Time),
            ("#", name) => Some(Self::Tag(name.to_owned())),
            _ => text.parse().ok().map(LogIndex).map(Self::Index),
        }
    }
}

/// As SQL.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Index(index) => write!(f, "{index}"),
            Self::Time(time_ms) => {
                let time = chrono::DateTime::from_timestamp_millis(*time_ms).unwrap_or_default();
                write!(f, "TIMESTAMP '{}'", time.format("%Y-%m-%dT%H:%M:%S%.3fZ"))
            }
            Self::Tag(name) => write!(f, "TAG '{name}'"),
        }
    }
}

impl VersionedName {
    /// Returns the one word that carries both.
    pub fn join(&self) -> String {
        match &self.version {
            Some(version) => format!("{}{MARKER}{}", self.name, version.encode()),
            None => self.name.clone(),
        }
    }
}

/// Takes a word apart that [`VersionedName::join`] made, or a plain one.
pub fn split_version(word: &str) -> VersionedName {
    let marked = word.rsplit_once(MARKER);
    match marked.and_then(|(name, version)| Some((name, Version::decode(version)?))) {
        Some((name, version)) => VersionedName { name: name.to_owned(), version: Some(version) },
        None => VersionedName { name: word.to_owned(), version: None },
    }
}
