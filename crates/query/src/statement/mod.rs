//! Statements that change something, analyzed into a [`Change`].
//!
//! Nothing here reads rows or changes state. A clause that cannot be honored is rejected, never
//! ignored.

use crate::parse::cursor::Cursor;
use crate::parse::statement::Statement;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::sql::sqlparser::ast::{Ident, ObjectName, ObjectType, Statement as SqlStatement};

use alluvium_types::{Object, PolicySetting};

use crate::error::{Error, nearest, unsupported};
use crate::name_lookup::{object, table_not_found};
use crate::parse::{MAIN, Relation, build, is_write, parse_change};
use crate::plan::Planner;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use clones::{CatalogStatement, ParsedCatalog};
use create_clauses::ParsedCreate;
use create_view::ParsedView;
use ddl::{Ddl, ParsedDdl};
use grants::{AccessStatement, ParsedAccess};
use history::{HistoryStatement, ParsedHistory};
use index::{IndexStatement, ParsedIndex};
use maintenance::ParsedMaintenance;
use pin::ParsedPin;
use writes::{Modification, NewRows, Step};

mod alter_table;
pub(crate) mod checks;
pub(crate) mod clones;
mod column_clauses;
mod constraints;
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
mod extension;
mod generated;
pub(crate) mod grants;
pub(crate) mod history;
mod identity;
pub(crate) mod index;
pub(crate) mod key_filter;
pub(crate) mod key_update;
mod layout;
pub(crate) mod literal_insert;
pub(crate) mod maintenance;
pub(crate) mod pin;
mod query_view;
mod rename_column;
mod reshape;
mod retype;
pub(crate) mod scans;
mod sequence;
mod stored_dates;
mod target;
mod tokens;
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

/// A parsed statement that changes something. Only the first two are in the standard grammar.
pub(crate) enum ParsedChange {
    Write(Statement, Box<SqlStatement>),
    Statement(Box<SqlStatement>),
    View(ParsedView),
    Access(ParsedAccess),
    Pin(ParsedPin),
    Index(ParsedIndex),
    History(ParsedHistory),
    Catalog(ParsedCatalog),
    Maintenance(ParsedMaintenance),
    CreateWith(ParsedCreate),
    CreateExtension,
    Ddl(ParsedDdl),
}

impl ParsedChange {
    pub(crate) fn new(sql: &Statement) -> Result<Self, Error> {
        match Self::extension(sql)? {
            Some(extension) => Ok(extension),
            None => Ok(match parse_change(sql)? {
                tree if is_write(&tree) => Self::Write(sql.clone(), Box::new(tree)),
                tree => Self::Statement(Box::new(tree)),
            }),
        }
    }

    /// Parses a statement if it has a grammar of our own.
    fn extension(statement: &Statement) -> Result<Option<Self>, Error> {
        let words = Cursor::new(statement.words());
        let is_dml = ["INSERT", "UPDATE", "DELETE", "WITH"].iter().any(|verb| words.is(0, verb))
            || words.is(1, "INTO");
        if is_dml || !statement.is_change() || statement.derivation().is_some() {
            return Ok(None);
        }
        let sql = &*statement.text_with_values()?;
        if let Some(ddl) = ParsedDdl::read(sql)? {
            return Ok(Some(Self::Ddl(ddl)));
        }
        if let Some(view) = ParsedView::read(sql)? {
            return Ok(Some(Self::View(view)));
        }
        if let Some(access) = ParsedAccess::read(sql)? {
            return Ok(Some(Self::Access(access)));
        }
        if let Some(text) = ParsedMaintenance::read(sql)? {
            return Ok(Some(Self::Maintenance(text)));
        }
        if let Some(parsed) = ParsedCatalog::read(sql)? {
            return Ok(Some(Self::Catalog(parsed)));
        }
        if let Some(create) = ParsedCreate::read(sql)? {
            return Ok(Some(Self::CreateWith(create)));
        }
        if let Some(index) = ParsedIndex::read(sql)? {
            return Ok(Some(Self::Index(index)));
        }
        if let Some(history) = ParsedHistory::read(sql)? {
            return Ok(Some(Self::History(history)));
        }
        if extension::is_create_extension(sql)? {
            return Ok(Some(Self::CreateExtension));
        }
        Ok(ParsedPin::read(sql)?.map(Self::Pin))
    }
}

impl Planner {
    /// Analyzes a statement that changes something.
    pub(crate) async fn change(
        &self,
        text: ParsedChange,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        let within = (scope, memory_bytes);
        Ok(match text {
            ParsedChange::Write(sql, tree) => {
                Box::pin(self.write(&sql, *tree, scope, memory_bytes)).await?
            }
            ParsedChange::Statement(statement) => {
                Box::pin(self.standard(*statement, within)).await?
            }
            ParsedChange::CreateWith(create) => {
                Box::pin(self.create_with_clauses(create, within)).await?
            }
            ParsedChange::CreateExtension => Change::CreateExtension,
            ParsedChange::Ddl(ddl) => Change::Define(self.ddl(ddl, scope)?),
            ParsedChange::View(view) => {
                Box::pin(self.view_change(view, scope, memory_bytes)).await?
            }
            ParsedChange::Access(access) => self.access_change(access, scope)?,
            ParsedChange::Index(index) => self.index_change(index, scope)?,
            ParsedChange::History(history) => Change::History(self.history_change(history, scope)?),
            ParsedChange::Catalog(parsed) => Change::Catalog(self.catalog_change(parsed, scope)?),
            ParsedChange::Pin(pin) => self.pin_change(pin, scope)?,
            ParsedChange::Maintenance(text) => self.maintenance_change(text, scope)?,
        })
    }

    /// Analyzes DDL of the standard grammar.
    #[expect(clippy::wildcard_enum_match_arm, reason = "whatever else there is, is not done")]
    async fn standard(
        &self,
        statement: SqlStatement,
        (scope, memory_bytes): (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        match statement {
            SqlStatement::CreateTable(create) => {
                Ok(self.create(create, (scope, memory_bytes)).await?.into_change())
            }
            SqlStatement::AlterTable(alter) => {
                Box::pin(self.alter(alter, scope, memory_bytes)).await
            }
            SqlStatement::Drop {
                object_type: kind @ (ObjectType::Table | ObjectType::View),
                if_exists,
                names,
                purge,
                cascade,
                ..
            } => {
                let is_view = kind == ObjectType::View;
                drop::objects(&names, drop::Options { is_view, if_exists, purge, cascade }, scope)
            }
            other => Err(unsupported(statement_name(&other.to_string()))),
        }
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
    vec![Ident::new(MAIN), build::name(stored)]
}

/// Spells a column as the dataset does.
fn column(dataset: &DatasetAt, name: &ObjectName) -> Result<String, Error> {
    let parts: Option<Vec<&Ident>> = name.0.iter().map(|part| part.as_ident()).collect();
    let Some([word]) = parts.as_deref() else {
        return Err(unsupported(format!("qualified column name {name}")));
    };
    spelled(&dataset.arrow, word)
}

/// Spells a column as a schema does.
fn spelled(columns: &Schema, word: &Ident) -> Result<String, Error> {
    let found = alluvium_sql::column_named(columns, word).map(|it| it.name().clone());
    found.ok_or_else(|| Error::ColumnNotFound {
        name: word.value.clone(),
        suggestion: nearest(&word.value, columns.fields().iter().map(|it| it.name().as_str())),
    })
}

/// Returns the words that name a statement: its verb, any modifiers, and the type of its object.
pub(super) fn statement_name(sql: &str) -> String {
    const MODIFIERS: &str = "OR REPLACE ALTER GLOBAL LOCAL TEMP TEMPORARY UNLOGGED MATERIALIZED \
                             RECURSIVE UNIQUE CONSTRAINT EXTERNAL FOREIGN VIRTUAL SECURE PERSISTENT";
    let is_modifier = |word: &&str| MODIFIERS.split(' ').any(|modifier| modifier == *word);
    let modifiers = sql.split_whitespace().skip(1).take_while(is_modifier).count();
    sql.split_whitespace().take(modifiers + 2).collect::<Vec<_>>().join(" ")
}
