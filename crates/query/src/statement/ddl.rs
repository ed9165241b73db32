//! The steps of DDL, and the statements of it that have a grammar of our own: schemas, renames,
//! comments, `TRUNCATE`, and upkeep that Alluvium does by itself.

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use alluvium_relations::name_lookup::{TableOrView, object, query_view};
use alluvium_relations::schemas;
use alluvium_relations::sequences;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::snapshot::DatasetAt;
use alluvium_scan::sql::Statement;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_sql::parser::ddl::{Commented, ObjectKind, ParsedDdl, StreamSettings, Truncate};
use alluvium_sql::syntax::{MAIN, Relation, normalized};
use alluvium_state_machine::catalog;
use alluvium_types::{
    ColumnChange, Constraint, DatasetKey, DatasetName, Definition, Footing, Generated, NewIndex,
    Object, PolicySetting, Property, Role, SchemaChange, SequenceChange, SequenceOptions,
    ViewDefinition,
};

use super::create_clauses::check_permanent;
use super::{Change, NewTable, column, drop, identity, layout, materialized};
use crate::plan::Planner;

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
    /// Creates a view that only selects columns and rows.
    PutView {
        /// Its name.
        name: String,
        /// What it shows.
        definition: ViewDefinition,
        /// What that was checked against.
        footing: Footing,
        /// Whether it may replace another one.
        replaces: bool,
    },
    /// Changes a definition.
    Define(Definition),
    /// Runs a statement, which is analyzed once the steps before it are done.
    Run(Statement),
    /// Checks the rows of a table against a constraint, and adds that.
    AddConstraint(String, Constraint),
    /// Changes a column's type, nullability or name, or the key.
    Reshape(Reshaping),
    /// Creates a sequence.
    CreateSequence(NewSequence),
    /// Defines an index of a table.
    CreateIndex(String, NewIndex),
    /// Changes whether a table is a stream table, or where its streams start.
    Stream(String, StreamSettings),
    /// Changes the consumer of a name.
    Consumer(String, alluvium_types::ConsumerChange),
    /// Defines a materialized view, or changes its interval. The owner is left to the engine.
    MaterializedView(String, alluvium_types::MaterializedViewChange),
    /// Refreshes a materialized view.
    Refresh {
        /// The view.
        name: String,
        /// False for `WITH NO DATA`.
        has_rows: bool,
    },
    /// Changes the settings of a table.
    Configure(String, Vec<PolicySetting>),
    /// Sends the client a notice.
    Notify(String),
    /// Sends the client a warning.
    Warn(String),
    /// Does nothing, because `IF EXISTS` has found no table or view to drop or evolve.
    Skip,
}

/// A change of a table that its rows may have to be converted for.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reshaping {
    /// The table.
    pub table: String,
    /// The change.
    pub change: ColumnChange,
    /// More changes of types, for which the rows are converted in the same pass.
    pub further: Vec<ColumnChange>,
    /// The query for the converted rows, unless they only need an assignment cast.
    pub rows: Option<Statement>,
    /// What to set before those are added.
    pub properties: Vec<Property>,
}

/// A sequence to create.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NewSequence {
    /// Its name.
    pub name: DatasetName,
    /// Its options.
    pub options: SequenceOptions,
    /// The column that it goes with.
    pub owner: Option<(DatasetKey, String)>,
    /// Whether it becomes the default of that column, and then what kind of identity that has.
    pub default: Option<Option<Generated>>,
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
    /// What follows if it is created: its constraints and sequences.
    pub then: Vec<DdlAction>,
    /// Whether it is a temporary table that the commit drops.
    pub ends_at_commit: bool,
}

impl From<NewTable> for TableDefinition {
    fn from(table: NewTable) -> Self {
        Self {
            table,
            settings: Vec::new(),
            bucket: None,
            properties: Vec::new(),
            rows: None,
            then: Vec::new(),
            ends_at_commit: false,
        }
    }
}

impl TableDefinition {
    /// Returns the change that creates it.
    pub(super) fn into_change(self) -> Change {
        let statement = if self.rows.is_some() { "CREATE TABLE AS" } else { "CREATE TABLE" };
        Change::Define(Ddl { statement, actions: vec![DdlAction::CreateTable(self)] })
    }
}

impl Planner {
    pub(super) fn ddl(&self, parsed: ParsedDdl, scope: &QueryScope) -> Result<Ddl, Error> {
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
                let statement = kind.statement();
                match rename(kind, name, to, scope) {
                    Err(
                        Error::TableNotFound { .. }
                        | Error::Refused { sqlstate: Some("42P01"), .. },
                    ) if if_exists => (statement, Vec::new()),
                    renamed => (statement, defining(Some(renamed?))),
                }
            }
            ParsedDdl::Comment { on, text } => {
                ("COMMENT", defining(Some(self.comment(on, text, scope)?)))
            }
            ParsedDdl::Truncate(parsed) => ("TRUNCATE TABLE", self.truncate(parsed, scope)?),
            ParsedDdl::Sequence(parsed) => self.sequence_ddl(parsed, scope)?,
            ParsedDdl::Owner { statement, name, if_exists } => {
                (statement, change_owner(name, (statement, if_exists), scope)?)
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
                return self.altering(name, if_exists, scope, |table| {
                    check_permanent(table.name())?;
                    let property = layout::resolve(clause, &table.shown(&table.arrow))?;
                    let object = Object::Dataset(table.key());
                    Ok(DdlAction::Define(Definition::SetProperty(object, property)))
                });
            }
            ParsedDdl::Stream { name, if_exists, settings } => {
                let action = |it: DatasetAt| Ok(DdlAction::Stream(it.name().to_owned(), settings));
                return self.altering(name, if_exists, scope, action);
            }
            ParsedDdl::Consumer { name, change } => {
                return super::consumer::ddl(normalized(&name), change, scope);
            }
        };
        Ok(Ddl { statement, actions })
    }

    /// Returns an `ALTER TABLE` with one action.
    fn altering(
        &self,
        name: Vec<Ident>,
        if_exists: bool,
        scope: &QueryScope,
        action: impl FnOnce(DatasetAt) -> Result<DdlAction, Error>,
    ) -> Result<Ddl, Error> {
        let actions = match self.dataset(&name.into(), scope) {
            Err(Error::TableNotFound { .. }) if if_exists => Vec::new(),
            table => vec![action(table?)?],
        };
        Ok(Ddl { statement: "ALTER TABLE", actions })
    }

    fn truncate(&self, parsed: Truncate, scope: &QueryScope) -> Result<Vec<DdlAction>, Error> {
        let tables = parsed.names.into_iter().map(|name| self.dataset(&name.into(), scope));
        let mut tables = tables.map(|it| Ok(it?.record)).collect::<Result<Vec<_>, Error>>()?;
        let mut actions = Vec::new();
        let mut done = 0;
        while let Some(table) = tables.get(done).cloned() {
            done += 1;
            actions.push(DdlAction::Truncate(table.name.to_string()));
            if parsed.restarts {
                actions.extend(identity::restarts(&table, scope)?);
            }
            let others = catalog::references_to(scope.sources.view.as_ref(), &table.name)?;
            for (other, _) in others.into_iter().filter(|_| parsed.cascades) {
                if !scope.rights.on_dataset(other.dataset, Role::Reader)
                    && !schemas::is_temporary(other.name.as_str())
                {
                    let what = format!("a table that refers to \"{}\"", table.name);
                    return Err(Error::NotPermitted { what });
                }
                if tables.iter().all(|it| it.dataset != other.dataset) {
                    tables.push(other);
                }
            }
        }
        Ok(actions)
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

/// Objects have no owner here, so it only checks the name.
fn change_owner(
    parts: Vec<Ident>,
    (statement, if_exists): (&str, bool),
    scope: &QueryScope,
) -> Result<Vec<DdlAction>, Error> {
    let relation = Relation { parts };
    let found = match statement {
        "ALTER SCHEMA" => schemas::schema_named(&relation.parts[0], scope).map(|_| ()),
        _ if sequences::find(&relation, scope)?.is_some() => Ok(()),
        _ => object(&relation, scope).map(|_| ()),
    };
    let warning = "OWNER TO has no effect: objects have no owner; use GRANT to give privileges";
    match found {
        Err(Error::TableNotFound { .. }) if if_exists => Ok(Vec::new()),
        found => found.map(|()| vec![DdlAction::Warn(warning.to_owned())]),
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
    let is_member = |name: &DatasetName| {
        let schema = name.as_str().split_once('.').map(|(schema, _)| schema);
        cascade && found.iter().any(|it| Some(it.as_str()) == schema)
    };
    members.retain(is_member);
    let options = drop::Options { is_view: false, if_exists, purge: false, cascade };
    let mut actions = drop::actions(&members, options, scope)?;
    for (id, sequence) in catalog::sequences(scope.sources.view.as_ref())? {
        // The others go with their tables.
        let is_dropped = sequence.owner.is_none() && is_member(&sequence.name);
        actions.extend(
            is_dropped.then_some(DdlAction::Define(Definition::Sequence(id, SequenceChange::Drop))),
        );
    }
    actions.extend(found.into_iter().map(|name| DdlAction::Define(Definition::DropSchema(name))));
    Ok(actions)
}

/// `to` is the new schema, or else the new name within the present one.
fn rename(
    kind: ObjectKind,
    parts: Vec<Ident>,
    to: (Option<Ident>, Option<Ident>),
    scope: &QueryScope,
) -> Result<Definition, Error> {
    let relation = Relation { parts };
    let sequence = match kind {
        ObjectKind::Sequence => Some(sequences::existing(&relation, scope)?),
        ObjectKind::Table if object(&relation, scope).is_err() => {
            sequences::find(&relation, scope)?
        }
        ObjectKind::Table | ObjectKind::View | ObjectKind::MaterializedView => None,
    };
    if let Some((id, record)) = sequence {
        sequences::check_main(Some(id), scope)?;
        let name = renamed(record.name.as_str(), to, scope)?;
        return Ok(Definition::Sequence(id, SequenceChange::Rename(name)));
    }
    let (name, object) = object(&relation, scope)?;
    if kind == ObjectKind::View && !matches!(object, Object::View(_)) {
        return Err(invalid(format!("{name:?} is not a view")));
    }
    if kind == ObjectKind::MaterializedView && !materialized::is_materialized(&object, scope)? {
        return Err(materialized::not_materialized(&name));
    }
    Ok(Definition::Rename(object, renamed(&name, to, scope)?))
}

fn renamed(
    name: &str,
    to: (Option<Ident>, Option<Ident>),
    scope: &QueryScope,
) -> Result<DatasetName, Error> {
    let (schema, table) = schemas::split(name, scope)?;
    let schema =
        to.0.map_or_else(|| Ok(schema.to_owned()), |it| schemas::schema_named(&it, scope))?;
    let new = schemas::stored(&schema, &to.1.as_ref().map_or_else(|| table.to_owned(), normalized));
    if schemas::is_temporary(&new) != schemas::is_temporary(name) {
        return Err(unsupported("moving a table into or out of the schema of temporary tables"));
    }
    new.parse().map_err(|error: alluvium_types::Error| invalid(error.to_string()))
}
