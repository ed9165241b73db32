//! `COPY` from `STDIN` and to `STDOUT`: its rows and its format. Unknown options are rejected.

use sqlparser::ast::{CopySource, CopyTarget, Ident};
use sqlparser::tokenizer::TokenWithSpan;

use super::{Control, unsupported};
use crate::parser::cursor::Cursor;
use crate::parser::error::Error;
use crate::parser::{Fragment, Sql, compose};
use crate::syntax::{Relation, exact};

mod options;

/// Rows that come or go in bulk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copy {
    /// Which rows.
    pub rows: CopyRows,
    /// How they look as text; nothing when their values are bytes, which have one form.
    pub format: Option<CopyFormat>,
}

/// Which rows are copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyRows {
    /// Those that the client sends.
    Into(CopyTable),
    /// Those of a table.
    FromTable(CopyTable),
    /// The result of a query, which is as it was written.
    FromQuery(String),
}

/// A table and some of its columns; all if none is listed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyTable {
    name: Vec<Ident>,
    columns: Vec<Ident>,
}

impl CopyTable {
    /// Takes names that are spelled as in the catalog.
    pub fn exact<'a>(name: &str, columns: impl IntoIterator<Item = &'a str>) -> Self {
        Self { name: vec![exact(name)], columns: columns.into_iter().map(exact).collect() }
    }

    fn columns(&self) -> Option<Fragment> {
        let each = self.columns.chunks(1).map(Fragment::path);
        (!self.columns.is_empty()).then(|| Fragment::list(each))
    }

    /// Returns the query for its rows.
    #[must_use]
    pub fn select(&self) -> Sql {
        let columns = self.columns().unwrap_or_else(|| compose("*", []));
        compose("SELECT {} FROM {}", [columns, Fragment::path(&self.name)]).into()
    }

    /// Returns the query for its rows in the order of a column.
    #[must_use]
    pub fn select_by(&self, column: &str) -> Sql {
        let columns = self.columns().unwrap_or_else(|| compose("*", []));
        let parts = [columns, Fragment::path(&self.name), Fragment::name(column)];
        compose("SELECT {} FROM {} ORDER BY {}", parts).into()
    }

    /// Returns whether it lists a column, whose name must be in lowercase.
    #[must_use]
    pub fn has_column(&self, name: &str) -> bool {
        self.columns.iter().any(|it| it.value.eq_ignore_ascii_case(name))
    }

    /// Returns the same table with other columns; all if there are none.
    #[must_use]
    pub fn with_columns<'a>(&self, columns: impl IntoIterator<Item = &'a str>) -> Self {
        Self { name: self.name.clone(), columns: columns.into_iter().map(exact).collect() }
    }

    /// Returns an `INSERT` with the same target, by which the binder resolves that.
    #[must_use]
    pub fn insert(&self) -> Sql {
        let columns = self.columns().map(|it| compose(" ({})", [it])).unwrap_or_default();
        compose("INSERT INTO {}{} VALUES (NULL)", [Fragment::path(&self.name), columns]).into()
    }
}

/// How rows look that are copied as text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyFormat {
    /// Whether values are quoted; otherwise special letters are escaped.
    pub is_csv: bool,
    /// Between two values.
    pub delimiter: char,
    /// What stands for NULL.
    pub null: String,
    /// Whether the first line has names.
    pub has_header: bool,
    /// Whether those names must be the ones of the columns (`HEADER match`).
    pub matches_header: bool,
    /// Around a value.
    pub quote: char,
    /// Before a quote within a value.
    pub escape: char,
    /// The columns whose values are always written with quotes.
    pub force_quote: CopyColumns,
    /// The columns in which the null string is NULL even if it is quoted.
    pub force_null: CopyColumns,
    /// The columns in which the null string is a value even if it is not quoted.
    pub force_not_null: CopyColumns,
}

/// The columns that an option applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyColumns {
    /// `*`.
    All,
    /// Those with these names, which are lowercase unless they were quoted.
    Named(Vec<String>),
}

pub(super) fn copy(
    source: CopySource,
    query: &str,
    is_out: bool,
    target: &CopyTarget,
    format: Option<CopyFormat>,
) -> Result<Control, Error> {
    let is_here = matches!(target, CopyTarget::Stdin | CopyTarget::Stdout);
    if !is_here {
        return unsupported("COPY with a file or program on the server; use STDIN or STDOUT");
    }
    let rows = match source {
        CopySource::Query(_) if is_out => CopyRows::FromQuery(query.to_owned()),
        CopySource::Query(_) => return unsupported("COPY (query) FROM"),
        CopySource::Table { table_name, columns } => {
            let Some(Relation { parts: name }) = Relation::of(&table_name) else {
                return unsupported("a computed table name");
            };
            let table = CopyTable { name, columns };
            if is_out { CopyRows::FromTable(table) } else { CopyRows::Into(table) }
        }
    };
    Ok(Control::Copy(Copy { rows, format }))
}

/// Removes the options from the tokens of a `COPY`, and parses them. sqlparser lacks some.
pub(super) fn take_format(tokens: &mut Vec<TokenWithSpan>) -> Result<Option<CopyFormat>, Error> {
    let all = tokens.clone();
    let mut words = Cursor::new(&all);
    let is_any = |at: usize, names: [&str; 2]| names.iter().any(|name| words.is(at, name));
    let is_target = |at: &usize| is_any(*at, ["FROM", "TO"]) && is_any(at + 1, ["STDIN", "STDOUT"]);
    // Any other target is refused once the statement is parsed.
    let Some(direction) = (0..all.len()).find(is_target) else { return Ok(None) };
    let is_out = words.is(direction, "TO");
    words.at = direction + 2;
    *tokens = all[..words.at].to_vec();
    options::parse(&mut words, is_out)
}

impl CopyFormat {
    /// Returns the defaults of the CSV or the text format.
    #[must_use]
    pub fn new(is_csv: bool) -> Self {
        let (delimiter, null) = if is_csv { (',', "") } else { ('\t', "\\N") };
        Self {
            is_csv,
            delimiter,
            null: null.to_owned(),
            has_header: false,
            matches_header: false,
            quote: '"',
            escape: '"',
            force_quote: CopyColumns::Named(Vec::new()),
            force_null: CopyColumns::Named(Vec::new()),
            force_not_null: CopyColumns::Named(Vec::new()),
        }
    }
}

impl CopyColumns {
    /// Returns for each of the copied columns whether it is among these.
    ///
    /// # Errors
    /// The first name that is not a copied column.
    pub fn flags(&self, columns: &[String]) -> Result<Vec<bool>, &str> {
        let Self::Named(names) = self else { return Ok(vec![true; columns.len()]) };
        let mut flags = vec![false; columns.len()];
        for name in names {
            let exact = columns.iter().position(|it| it == name);
            let found = exact.or_else(|| columns.iter().position(|it| it.to_lowercase() == *name));
            flags[found.ok_or(name.as_str())?] = true;
        }
        Ok(flags)
    }
}
