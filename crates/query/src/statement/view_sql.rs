//! A view given as a structure. It becomes a `CREATE VIEW`, so that one code path checks all views.

use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::parser::{Fragment, compose};
use alluvium_types::{DatasetName, Redaction, ViewColumn};

/// A view that somebody asks for. Nothing of it is checked yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewView {
    /// Its name.
    pub name: DatasetName,
    /// The dataset or view that it is over.
    pub base: DatasetName,
    /// Its columns.
    pub columns: Vec<ViewColumn>,
    /// A condition in SQL over the columns of the base.
    pub filter: Option<String>,
    /// Whether it may take the place of a view with the name.
    pub replaces: bool,
}

impl NewView {
    /// Returns the `CREATE VIEW` that says the same.
    ///
    /// # Errors
    /// When it has no column, or a filter that goes on behind its condition.
    pub fn statement(&self) -> Result<Statement, Error> {
        if self.columns.is_empty() {
            return Err(invalid("a view must have at least one column"));
        }
        let name = Fragment::name;
        let shown = |it: &ViewColumn| compose("{} AS {}", [name(&it.source), name(&it.name)]);
        let filter = self.filter.as_deref().map(Fragment::condition).transpose()?;
        let redactions = Vec::from_iter(self.columns.iter().filter_map(redaction));
        let redactions = (!redactions.is_empty())
            .then(|| compose(" WITH REDACTION ({})", [Fragment::list(redactions)]));
        let parts = [
            compose(if self.replaces { "CREATE OR REPLACE" } else { "CREATE" }, []),
            name(self.name.as_str()),
            Fragment::list(self.columns.iter().map(shown)),
            name(self.base.as_str()),
            filter.map(|it| compose(" WHERE {}", [it])).unwrap_or_default(),
            redactions.unwrap_or_default(),
        ];
        Ok(compose("{} VIEW {} AS SELECT {} FROM {}{}{}", parts).into())
    }
}

fn redaction(column: &ViewColumn) -> Option<Fragment> {
    let name = Fragment::name(&column.name);
    Some(match column.redaction? {
        Redaction::Null => compose("{} NULL", [name]),
        Redaction::Hash => compose("{} HASH", [name]),
        Redaction::Mask { prefix, suffix } => {
            compose("{} MASK({}, {})", [name, Fragment::number(prefix), Fragment::number(suffix)])
        }
    })
}
