//! A statement as it passes between layers: SQL with its parameter values, or one plan of a write
//! that has been bound.

use std::any::Any;
use std::borrow::Cow;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast;

use alluvium_semantics::error::Error;
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::ddl::ParsedDdl;
use alluvium_sql::parser::{self, Class, Fragment, Literal, Sql};
use alluvium_sql::syntax::{functions_in, is_single_scan};

/// The functions that take an advisory lock. Those with `try` return whether they have it; the
/// others wait for it.
pub const TAKING_LOCKS: [&str; 8] = [
    "pg_advisory_lock",
    "pg_advisory_lock_shared",
    "pg_advisory_xact_lock",
    "pg_advisory_xact_lock_shared",
    "pg_try_advisory_lock",
    "pg_try_advisory_lock_shared",
    "pg_try_advisory_xact_lock",
    "pg_try_advisory_xact_lock_shared",
];

/// The function that waits for a materialized view.
pub const WAIT_FOR_VIEW: &str = "wait_for_view";

/// A longer text is not parsed before it is admitted, and counts as not streaming.
pub const STREAMING_TEXT_BYTES_MAX: usize = 4 * 1024;
/// The aggregates that keep only a value or two.
const SMALL_AGGREGATES: [&str; 8] =
    ["count", "sum", "min", "max", "avg", "mean", "bool_and", "bool_or"];

/// One SQL statement. Clones share its syntax tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// For a part, the write that it belongs to.
    sql: Sql,
    part: Option<Part>,
}

/// A query that the binder has made of a write.
#[derive(Debug, Clone)]
pub struct Part {
    /// A `BoundQuery` or a `KeptPart`, which are of a higher layer.
    pub query: Arc<dyn Any + Send + Sync>,
    pub is_streaming: bool,
    /// Whether the write begins with it, so that another node can bind the write to get it.
    pub is_first: bool,
}

impl PartialEq for Part {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.query, &other.query)
    }
}

impl Eq for Part {}

/// Returns the statements of a text, each with what runs it.
///
/// # Errors
/// [`Error::Syntax`], and [`Error::NotSupported`] for what a session cannot do.
pub fn statements(text: &str) -> Result<Vec<(Statement, Class)>, Error> {
    Ok(parser::split(text)?.into_iter().map(|(sql, class)| (sql.into(), class)).collect())
}

/// Returns whether a statement is a write or DDL, and not a query.
#[must_use]
pub fn is_change(sql: &str) -> bool {
    Sql::from(sql).is_change()
}

impl Statement {
    pub fn with_part(&self, part: Part) -> Self {
        Self { sql: self.sql.clone(), part: Some(part) }
    }

    /// Returns the bound query that it is, if it is a [`Part`].
    pub fn bound<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        Arc::clone(&self.part.as_ref()?.query).downcast().ok()
    }

    pub fn part(&self) -> Option<&Part> {
        self.part.as_ref()
    }

    /// Returns its SQL, unless it is a [`Part`].
    pub fn whole(&self) -> Option<&Sql> {
        self.part.is_none().then_some(&self.sql)
    }

    /// Returns its SQL, if its text is all that it is.
    pub fn written(&self) -> Option<&Sql> {
        self.whole().filter(|it| it.is_text())
    }

    /// Returns its SQL, or that of the write that it is a part of.
    pub fn sql(&self) -> &Sql {
        &self.sql
    }

    /// Returns the statement with these values for `$1`, `$2` and so on. `None` leaves one open.
    #[must_use]
    pub fn with_values(&self, values: Vec<Option<Literal>>) -> Self {
        Self { sql: self.sql.with_values(values), part: self.part.clone() }
    }

    /// Returns another statement with the same parameter values, such as the query of a `DECLARE`.
    #[must_use]
    pub fn with_text(&self, text: &str) -> Self {
        Sql::from(text).with_values(Arc::clone(self.sql.values())).into()
    }

    /// Returns its text, without parameter values.
    #[must_use]
    pub fn text(&self) -> &str {
        self.sql.text()
    }

    pub fn shared_text(&self) -> Arc<str> {
        Arc::clone(self.sql.text())
    }

    /// Returns whether it is a write or DDL, and not a query.
    #[must_use]
    pub fn is_change(&self) -> bool {
        self.whole().is_some_and(Sql::is_change)
    }

    /// Returns whether it is a client's DDL, or another change that is no write.
    #[must_use]
    pub fn is_definition(&self) -> bool {
        self.whole().is_some_and(Sql::is_definition)
    }

    /// Returns whether a change can be a part of a transaction. The others take effect by
    /// themselves.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.sql.is_transactional()
    }

    /// Returns whether it is `DROP SCHEMA .. CASCADE`.
    #[must_use]
    pub fn drops_schema_contents(&self) -> bool {
        let cascades = |tree: &parser::Statement| {
            matches!(tree, parser::Statement::Ddl(ParsedDdl::DropSchemas { cascade: true, .. }))
        };
        self.is_definition() && self.sql.inspect(cascades) == Ok(true)
    }

    /// Returns whether it calls one of some functions, whose names are in lowercase.
    #[must_use]
    pub fn calls(&self, functions: &[&str]) -> bool {
        self.whole().is_some_and(|it| it.calls(functions))
    }

    /// Returns whether it names a table with these consecutive parts in its name: a schema, a
    /// table, or both.
    #[must_use]
    pub fn reads(&self, parts: &[&str]) -> bool {
        self.whole().is_some_and(|it| it.reads(parts))
    }

    /// Returns whether it calls a function that takes an advisory lock.
    #[must_use]
    pub fn takes_advisory_lock(&self) -> bool {
        self.calls(&TAKING_LOCKS)
    }

    /// Returns whether it calls `wait_for_view`.
    #[must_use]
    pub fn waits_for_view(&self) -> bool {
        self.calls(&[WAIT_FOR_VIEW])
    }

    /// Returns the highest number of a parameter that has no value.
    ///
    /// # Errors
    /// If the text has no valid tokens, or too many parameters.
    pub fn open_parameters(&self) -> Result<usize, Error> {
        Ok(self.sql.open_parameters()?)
    }

    /// Returns whether it needs little memory: it passes on the rows of one table, or makes one row
    /// of them all. So does an invalid statement, which only fails.
    #[doc(hidden)]
    pub fn is_streaming(&self, is_aggregate: impl Fn(&str) -> bool) -> bool {
        if let Some(part) = &self.part {
            return part.is_streaming;
        }
        if self.sql.is_text() && STREAMING_TEXT_BYTES_MAX < self.text().len() {
            return false;
        }
        let keeps_rows = |name: &String| is_aggregate(name) && !SMALL_AGGREGATES.contains(&&**name);
        let streams = |tree: &parser::Statement| {
            let parser::Statement::Query(parsed) = tree else { return false };
            let ast::Statement::Query(query) = &parsed.body else { return false };
            parsed.explain.is_none()
                && is_single_scan(query)
                && !functions_in(query).iter().any(keeps_rows)
        };
        !self.is_change() && self.sql.inspect(streams).unwrap_or(true)
    }

    /// Returns what tells its result from that of any other statement over the same tables.
    pub fn cache_key(&self, mode: &SqlMode) -> Option<Cow<'_, str>> {
        let values = self.written()?.values();
        Some(match values.is_empty() && *mode == SqlMode::default() {
            true => self.text().into(),
            false => format!("\0{mode:?}{values:?}{}", self.text()).into(),
        })
    }

    /// Returns a text and values from which another node gets the same plan, if there are any.
    pub fn portable(&self) -> Option<(String, Vec<Option<Literal>>)> {
        self.part.as_ref().is_none_or(|it| it.is_first).then(|| self.sql.portable())?
    }
}

impl From<Sql> for Statement {
    fn from(sql: Sql) -> Self {
        Self { sql, part: None }
    }
}

impl From<Fragment> for Statement {
    fn from(fragment: Fragment) -> Self {
        Sql::from(fragment).into()
    }
}

impl<T: AsRef<str> + ?Sized> From<&T> for Statement {
    fn from(text: &T) -> Self {
        Sql::from(text.as_ref()).into()
    }
}

impl From<&Self> for Statement {
    fn from(statement: &Self) -> Self {
        statement.clone()
    }
}

impl Default for Statement {
    fn default() -> Self {
        "".into()
    }
}
