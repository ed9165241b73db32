//! Statements that change something, analyzed into a [`Change`].
//!
//! Nothing here reads rows or changes state. A clause that cannot be honored is rejected, never
//! ignored.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::sql::sqlparser::ast::{Ident, ObjectName, ObjectType, Statement as SqlStatement};

use alluvium_types::{Footing, PolicySetting, SchemaChange, ViewDefinition};

use crate::error::{Error, nearest, unsupported};
use crate::name_lookup::{TableOrView, table_not_found};
use crate::parse::{MAIN, Relation, is_main, parse_change};
use crate::plan::Planner;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use clones::{CatalogStatement, ParsedCatalog};
use create_table::ParsedCreateWith;
use create_view::ParsedView;
use grants::{AccessStatement, ParsedAccess};
use history::{HistoryStatement, ParsedHistory};
use index::{IndexStatement, ParsedIndex};
use maintenance::ParsedMaintenance;
use pin::ParsedPin;

mod alter_table;
pub(crate) mod clones;
mod create_table;
pub(crate) mod create_view;
pub(crate) mod delete_keys;
pub(crate) mod describe;
mod dml;
mod drop;
mod extension;
pub(crate) mod grants;
pub(crate) mod history;
pub(crate) mod index;
pub(crate) mod key_statements;
pub(crate) mod literal_insert;
pub(crate) mod maintenance;
pub(crate) mod pin;
mod returning;
mod target;
mod tokens;
mod values;
pub(crate) mod view_sql;

pub(crate) use target::{Unqualified, plain_table};
pub(crate) use values::write_defaults;

/// A statement that changes something. Names are as the catalog spells them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// `CREATE TABLE`.
    Create(NewTable),
    /// `DROP TABLE`.
    Drop {
        /// The dataset; nothing when there is none, and the statement allows for that.
        name: Option<String>,
    },
    /// `ALTER TABLE`.
    Alter {
        /// The dataset; nothing as with `DROP TABLE`.
        name: Option<String>,
        /// What becomes of its columns.
        steps: Vec<SchemaChange>,
    },
    /// `INSERT`.
    Insert(NewRows),
    /// `DELETE`.
    Delete {
        /// The dataset.
        name: String,
        /// Which rows.
        predicate: String,
        /// The question that is asked of them before they are gone.
        returning: Option<String>,
    },
    /// `UPDATE`: rows that take the place of those with the same keys.
    Update {
        /// The dataset.
        name: String,
        /// The question whose answer has all columns of the dataset, changed rows alone.
        rows: String,
        /// The question that has an answer when a changed row shares its key with another one.
        shared_keys: String,
        /// The question that is asked of the changed rows alone.
        returning: Option<String>,
    },
    /// `CREATE VIEW`.
    PutView {
        /// Its name.
        name: String,
        /// What it shows.
        definition: ViewDefinition,
        /// What that was checked against.
        footing: Footing,
        /// Whether it may take the place of another one.
        replaces: bool,
    },
    /// `DROP VIEW`.
    DropView {
        /// The view; nothing when there is none, and the statement allows for that.
        name: Option<String>,
    },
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
    /// `CREATE TABLE .. WITH`, and its settings.
    CreateWith(NewTable, Vec<PolicySetting>),
    /// `CREATE INDEX`, `ALTER INDEX` and `DROP INDEX`.
    Index(IndexStatement),
    /// `CREATE TAG`, `DROP TAG` and `RESTORE TABLE`.
    History(HistoryStatement),
    /// A statement about clones, branches or dropped tables.
    Catalog(CatalogStatement),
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

/// Rows to be added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewRows {
    /// The dataset.
    pub name: String,
    /// The columns that the answer of `rows` stands for, in its order; the others are NULL.
    pub columns: Vec<String>,
    /// The question whose answer is added.
    pub rows: String,
    /// Whether they say themselves what they are: then they are the same however often they are asked for.
    pub is_literal: bool,
    /// Whether they take the place of rows with the same keys.
    pub replaces: bool,
    /// The question that is asked of the new rows alone.
    pub returning: Option<String>,
}

/// A parsed statement that changes something. Only the first variant is in the standard grammar.
pub(crate) enum ParsedChange {
    Statement(Box<SqlStatement>),
    View(ParsedView),
    Access(ParsedAccess),
    Pin(ParsedPin),
    Index(ParsedIndex),
    History(ParsedHistory),
    Catalog(ParsedCatalog),
    Maintenance(ParsedMaintenance),
    CreateWith(ParsedCreateWith),
    CreateExtension,
}

impl ParsedChange {
    pub(crate) fn new(sql: &str) -> Result<Self, Error> {
        match Self::extension(sql)? {
            Some(extension) => Ok(extension),
            None => Ok(Self::Statement(Box::new(parse_change(sql)?))),
        }
    }

    /// Parses a statement if it has a grammar of our own.
    fn extension(sql: &str) -> Result<Option<Self>, Error> {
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
        if let Some(create) = ParsedCreateWith::read(sql)? {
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
    /// Takes a statement apart that changes something.
    #[expect(clippy::wildcard_enum_match_arm, reason = "whatever else there is, is not done")]
    pub(crate) async fn change(
        &self,
        text: ParsedChange,
        scope: &Arc<QueryScope>,
        memory_bytes: usize,
    ) -> Result<Change, Error> {
        let (mut statement, settings) = match text {
            ParsedChange::Statement(statement) => (*statement, Vec::new()),
            ParsedChange::CreateWith(create) => (*create.statement, create.settings),
            ParsedChange::CreateExtension => return Ok(Change::CreateExtension),
            ParsedChange::View(view) => return self.view_change(view, scope, memory_bytes),
            ParsedChange::Access(access) => return self.access_change(access, scope),
            ParsedChange::Index(index) => {
                return self.index_change(index, scope).map(Change::Index);
            }
            ParsedChange::History(history) => {
                return self.history_change(history, scope).map(Change::History);
            }
            ParsedChange::Catalog(parsed) => {
                return self.catalog_change(parsed, scope).map(Change::Catalog);
            }
            ParsedChange::Pin(pin) => return self.pin_change(pin, scope),
            ParsedChange::Maintenance(text) => return self.maintenance_change(text, scope),
        };
        write_defaults(&mut statement);
        let change = match statement {
            SqlStatement::Insert(insert) => self.insert(insert, scope).map(Change::Insert),
            SqlStatement::Delete(delete) => self.delete(delete, scope),
            SqlStatement::Update(update) => self.update(update, scope),
            SqlStatement::CreateTable(create) => {
                let table = self.create(create, &self.state(scope, memory_bytes)?, scope).await?;
                Ok(match settings.is_empty() {
                    true => Change::Create(table),
                    false => Change::CreateWith(table, settings),
                })
            }
            SqlStatement::AlterTable(alter) => {
                Box::pin(self.alter(alter, scope, memory_bytes)).await
            }
            SqlStatement::Drop {
                object_type: ObjectType::Table, if_exists, names, purge, ..
            } => self.drop_table(&names, (if_exists, purge), scope),
            SqlStatement::Drop { object_type: ObjectType::View, if_exists, names, .. } => {
                self.drop_view(&names, if_exists, scope)
            }
            other => Err(unsupported(statement_name(&other.to_string()))),
        };
        let change = change?;
        self.check_returning(&change, scope, memory_bytes).await?;
        Ok(change)
    }

    /// Finds the dataset that a statement names, as it is now.
    pub(crate) fn dataset(
        &self,
        name: &ObjectName,
        scope: &QueryScope,
    ) -> Result<DatasetAt, Error> {
        let relation = Relation::of(name).ok_or_else(|| unsupported("a computed table name"))?;
        let schema = relation.schema().unwrap_or(MAIN);
        if !is_main(schema) {
            return Err(unsupported(format!("changing a table in schema {schema}")));
        }
        let named = relation.name();
        if named.version.is_some() {
            return Err(unsupported("changing a table AS OF an index"));
        }
        match TableOrView::named(&named.name, relation.is_quoted(), scope.at, scope)? {
            Some(TableOrView::Dataset(dataset)) => Ok(dataset),
            Some(TableOrView::View(view)) => {
                let view = view.name.as_str();
                Err(unsupported(format!("changing view {view:?}; change its base table")))
            }
            None => Err(table_not_found(&named.name, scope.at, scope)?),
        }
    }
}

/// Spells a column as the dataset does.
fn column(dataset: &DatasetAt, name: &ObjectName) -> Result<String, Error> {
    let parts: Option<Vec<&Ident>> = name.0.iter().map(|part| part.as_ident()).collect();
    let Some([word]) = parts.as_deref() else {
        return Err(unsupported(format!("qualified column name {name}")));
    };
    let names = || dataset.schema.fields.iter().map(|field| field.name.as_str());
    if let Some(exact) = names().find(|name| *name == word.value) {
        return Ok(exact.to_owned());
    }
    let folded = word.value.to_lowercase();
    let mut alike =
        names().filter(|name| word.quote_style.is_none() && name.to_lowercase() == folded);
    match (alike.next(), alike.next()) {
        (Some(only), None) => Ok(only.to_owned()),
        _ => Err(Error::ColumnNotFound {
            name: word.value.clone(),
            suggestion: nearest(&word.value, names()),
        }),
    }
}

/// Returns the words that name a statement: its verb, any modifiers, and the type of its object.
fn statement_name(sql: &str) -> String {
    const MODIFIERS: &str = "OR REPLACE ALTER GLOBAL LOCAL TEMP TEMPORARY UNLOGGED MATERIALIZED \
                             RECURSIVE UNIQUE CONSTRAINT EXTERNAL FOREIGN VIRTUAL SECURE PERSISTENT";
    let is_modifier = |word: &&str| MODIFIERS.split(' ').any(|modifier| modifier == *word);
    let modifiers = sql.split_whitespace().skip(1).take_while(is_modifier).count();
    sql.split_whitespace().take(modifiers + 2).collect::<Vec<_>>().join(" ")
}
