//! The rules under which stored SQL is evaluated. Comments before its text record them, so that it
//! keeps its meaning when the dialect of the cluster or the version changes (ADR 0097).

use crate::codec::{DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use crate::{ConstraintKind, Definition, Dialect, Property, PutView};

/// Enclose the time zone of a view, between the prefix of the rules and the query.
const ZONE_MARKS: (&str, &str) = ("/* time zone ", " */ ");

/// The only function in which the revisions of the default dialect differ.
const REVISED_FUNCTION: &str = "current_setting";

/// A revision of a dialect.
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
    const ALL: [Self; 4] = [
        Self { dialect: Dialect::Alluvium, revision: Revision::First },
        Self { dialect: Dialect::Alluvium, revision: Revision::Second },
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
        match format < DEPENDENCY_FORMAT {
            true => Self { dialect, revision: Revision::First },
            false => dialect.into(),
        }
    }

    /// Returns their name in stored SQL.
    #[must_use]
    pub fn name(self) -> &'static str {
        match (self.dialect, self.revision) {
            (Dialect::Postgresql, Revision::Second) => "postgresql 2",
            (Dialect::Alluvium, Revision::Second) => "alluvium 2",
            (dialect, Revision::First) => dialect.name(),
        }
    }

    /// Returns the rules of a [name](Self::name).
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    /// Returns the rules of SQL that is stored without a prefix. Where the revisions agree, it
    /// counts as the newest, and so needs no newer entry format.
    fn implied_by(sql: &str) -> Self {
        match sql.to_ascii_lowercase().contains(REVISED_FUNCTION) {
            true => Self { dialect: Dialect::Alluvium, revision: Revision::First },
            false => Self::default(),
        }
    }

    /// Returns the text to store for a row filter, a default or a constraint. The SQL itself never
    /// begins with a comment.
    #[must_use]
    pub fn stored(self, sql: &str) -> String {
        let is_first = self.revision == Revision::First;
        match self.dialect == Dialect::Alluvium && (is_first || self == Self::implied_by(sql)) {
            true => sql.to_owned(),
            false => format!("/* {} */ {sql}", self.name()),
        }
    }

    /// Returns the rules and the SQL of a stored text.
    #[must_use]
    pub fn of_stored(text: &str) -> (Self, &str) {
        let marked = text.strip_prefix("/* ").and_then(|rest| rest.split_once(" */ "));
        let found = marked.and_then(|(name, sql)| Some((Self::named(name)?, sql)));
        let found = found.filter(|(rules, _)| rules.name() != Dialect::Alluvium.name());
        found.unwrap_or_else(|| (Self::implied_by(text), text))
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
    let (rules, zone, sql) = Rules::of_stored_query(text);
    zone.is_some() || text != Rules::newest(rules.dialect, IDENTITY_FORMAT).stored(sql)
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

    #[test]
    fn the_default_dialect_records_its_revision_only_where_that_matters() {
        let (first, sql) =
            (Rules::newest(Dialect::Alluvium, IDENTITY_FORMAT), "a = CURRENT_SETTING('app.a')");
        let marked = format!("/* alluvium 2 */ {sql}");
        for (rules, text, is_new) in [(first, sql, false), (Rules::default(), &marked, true)] {
            assert_eq!(rules.stored(sql), text);
            assert_eq!(Rules::of_stored(text), (rules, sql));
            assert_eq!(needs_dependency_format(text), is_new);
        }
        assert_eq!(first.stored("a = 1"), "a = 1");
    }
}
