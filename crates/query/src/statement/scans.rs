//! The queries by which the engine reads a table or its changes.

use datafusion::sql::sqlparser::ast::{Expr, Value};

use alluvium_relations::changes::cursor::FeedCursor;
use alluvium_relations::identity::table_reference;
use alluvium_rows::INDEX_COLUMN;
use alluvium_scan::sql::Statement;
use alluvium_sql::markers::ALL_COLUMNS;
use alluvium_sql::parser::{Fragment, Literal, compose};
use alluvium_sql::syntax::{Version, VersionedName, exact, quoted};
use alluvium_types::{DatasetKey, LogIndex};

/// The source and the filter of such a query.
#[must_use]
pub struct Scan {
    source: Fragment,
    conditions: Vec<Fragment>,
    /// The values of the conditions, as parameters, so that its plan can be kept.
    values: Vec<Option<Literal>>,
}

/// A long number is a `bigint` in every dialect.
fn index(at: LogIndex) -> Fragment {
    Fragment::expr(Expr::value(Value::Number(at.to_string(), true)))
}

impl Scan {
    fn of(source: Fragment) -> Self {
        Self { source, conditions: Vec::new(), values: Vec::new() }
    }

    /// The rows of the table with this stored name, whatever the search path is.
    pub fn of_table(name: &str) -> Self {
        Self::of(Fragment::path(&super::exact_name(name)))
    }

    /// The rows of a committed table, whatever its name is.
    pub fn of_key(table: DatasetKey) -> Self {
        Self::of(Fragment::name(&table_reference(table)))
    }

    /// The rows of a table at an index.
    pub fn as_of(table: DatasetKey, at: LogIndex) -> Self {
        let name =
            VersionedName { name: table_reference(table), version: Some(Version::Index(at)) };
        Self::of(Fragment::name(&name.join()))
    }

    /// The changes of a table after an index.
    pub fn of_changes(table: DatasetKey, after: LogIndex) -> Self {
        let table = Fragment::string(&quoted(&table_reference(table)));
        Self::of(compose("changes({}, {})", [table, index(after)]))
    }

    /// The changes of a table or a view from a cursor up to an index.
    pub fn of_feed(name: &str, start: FeedCursor, end: LogIndex) -> Self {
        let [name, start] = [quoted(name), start.to_string()].map(|it| Fragment::string(&it));
        Self::of(compose("changes({}, {}, {})", [name, start, index(end)]))
    }

    /// Keeps the rows in which a column has one of some values.
    pub fn having(mut self, column: &str, values: &[&str]) -> Self {
        let numbers = (1 + self.values.len()..).take(values.len());
        let list = numbers.map(|it| Expr::value(Value::Placeholder(format!("${it}")))).collect();
        self.values.extend(values.iter().map(|it| Some(Literal::Text((*it).to_owned()))));
        let expr = Expr::Identifier(exact(column)).into();
        self.conditions.push(Fragment::expr(Expr::InList { expr, list, negated: false }));
        self
    }

    /// Returns the query for all columns, also one that `*` leaves out.
    #[must_use]
    pub fn all(mut self) -> Statement {
        self.source = compose("{} AS {}", [self.source, Fragment::name(ALL_COLUMNS)]);
        self.select(compose("*", []))
    }

    /// Returns the query for some columns.
    #[must_use]
    pub fn columns(self, names: &[String]) -> Statement {
        self.select(Fragment::list(names.iter().map(|it| Fragment::name(it))))
    }

    /// Returns the query for the rows of a table in the order of their commits, but with those of one
    /// key prefix in key order. It needs `Pending::shows_row_indexes`.
    #[must_use]
    pub fn in_stream_order(self, columns: &[String], key: &[String]) -> Statement {
        let list = |names: &[String]| Fragment::list(names.iter().map(|it| Fragment::name(it)));
        let (prefix, version) = key.split_at(key.len().saturating_sub(1));
        let streams = (!prefix.is_empty()).then(|| compose("PARTITION BY {} ", [list(prefix)]));
        let order = compose(
            "max({}) OVER ({}ORDER BY {}), {}",
            [Fragment::name(INDEX_COLUMN), streams.unwrap_or_default(), list(version), list(key)],
        );
        let query = compose("SELECT {} FROM {} ORDER BY {}", [list(columns), self.source, order]);
        query.into_internal_query().into()
    }

    /// As [`Self::all`], sorted by a column.
    #[must_use]
    pub fn sorted_by(self, column: &str) -> Statement {
        let parts = [self.source, Fragment::name(ALL_COLUMNS), Fragment::name(column)];
        compose("SELECT * FROM {} AS {} ORDER BY {}", parts).into_internal_query().into()
    }

    fn select(self, items: Fragment) -> Statement {
        let filter = (!self.conditions.is_empty())
            .then(|| compose(" WHERE {}", [Fragment::join(" AND ", self.conditions)]));
        let query =
            compose("SELECT {} FROM {}{}", [items, self.source, filter.unwrap_or_default()]);
        query.into_internal_query().with_values(self.values).into()
    }
}
