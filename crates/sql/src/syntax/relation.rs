//! Table names as a statement writes them, and the names of the catalog and its schemas.

use sqlparser::ast::{Ident, ObjectName};
use sqlparser::tokenizer::Location;

use super::{VersionedName, split_version};

/// The one catalog.
pub const CATALOG: &str = "alluvium";

/// The schema of datasets.
pub const MAIN: &str = "public";

/// Another name of it.
const MAIN_ALIAS: &str = "main";

/// The schema of tables about the log itself.
pub const SYSTEM: &str = "system";

/// Says whether a schema is that of datasets.
pub fn is_main(schema: &str) -> bool {
    schema.eq_ignore_ascii_case(MAIN) || schema.eq_ignore_ascii_case(MAIN_ALIAS)
}

/// A table as a statement names it.
#[derive(Debug, Clone)]
pub struct Relation {
    /// The parts of its name, from the catalog down; the last one carries the version.
    pub parts: Vec<Ident>,
}

impl Relation {
    /// Returns what a statement names, when it is made of words.
    pub fn of(name: &ObjectName) -> Option<Self> {
        let parts: Option<Vec<Ident>> =
            name.0.iter().map(|part| part.as_ident().cloned()).collect();
        parts.filter(|parts| !parts.is_empty()).map(|parts| Self { parts })
    }

    /// Returns the last part: the table's own name and version.
    pub fn name(&self) -> VersionedName {
        let last = self.parts.last().expect("a parsed name has a part");
        split_version(&last.value)
    }

    /// Says whether the last part was quoted.
    pub fn is_quoted(&self) -> bool {
        self.parts.last().is_some_and(|part| part.quote_style.is_some())
    }

    /// Returns the schema part, if there is one.
    pub fn schema(&self) -> Option<&str> {
        let position = self.parts.len().checked_sub(2)?;
        self.parts.get(position).map(|part| part.value.as_str())
    }

    /// Returns where the last part stands.
    pub fn location(&self) -> Location {
        self.parts.last().expect("a parsed name has a part").span.start
    }
}
