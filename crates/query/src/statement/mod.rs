//! Statements that change something, analyzed into a [`Change`].
//!
//! Nothing here reads rows or changes state. A clause that cannot be honored is rejected, never
//! ignored.

use std::sync::Arc;

use clones::CatalogStatement;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::sql::sqlparser::ast::{Ident, ObjectName};
use ddl::Ddl;
use history::HistoryStatement;
use index::IndexStatement;
use writes::{Modification, NewRows, Step};

use alluvium_relations::name_lookup::{object, table_not_found};
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, nearest, unsupported};
use alluvium_sql::parser::ddl::AccessStatement;
use alluvium_sql::parser::{self, ParsedDrop};
use alluvium_sql::syntax::{MAIN, Relation, exact};
use alluvium_types::{Object, PolicySetting};

use crate::plan::Planner;

mod alter_table;
pub(crate) mod checks;
pub(crate) mod clones;
mod column_clauses;
mod constraints;
mod consumer;
mod create_as;
mod create_clauses;
mod create_like;
pub(crate) mod create_table;
pub(crate) mod create_view;
pub(crate) mod ddl;
pub(crate) mod defaults;
pub(crate) mod delete_keys;
pub(crate) mod describe;
mod drop;
mod generated;
mod grants;
pub(crate) mod history;
mod identity;
pub(crate) mod index;
mod layout;
mod maintenance;
mod materialized;
mod query_view;
mod rename_column;
mod reshape;
mod retype;
pub(crate) mod scans;
mod sequence;
mod stored_dates;
mod target;
pub(crate) mod view_sql;
pub(crate) mod writes;

pub(crate) use target::{Unqualified, plain_table};

/// A statement that changes something. Names are as the catalog spells them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// `INSERT`.
    Insert(NewRows),
    /// `CREATE USER`, `GRANT`, and whatever else is about users.
    Access(AccessStatement),
    /// `ALTER VIEW .. ROTATE KEY`.
    RotateKey {
        /// The view.
        name: String,
    },
    /// `PIN TABLE` and `UNPIN TABLE`.
    Pin {
        /// The dataset.
        name: String,
        /// Whether its files are kept in memory from now on.
        is_pinned: bool,
    },
    /// `ALTER TABLE .. SET` and `RESET`.
    SetPolicy {
        /// The dataset.
        name: String,
        /// The settings that change.
        settings: Vec<PolicySetting>,
    },
    /// `ALTER SYSTEM PAUSE JOB` and `RESUME JOB`.
    PauseJob {
        /// The job.
        job: String,
        /// Whether it is paused from now on.
        is_paused: bool,
    },
    /// `ALTER SYSTEM CONFIRM CLOCK`.
    ConfirmClock,
    /// `CREATE EXTENSION vector`, which does nothing: the type is built in.
    CreateExtension,
    /// `CREATE INDEX`, `ALTER INDEX` and `DROP INDEX`.
    Index(IndexStatement),
    /// `CREATE TAG`, `DROP TAG` and `RESTORE TABLE`.
    History(HistoryStatement),
    /// A statement about clones, branches or dropped tables.
    Catalog(CatalogStatement),
    /// `UPDATE`, `DELETE`, `MERGE`, and the forms of `ON CONFLICT` that are not upserts.
    Modify(Box<Modification>),
    /// DDL, as its steps.
    Define(Ddl),
    /// A statement with writes in its `WITH` clause. The last step has its result.
    With(Vec<Step>),
}

/// A dataset to be registered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTable {
    /// Its name.
    pub name: String,
    /// Its columns.
    pub schema: SchemaRef,
    /// Its key.
    pub key_columns: Vec<String>,
    /// Do nothing when there is a dataset of that name.
    pub if_absent: bool,
}

impl Planner {
    /// Analyzes a statement that changes something. `tree` is that of `sql`.
    pub(crate) async fn change(
        &self,
        sql: &Statement,
        tree: parser::Statement,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        use parser::Statement as Tree;
        Ok(match tree {
            Tree::Write(write) => Box::pin(self.write(sql, *write, scope, memory_bytes)).await?,
            Tree::CreateTable(table) => {
                Box::pin(self.create_table(*table, (scope, memory_bytes))).await?
            }
            Tree::AlterTable(alter) => Box::pin(self.alter(*alter, scope, memory_bytes)).await?,
            Tree::Drop(ParsedDrop { names, is_view, if_exists, purge, cascade }) => {
                drop::objects(&names, drop::Options { is_view, if_exists, purge, cascade }, scope)?
            }
            Tree::Ddl(ddl) => Change::Define(self.ddl(ddl, scope)?),
            Tree::View(view) => Box::pin(self.view_change(view, scope, memory_bytes)).await?,
            Tree::Index(index) => self.index_change(index, scope)?,
            Tree::Access(access) => self.access_change(access, scope)?,
            Tree::History(history) => Change::History(self.history_change(history, scope)?),
            Tree::Catalog(parsed) => Change::Catalog(self.catalog_change(parsed, scope)?),
            Tree::Maintenance(parsed) => self.maintenance_change(parsed, scope)?,
            Tree::CreateExtension => Change::CreateExtension,
            Tree::Session(_) => return Err(Error::NotAQuery { statement: sql.sql().verb() }),
            Tree::Query(_) => {
                return Err(unsupported(format!(
                    "{} as a change; run it as a query",
                    sql.sql().verb()
                )));
            }
        })
    }

    /// Finds the dataset that a statement names, as it is now.
    pub(crate) fn dataset(
        &self,
        name: &ObjectName,
        scope: &QueryScope,
    ) -> Result<DatasetAt, Error> {
        let (name, object) = object(&relation_of(name)?, scope)?;
        if matches!(object, Object::View(_)) {
            return Err(unsupported(format!("changing view {name:?}; change its base table")));
        }
        match scope.pending.find(&scope.sources.view, &name, scope.at)? {
            Some(dataset) => Ok(dataset),
            None => Err(table_not_found(&name, scope.at, scope)?),
        }
    }
}

fn relation_of(name: &ObjectName) -> Result<Relation, Error> {
    Relation::of(name).ok_or_else(|| unsupported("a computed table name"))
}

/// Returns a name that means the table with this name in the catalog, whatever the search path is.
fn exact_name(stored: &str) -> Vec<Ident> {
    vec![Ident::new(MAIN), exact(stored)]
}

/// Spells a column as the dataset does.
fn column(dataset: &DatasetAt, name: &ObjectName) -> Result<String, Error> {
    let parts: Option<Vec<&Ident>> = name.0.iter().map(|part| part.as_ident()).collect();
    let Some([word]) = parts.as_deref() else {
        return Err(unsupported(format!("qualified column name {name}")));
    };
    spelled(&dataset.shown(&dataset.arrow), word)
}

/// Spells a column as a schema does.
fn spelled(columns: &Schema, word: &Ident) -> Result<String, Error> {
    let found = alluvium_sql::column_named(columns, word).map(|it| it.name().clone());
    found.ok_or_else(|| Error::ColumnNotFound {
        name: word.value.clone(),
        suggestion: nearest(&word.value, columns.fields().iter().map(|it| it.name().as_str())),
    })
}
