//! `CREATE TAG`, `DROP TAG` and `RESTORE TABLE`.

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use alluvium_relations::identity::table_at;
use alluvium_relations::name_lookup::read_index;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::ParsedHistory;
use alluvium_sql::syntax::{Version, VersionedName};
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetKey, LogIndex, SchemaVersion};

use super::scans::Scan;
use crate::plan::Planner;

/// A statement about the history of tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HistoryStatement {
    /// `CREATE TAG`.
    CreateTag {
        /// The tag.
        name: String,
        /// Its index; `None` for the newest.
        index: Option<LogIndex>,
    },
    /// `DROP TAG`.
    DropTag {
        /// The tag; `None` if there is none, and the statement allows for that.
        name: Option<String>,
    },
    /// `RESTORE TABLE`.
    Restore(Restore),
}

/// The earlier rows of a table, which replace its present ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restore {
    /// The table.
    pub name: String,
    /// The table and schema that `columns` belong to.
    pub schema: (DatasetKey, SchemaVersion),
    /// The index of the earlier rows.
    pub at: LogIndex,
    /// The present names of the columns of `rows`. Other columns are NULL.
    pub columns: Vec<String>,
    /// The query that returns the rows.
    pub rows: Statement,
}

impl Planner {
    pub(crate) fn history_change(
        &self,
        parsed: ParsedHistory,
        scope: &QueryScope,
    ) -> Result<HistoryStatement, Error> {
        Ok(match parsed {
            ParsedHistory::CreateTag { at: Some(Version::Time(_)), .. } => {
                return Err(unsupported("a tag AS OF a timestamp; use a log index"));
            }
            ParsedHistory::CreateTag { name, at } => {
                let index = at.map(|at| scope.read_index(Some(&at))).transpose()?;
                HistoryStatement::CreateTag { name, index }
            }
            ParsedHistory::DropTag { name, if_exists } => {
                let is_absent = catalog::tag(scope.sources.view.as_ref(), &name)?.is_none();
                HistoryStatement::DropTag { name: (!(if_exists && is_absent)).then_some(name) }
            }
            ParsedHistory::Restore { name, to } => {
                HistoryStatement::Restore(self.restore(name, to, scope)?)
            }
        })
    }

    /// Columns are matched by their id, so a renamed one gets its values back.
    fn restore(&self, name: Vec<Ident>, to: Version, scope: &QueryScope) -> Result<Restore, Error> {
        let table = self.dataset(&ObjectName::from(name), scope)?;
        let name = table.name().to_owned();
        if catalog::connector(scope.sources.view.as_ref(), table.key())?.is_some() {
            let what = format!(
                "restoring table {name:?}, which follows a database; drop its connector first"
            );
            return Err(unsupported(what));
        }
        let at = read_index(&VersionedName { name: name.clone(), version: Some(to) }, true, scope)?;
        let Some(earlier) = table_at(table.key(), None, at, scope)? else {
            return Err(invalid(format!("table {name:?} did not exist at index {at}")));
        };
        let (mut columns, mut selected) = (Vec::new(), Vec::new());
        for field in &table.schema.fields {
            if let Some(old) = earlier.schema.fields.iter().find(|old| old.id == field.id) {
                // How the values were converted is not known.
                if old.data_type != field.data_type && !old.data_type.widens_to(&field.data_type) {
                    return Err(unsupported(format!(
                        "restoring table {name:?} to before column {:?} got another type; clone it AS OF {at} instead",
                        field.name
                    )));
                }
                columns.push(field.name.clone());
                selected.push(old.name.clone());
            }
        }
        if columns.is_empty() {
            return Err(invalid(format!("table {name:?} had none of its columns at index {at}")));
        }
        let rows = Scan::as_of(table.key(), at).columns(&selected);
        Ok(Restore { name, schema: (table.key(), table.record.schema_version), at, columns, rows })
    }
}
