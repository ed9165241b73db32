//! The rules under which stored SQL is evaluated. Comments before its text record them, so that it
//! keeps its meaning when the dialect of the cluster or the version changes (ADR 0097).

use crate::codec::{DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use crate::{ConstraintKind, Definition, Dialect, Property, PutView};

/// Enclose the time zone of a view, between the prefix of the rules and the query.
const ZONE_MARKS: (&str, &str) = ("/* time zone ", " */ ");

/// A revision of the PostgreSQL dialect. The default dialect has only one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Revision {
    /// That of entry format 14.
    First,
    /// That of entry format 15, and of every statement that a client sends.
    #[default]
    Second,
}

/// A dialect in one of its revisions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Rules {
    /// The dialect.
    pub dialect: Dialect,
    /// Its revision.
    pub revision: Revision,
}

impl From<Dialect> for Rules {
    fn from(dialect: Dialect) -> Self {
        Self { dialect, revision: Revision::default() }
    }
}

impl Rules {
    const POSTGRESQL: [Self; 2] = [
        Self { dialect: Dialect::Postgresql, revision: Revision::First },
        Self { dialect: Dialect::Postgresql, revision: Revision::Second },
    ];

    /// Returns a dialect in a revision.
    #[must_use]
    pub fn new(dialect: Dialect, revision: Revision) -> Self {
        Self { dialect, revision }
    }

    /// Returns the newest rules of a dialect that an entry format can record.
    #[must_use]
    pub fn newest(dialect: Dialect, format: u16) -> Self {
        match dialect == Dialect::Postgresql && format < DEPENDENCY_FORMAT {
            true => Self { dialect, revision: Revision::First },
            false => dialect.into(),
        }
    }

    /// Returns their name in stored SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match (self.dialect, self.revision) {
            (Dialect::Postgresql, Revision::Second) => "postgresql 2",
            (dialect, _) => dialect.name(),
        }
    }

    /// Returns the rules of a [name](Self::name).
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::POSTGRESQL.into_iter().chain([Self::default()]).find(|it| it.name() == name)
    }

    /// Returns the text to store for a row filter, a default or a constraint. The SQL itself never
    /// begins with a comment.
    #[must_use]
    pub fn stored(self, sql: &str) -> String {
        match self.dialect {
            Dialect::Alluvium => sql.to_owned(),
            Dialect::Postgresql => format!("/* {} */ {sql}", self.name()),
        }
    }

    /// Returns the rules and the SQL of a stored text.
    #[must_use]
    pub fn of_stored(text: &str) -> (Self, &str) {
        let marked = text.strip_prefix("/* ").and_then(|rest| rest.split_once(" */ "));
        let found = marked.and_then(|(name, sql)| {
            Some((Self::POSTGRESQL.into_iter().find(|it| it.name() == name)?, sql))
        });
        found.unwrap_or((Self::default(), text))
    }

    /// Returns the text to store for a view's query.
    #[must_use]
    pub fn stored_query(self, zone: Option<&str>, sql: &str) -> String {
        let (start, end) = ZONE_MARKS;
        zone.map_or_else(|| self.stored(sql), |it| self.stored(&format!("{start}{it}{end}{sql}")))
    }

    /// Returns the rules, the time zone and the SQL of a view's stored query.
    #[must_use]
    pub fn of_stored_query(text: &str) -> (Self, Option<&str>, &str) {
        let (rules, text) = Self::of_stored(text);
        match text.strip_prefix(ZONE_MARKS.0).and_then(|rest| rest.split_once(ZONE_MARKS.1)) {
            Some((zone, sql)) => (rules, Some(zone), sql),
            None => (rules, None, text),
        }
    }
}

/// Returns whether stored SQL has a mark that entry format 14 lacks.
pub(crate) fn needs_dependency_format(text: &str) -> bool {
    let (rules, zone, _) = Rules::of_stored_query(text);
    zone.is_some() || rules != Rules::newest(rules.dialect, IDENTITY_FORMAT)
}

impl PutView {
    pub(crate) fn stored_sql(&self) -> Option<&str> {
        self.definition.filter.as_ref().map(|it| it.predicate.as_str())
    }
}

impl Definition {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others store no SQL")]
    pub(crate) fn stored_sql(&self) -> Option<&str> {
        match self {
            Self::PutView(put) => put.stored_sql(),
            Self::PutQueryView { view, .. } => Some(&view.query),
            Self::SetProperty(_, Property::Default(_, sql)) => sql.as_deref(),
            Self::SetProperty(_, Property::AddConstraint(constraint)) => match &constraint.kind {
                ConstraintKind::Check(sql) | ConstraintKind::Generated(sql) => Some(sql),
                _ => None,
            },
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_sql_has_the_rules_and_the_format_that_it_was_stored_with() {
        let first = Rules::newest(Dialect::Postgresql, IDENTITY_FORMAT);
        let second = Rules::newest(Dialect::Postgresql, DEPENDENCY_FORMAT);
        for (rules, zone, text, format) in [
            (Rules::default(), None, "a = 1", 1),
            (Rules::default(), Some("Asia/Tokyo"), "/* time zone Asia/Tokyo */ a = 1", 15),
            (first, None, "/* postgresql */ a = 1", 14),
            (second, None, "/* postgresql 2 */ a = 1", 15),
            (second, Some("+02:00"), "/* postgresql 2 */ /* time zone +02:00 */ a = 1", 15),
        ] {
            assert_eq!(rules.stored_query(zone, "a = 1"), text);
            assert_eq!(Rules::of_stored_query(text), (rules, zone, "a = 1"));
            assert_eq!(needs_dependency_format(text), format == DEPENDENCY_FORMAT);
        }
    }
}
