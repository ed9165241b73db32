//! The statements for clones, branches and dropped tables.

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use alluvium_relations::name_lookup::{TableOrView, qualify, read_index, spelled, table_not_found};
use alluvium_relations::schemas::{is_temporary, new_name};
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, invalid};
use alluvium_sql::parser::ddl::ParsedCatalog;
use alluvium_sql::syntax::{Relation, Version, VersionedName, normalized};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, LogIndex};

use crate::plan::Planner;

/// A statement about clones, branches or dropped tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatalogStatement {
    /// `CREATE TABLE .. CLONE`.
    Clone(NewClone),
    /// `ALTER TABLE .. MATERIALIZE`, with the table.
    Materialize(String),
    /// `UNDROP TABLE`, with the table.
    Undrop(String),
    /// `PURGE TABLE`, with the table.
    Purge(String),
    /// `CREATE BRANCH`, with the branch.
    CreateBranch(String),
    /// `MERGE BRANCH`, with the branch.
    MergeBranch(String),
    /// `DROP BRANCH`, with the branch; `None` if there is none, and the statement allows for that.
    DropBranch(Option<String>),
}

/// A clone to be created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewClone {
    /// Its name.
    pub name: String,
    /// Do nothing if a table has that name.
    pub if_absent: bool,
    /// The table to clone, and its name.
    pub source: (DatasetKey, String),
    /// The index to read that at; `None` for the newest.
    pub at: Option<LogIndex>,
}

impl Planner {
    pub(crate) fn catalog_change(
        &self,
        parsed: ParsedCatalog,
        scope: &QueryScope,
    ) -> Result<CatalogStatement, Error> {
        Ok(match parsed {
            ParsedCatalog::Clone { name, if_absent, source, at } => {
                let name = new_name(&Relation { parts: name }, scope)?;
                check_stored(&name)?;
                let (source, at) = clone_source(&table_ident(source, scope)?, at, scope)?;
                CatalogStatement::Clone(NewClone { name, if_absent, source, at })
            }
            ParsedCatalog::Materialize(name) => CatalogStatement::Materialize(
                self.dataset(&ObjectName::from(name), scope)?.name().to_owned(),
            ),
            ParsedCatalog::Undrop(name) => CatalogStatement::Undrop(dropped_name(name, scope)?),
            ParsedCatalog::Purge(name) => CatalogStatement::Purge(dropped_name(name, scope)?),
            ParsedCatalog::DropBranch { name, if_exists } => {
                let is_absent = catalog::branch(scope.sources.view.as_ref(), &name)?.is_none();
                CatalogStatement::DropBranch((!(if_exists && is_absent)).then_some(name))
            }
            ParsedCatalog::CreateBranch(name) => CatalogStatement::CreateBranch(name),
            ParsedCatalog::MergeBranch(name) => CatalogStatement::MergeBranch(name),
        })
    }
}

/// Returns a table's name as one word.
fn table_ident(parts: Vec<Ident>, scope: &QueryScope) -> Result<Ident, Error> {
    let name = qualify(&Relation { parts }, scope)?.parts.pop().expect("a name has a part");
    check_stored(&name.value).map(|()| name)
}

fn check_stored(name: &str) -> Result<(), Error> {
    match is_temporary(name) {
        true => Err(alluvium_semantics::error::unsupported("this statement on a temporary table")),
        false => Ok(()),
    }
}

fn clone_source(
    name: &Ident,
    version: Option<Version>,
    scope: &QueryScope,
) -> Result<((DatasetKey, String), Option<LogIndex>), Error> {
    let (is_quoted, is_past) = (name.quote_style.is_some(), version.is_some());
    let at = read_index(&VersionedName { name: name.value.clone(), version }, is_quoted, scope)?;
    match TableOrView::named(&name.value, is_quoted, at, scope)? {
        Some(TableOrView::Dataset(table)) => {
            // While it was dropped, it had the rows of the index before its drop.
            let at = if table.record.dropped { LogIndex(table.record.floor.0 - 1) } else { at };
            Ok(((table.key(), table.name().to_owned()), is_past.then_some(at)))
        }
        Some(TableOrView::View(view)) => {
            let name = view.name.as_str();
            Err(invalid(format!("{name:?} is a view; only a table can be cloned")))
        }
        None => match spelled(&name.value, is_quoted, scope.at, scope)? {
            Some(name) => Err(invalid(format!("table {name:?} did not exist at index {at}"))),
            None => Err(table_not_found(&name.value, scope.at, scope)?),
        },
    }
}

/// Spells a name as a dropped table does: an exact match wins, as for other tables.
fn dropped_name(parts: Vec<Ident>, scope: &QueryScope) -> Result<String, Error> {
    let ident = match (table_ident(parts.clone(), scope), parts.as_slice()) {
        // Its schema may have been dropped with it.
        (Err(Error::SchemaNotFound { .. }), [.., schema, table]) => {
            Ident::with_quote('"', format!("{}.{}", normalized(schema), normalized(table)))
        }
        (ident, _) => ident?,
    };
    let view = scope.sources.view.as_ref();
    let mut alike = None;
    for (dataset, _) in catalog::trash(view)? {
        let Some(table) = catalog::dataset(view, dataset, LogIndex::MAX)? else { continue };
        let name = table.name.as_str();
        if name == ident.value {
            return Ok(ident.value);
        }
        if ident.quote_style.is_none() && name.to_lowercase() == ident.value.to_lowercase() {
            alike = Some(name.to_owned());
        }
    }
    Ok(alike.unwrap_or(ident.value))
}
