//! DDL that runs as a transaction, and the statements of it that have a grammar of our own: schemas,
//! renames, comments, `TRUNCATE`, and upkeep that Alluvium does by itself.

use crate::parse::statement::Statement;

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use alluvium_state_machine::catalog;
use alluvium_types::{
    DatasetKey, DatasetName, Definition, Object, PolicySetting, Property, SchemaChange,
};

use super::create_clauses::check_permanent;
use super::{Change, NewTable, column, drop};
use crate::error::{Error, invalid, unsupported};
use crate::name_lookup::{TableOrView, object, query_view};
use crate::parse::{MAIN, Relation, normalized};
use crate::plan::Planner;
use crate::schemas;
use crate::scope::QueryScope;

mod grammar;

pub(crate) use grammar::ParsedDdl;
use grammar::{Commented, Kind};

/// A DDL statement as its steps.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Ddl {
    /// The command tag.
    pub statement: &'static str,
    /// The steps, in order. There may be none.
    pub actions: Vec<DdlAction>,
}

/// One step of a DDL statement. Names are as the catalog spells them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DdlAction {
    /// Creates a table.
    CreateTable(TableDefinition),
    /// Drops a table.
    DropTable {
        /// The table.
        name: String,
        /// Whether its data is deleted at once.
        purges: bool,
    },
    /// Removes all rows of a table.
    Truncate(String),
    /// Changes the columns of a table.
    Evolve(String, Vec<SchemaChange>),
    /// Gives the rows of a table the defaults of some new columns.
    Backfill(DatasetKey, Vec<String>),
    /// Changes a definition.
    Define(Definition),
}

/// A table to create.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableDefinition {
    /// Its name, columns and key.
    pub table: NewTable,
    /// The settings of its `WITH` clause.
    pub settings: Vec<PolicySetting>,
    /// The bucket for its data files, unless that is the default.
    pub bucket: Option<String>,
    /// Its defaults, and whether its key is enforced.
    pub properties: Vec<Property>,
    /// The query for its first rows.
    pub rows: Option<Statement>,
}

impl From<NewTable> for TableDefinition {
    fn from(table: NewTable) -> Self {
        Self { table, settings: Vec::new(), bucket: None, properties: Vec::new(), rows: None }
    }
}

impl TableDefinition {
    /// Returns the simplest change that creates it.
    pub(super) fn into_change(self) -> Change {
        if self.rows.is_some() || self.bucket.is_some() || !self.properties.is_empty() {
            let statement = if self.rows.is_some() { "CREATE TABLE AS" } else { "CREATE TABLE" };
            return Change::Define(Ddl { statement, actions: vec![DdlAction::CreateTable(self)] });
        }
        match self.settings.is_empty() {
            true => Change::Create(self.table),
            false => Change::CreateWith(self.table, self.settings),
        }
    }
}

impl Planner {
    pub(super) fn ddl(&self, parsed: ParsedDdl, scope: &QueryScope) -> Result<Ddl, Error> {
        let table =
            |parts| self.dataset(&ObjectName::from(parts), scope).map(|it| it.name().to_owned());
        let defining =
            |definition: Option<Definition>| Vec::from_iter(definition.map(DdlAction::Define));
        let (statement, actions) = match parsed {
            ParsedDdl::CreateSchema { name, if_absent } => {
                ("CREATE SCHEMA", defining(create_schema(normalized(&name), if_absent, scope)?))
            }
            ParsedDdl::DropSchemas { names, if_exists, cascade } => {
                ("DROP SCHEMA", drop_schemas(&names, (if_exists, cascade), scope)?)
            }
            ParsedDdl::Rename { kind, name, if_exists, to } => {
                let statement = if kind == Kind::View { "ALTER VIEW" } else { "ALTER TABLE" };
                match rename(kind, name, to, scope) {
                    Err(Error::TableNotFound { .. }) if if_exists => (statement, Vec::new()),
                    renamed => (statement, defining(Some(renamed?))),
                }
            }
            ParsedDdl::Comment { on, text } => {
                ("COMMENT", defining(Some(self.comment(on, text, scope)?)))
            }
            ParsedDdl::Truncate(names) => {
                let names = names.into_iter().map(|name| table(name).map(DdlAction::Truncate));
                ("TRUNCATE TABLE", names.collect::<Result<_, _>>()?)
            }
            ParsedDdl::Upkeep { statement, tables } => {
                tables
                    .into_iter()
                    .try_for_each(|parts| object(&Relation { parts }, scope).map(|_| ()))?;
                (statement, Vec::new())
            }
            ParsedDdl::Dialect(dialect) => {
                ("ALTER SYSTEM", defining(Some(Definition::SetDialect(dialect))))
            }
            ParsedDdl::EnforceKeys(false) if scope.mode.is_postgresql() => {
                return Err(invalid(
                    "the postgresql dialect enforces keys; create a table with PRIMARY KEY (..) NOT ENFORCED",
                ));
            }
            ParsedDdl::EnforceKeys(is_on) => {
                ("ALTER SYSTEM", defining(Some(Definition::EnforceKeysByDefault(is_on))))
            }
            ParsedDdl::Layout { name, if_exists, clause } => {
                match self.dataset(&name.into(), scope) {
                    Err(Error::TableNotFound { .. }) if if_exists => ("ALTER TABLE", Vec::new()),
                    table => {
                        let table = table?;
                        check_permanent(table.name())?;
                        let (object, property) =
                            (Object::Dataset(table.key()), clause.resolve(&table.arrow)?);
                        ("ALTER TABLE", defining(Some(Definition::SetProperty(object, property))))
                    }
                }
            }
        };
        Ok(Ddl { statement, actions })
    }

    fn comment(
        &self,
        on: Commented,
        text: Option<String>,
        scope: &QueryScope,
    ) -> Result<Definition, Error> {
        match on {
            Commented::Schema(name) => match schemas::schema_named(&name, scope)? {
                name if name == MAIN => Err(unsupported("a comment on schema public")),
                name => Ok(Definition::CommentSchema(name, text)),
            },
            Commented::Relation(parts) => Ok(Definition::SetProperty(
                object(&Relation { parts }, scope)?.1,
                Property::Comment(text),
            )),
            Commented::Column(parts, word) => {
                let (name, object) = object(&Relation { parts: parts.clone() }, scope)?;
                let spelled = match object {
                    Object::Dataset(_) => column(
                        &self.dataset(&ObjectName::from(parts), scope)?,
                        &ObjectName::from(vec![word]),
                    )?,
                    Object::View(_) => view_column(&name, &word, scope)?,
                };
                Ok(Definition::SetProperty(object, Property::ColumnComment(spelled, text)))
            }
        }
    }
}

fn view_column(view: &str, word: &Ident, scope: &QueryScope) -> Result<String, Error> {
    let names: Vec<String> = match query_view(view, true, scope)? {
        Some((_, record)) => record.view.columns.into_iter().map(|field| field.name).collect(),
        None => {
            let found = TableOrView::by_name(view, scope.at, scope)?.map(|view| view.arrow());
            found.iter().flat_map(|it| it.fields()).map(|field| field.name().clone()).collect()
        }
    };
    let is_alike =
        |name: &&String| word.quote_style.is_none() && name.eq_ignore_ascii_case(&word.value);
    Ok(names.iter().find(is_alike).unwrap_or(&word.value).clone())
}

fn create_schema(
    name: String,
    if_absent: bool,
    scope: &QueryScope,
) -> Result<Option<Definition>, Error> {
    let is_there = schemas::exists(&name, scope)? || schemas::is_built_in(&name);
    Ok((!(if_absent && is_there)).then_some(Definition::CreateSchema(name)))
}

fn drop_schemas(
    names: &[Ident],
    (if_exists, cascade): (bool, bool),
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    let mut found = Vec::new();
    for name in names {
        match schemas::schema_named(name, scope) {
            Err(Error::SchemaNotFound { .. }) if if_exists => {}
            Ok(name) if name == MAIN => return Err(unsupported("dropping schema public")),
            schema => found.push(schema?),
        }
    }
    let tables = scope.pending.names(&scope.sources.view, scope.at)?;
    let mut members: Vec<DatasetName> =
        tables.iter().filter_map(|name| name.parse().ok()).collect();
    members.extend(catalog::view_names(scope.sources.view.as_ref())?);
    members.retain(|name| {
        let schema = name.as_str().split_once('.').map(|(schema, _)| schema);
        cascade && found.iter().any(|it| Some(it.as_str()) == schema)
    });
    let options = drop::Options { is_view: false, if_exists, purge: false, cascade };
    let mut actions = drop::actions(&members, options, scope)?;
    actions.extend(found.into_iter().map(|name| DdlAction::Define(Definition::DropSchema(name))));
    Ok(actions)
}

/// `to` is the new schema, or else the new name within the present one.
fn rename(
    kind: Kind,
    parts: Vec<Ident>,
    to: (Option<Ident>, Option<Ident>),
    scope: &QueryScope,
) -> Result<Definition, Error> {
    let (name, object) = object(&Relation { parts }, scope)?;
    if kind == Kind::View && !matches!(object, Object::View(_)) {
        return Err(invalid(format!("{name:?} is not a view")));
    }
    let (schema, table) = schemas::split(&name, scope)?;
    let schema =
        to.0.map_or_else(|| Ok(schema.to_owned()), |it| schemas::schema_named(&it, scope))?;
    let new = schemas::stored(&schema, &to.1.as_ref().map_or_else(|| table.to_owned(), normalized));
    if schemas::is_temporary(&new) != schemas::is_temporary(&name) {
        return Err(unsupported("moving a table into or out of the schema of temporary tables"));
    }
    let new = new.parse().map_err(|error: alluvium_types::Error| invalid(error.to_string()))?;
    Ok(Definition::Rename(object, new))
}
