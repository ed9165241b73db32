//! The queries by which the engine reads a table or its changes, built as trees.

use alluvium_types::{DatasetKey, LogIndex};
use arrow::array::{ArrayRef, AsArray as _};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, Ident, SelectItem, TableFactor, TableFunctionArgs, Value,
};

use crate::changes::cursor::FeedCursor;
use crate::identity::table_reference;
use crate::parse::build::{self, Rows};
use crate::parse::statement::Statement;
use crate::parse::{Version, VersionedName, quoted};

/// The source and the filter of such a query.
#[must_use]
pub struct Scan(Rows);

fn index(at: LogIndex) -> Expr {
    Expr::value(Value::Number(at.to_string(), true))
}

impl Scan {
    /// The rows of the table with this stored name, whatever the search path is.
    pub fn of_table(name: &str) -> Self {
        Self(Rows::of(build::table(super::exact_name(name), None)))
    }

    /// The rows of a committed table, whatever its name is.
    pub fn of_key(table: DatasetKey) -> Self {
        Self(Rows::of(build::table(vec![build::name(&table_reference(table))], None)))
    }

    /// The rows of a table at an index.
    pub fn as_of(table: DatasetKey, at: LogIndex) -> Self {
        let name =
            VersionedName { name: table_reference(table), version: Some(Version::Index(at)) };
        Self(Rows::of(build::table(vec![build::name(&name.join())], None)))
    }

    /// The changes of a table after an index.
    pub fn of_changes(table: DatasetKey, after: LogIndex) -> Self {
        Self::changes([build::text(&quoted(&table_reference(table))), index(after)])
    }

    /// The changes of a table or a view from a cursor up to an index.
    pub fn of_feed(name: &str, start: FeedCursor, end: LogIndex) -> Self {
        Self::changes([build::text(&quoted(name)), build::text(&start.to_string()), index(end)])
    }

    fn changes(values: impl IntoIterator<Item = Expr>) -> Self {
        let mut call = build::table(vec![Ident::new("changes")], None);
        if let TableFactor::Table { args, .. } = &mut call {
            let values = values.into_iter().map(|it| FunctionArg::Unnamed(it.into()));
            *args = Some(TableFunctionArgs { args: values.collect(), settings: None });
        }
        Self(Rows::of(call))
    }

    /// Keeps the rows in which a column has one of some values.
    pub fn having(self, column: &str, values: &[&str]) -> Self {
        let (expr, list) =
            (build::column(&[], column).into(), values.iter().map(|it| build::text(it)).collect());
        Self(self.0.filter([Expr::InList { expr, list, negated: false }]))
    }

    /// Keeps at least the rows in which a column has one of some values, which are not NULL.
    pub fn among(self, column: &str, values: &[ArrayRef]) -> Self {
        let literals = |values: &ArrayRef| {
            let is_number = values.data_type().is_integer();
            let texts = cast(values, &DataType::Utf8)
                .ok()
                .filter(|_| is_number || values.data_type().is_string())?;
            let literal = |text: &str| match is_number {
                true => Expr::value(Value::Number(text.to_owned(), false)),
                false => build::text(text),
            };
            Some(Vec::from_iter(texts.as_string::<i32>().iter().flatten().map(literal)))
        };
        let list = values.iter().map(literals).collect::<Option<Vec<_>>>().map(|it| it.concat());
        let expr = build::column(&[], column).into();
        Self(self.0.filter(list.filter(|it| !it.is_empty()).map(|list| Expr::InList {
            expr,
            list,
            negated: false,
        })))
    }

    /// Returns the query for all columns.
    #[must_use]
    pub fn all(self) -> Statement {
        self.select([SelectItem::Wildcard(Default::default())])
    }

    /// Returns the query for some columns.
    #[must_use]
    pub fn columns(self, names: &[String]) -> Statement {
        self.select(names.iter().map(|it| SelectItem::UnnamedExpr(build::column(&[], it))))
    }

    /// Its text is only shown, in `system.queries`.
    fn select(self, items: impl IntoIterator<Item = SelectItem>) -> Statement {
        let query = self.0.select(items);
        Statement::of_query(
            &query.to_string().replace(crate::parse::as_of::MARKER, " AS OF ").into(),
            query,
        )
    }
}
