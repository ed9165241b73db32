//! Schema connectors: their creation, and the source tables that they do not follow yet.

use std::collections::BTreeSet;

use alluvium_import::{Dialect, Listed, Selection};
use alluvium_state_machine::catalog::{self, PUBLIC_SCHEMA};
use alluvium_types::limits::CONNECTORS_MAX;
use alluvium_types::{
    DatasetName, Definition, FollowChange, LogIndex, Role, SchemaConnector, Step,
};
use glob::Pattern;

use super::sources::SourceKey;
use super::{FollowedSchema, Import, Imported, Importer, SchemaImport, invalid};
use crate::api::Caller;
use crate::error::{Error, error_chain};
use crate::log::replay::Operation;
use crate::tables::appender::loader::LoadMode;

/// The problems that a message names.
const PROBLEMS_MAX: usize = 10;

/// A source table, and the table that is to follow it.
pub(super) struct NewTable {
    pub(super) source_table: String,
    name: String,
    plan: Imported,
}

pub(super) fn summary(problems: &[String]) -> Option<String> {
    let (named, rest) = problems.split_at(problems.len().min(PROBLEMS_MAX));
    let more = if rest.is_empty() { String::new() } else { format!("; and {} more", rest.len()) };
    (!named.is_empty()).then(|| named.join("; ") + &more)
}

/// Returns the name here. In a whole PostgreSQL database, it includes any schema but `public`.
fn name_for(
    schema: &DatasetName,
    connector: &SchemaConnector,
    dialect: Dialect,
    table: &Listed,
) -> String {
    let is_qualified =
        dialect == Dialect::Postgres && connector.schema.is_none() && table.schema != PUBLIC_SCHEMA;
    let name = if is_qualified {
        format!("{}_{}", table.schema, table.table)
    } else {
        table.table.clone()
    };
    let name = name.replace(|it: char| !it.is_alphanumeric(), "_");
    if schema.as_str() == PUBLIC_SCHEMA { name } else { format!("{schema}.{name}") }
}

impl Importer {
    pub(crate) async fn follow_schema(
        &self,
        caller: &Caller,
        import: &SchemaImport,
    ) -> Result<FollowedSchema, Error> {
        let (proposer, cx) = (&self.executor.proposer, &self.executor.cx);
        // Before anything else, because it makes this node connect to an address of the client's.
        proposer.who.check_role(Role::Admin)?;
        let (name, connector): (DatasetName, _) = (import.name.parse()?, &import.connector);
        if import.name.contains('.') || caller.expected_index.is_some() {
            return Err(invalid(
                "a followed schema has no dot in its name, and no expected index",
                None,
            ));
        }
        if let Some(first) = proposer.replay(caller, Operation::Commit).await? {
            return Ok(FollowedSchema { index: first.index, tables: Vec::new() });
        }
        proposer.linearizable().await?;
        if catalog::schema_connector(cx.view(), &name)?
            .is_some_and(|it| !it.connector.has_source_of(connector))
        {
            return Err(invalid(
                format!("schema {name} follows another source"),
                Some("drop its connector first with `alluvium connector drop`"),
            ));
        }
        let (tables, problems) = self.new_tables(&name, connector, &[], import.mode).await?;
        if let Some(message) = summary(&problems) {
            return Err(invalid(
                message,
                Some(
                    "fix these tables or --exclude them; --mode replace takes over tables that exist here",
                ),
            ));
        }
        SourceKey::new(&connector.url, &connector.password)
            .source()?
            .check_privileges(self.serial())
            .await?;
        let is_missing =
            import.name != PUBLIC_SCHEMA && !catalog::has_namespace(cx.view(), &import.name)?;
        let mut steps = Vec::from_iter(
            is_missing.then(|| Step::Define(Definition::CreateSchema(import.name.clone()))),
        );
        steps.push(Step::Follow(FollowChange::PutSchema(name.clone(), connector.clone())));
        // The follower creates the others, but never takes over a table that exists.
        for table in tables.iter().filter(|it| !it.plan.created) {
            steps.extend(self.add_steps(&name, table).await?);
        }
        let index = if import.dry_run { LogIndex(0) } else { self.propose(caller, steps).await? };
        Ok(FollowedSchema {
            index,
            tables: tables.into_iter().map(|it| (it.name, it.plan)).collect(),
        })
    }

    /// Returns the source tables that a schema connector should add, and why it cannot add the others.
    pub(super) async fn new_tables(
        &self,
        schema: &DatasetName,
        connector: &SchemaConnector,
        dropped: &[String],
        mode: LoadMode,
    ) -> Result<(Vec<NewTable>, Vec<String>), Error> {
        let key = SourceKey::new(&connector.url, &connector.password);
        let source = key.source()?;
        let (mut listed, mut problems) = self.unfollowed(schema, connector, dropped).await?;
        let (mut tables, mut taken) = (Vec::new(), BTreeSet::new());
        let free =
            CONNECTORS_MAX.saturating_sub(catalog::connectors(self.executor.cx.view())?.len());
        if free < listed.len() {
            problems.push(format!(
                "{} more tables would exceed the limit of {CONNECTORS_MAX} connectors",
                listed.len()
            ));
            listed.truncate(free);
        }
        // A new connector has its server checked even without a table.
        if listed.is_empty() && !self.tables_of(&key)?.is_empty() {
            return Ok((tables, problems));
        }
        let names = Vec::from_iter(listed.iter().map(|it| it.source_table.clone()));
        let mut survey = source.survey(&names, &self.owner_of(&key), None).await?;
        for table in listed {
            let (name, source_table) =
                (name_for(schema, connector, source.address.dialect, &table), table.source_table);
            let import = Import {
                mode,
                ..Import::new(&name, source.address.clone(), Selection::Table(source_table.clone()))
            };
            let plan = match taken.insert(name.to_lowercase()) {
                true => Box::pin(self.plan_followed(&import, &source_table, &mut survey)).await,
                false => Err(invalid(format!("another table has the name {name:?} here"), None)),
            };
            match plan {
                Ok(plan) => tables.push(NewTable { source_table, name, plan }),
                Err(error) => {
                    problems.push(format!("table {source_table}: {}", error_chain(&error)))
                }
            }
        }
        Ok((tables, problems))
    }

    /// Lists the source tables that are neither followed nor left out. One that is both is a problem.
    async fn unfollowed(
        &self,
        schema: &DatasetName,
        connector: &SchemaConnector,
        dropped: &[String],
    ) -> Result<(Vec<Listed>, Vec<String>), Error> {
        let key = SourceKey::new(&connector.url, &connector.password);
        let (source, known) = (key.source()?, self.tables_of(&key)?);
        let pattern = |text: &String| {
            Pattern::new(text)
                .map_err(|error| invalid(format!("invalid pattern {text:?}: {}", error.msg), None))
        };
        let excluded = connector.excluded.iter().map(pattern).collect::<Result<Vec<_>, _>>()?;
        let (members, own): (Vec<_>, Vec<_>) =
            known.iter().partition(|it| it.state.schema.as_ref() == Some(schema));
        let (mut listed, mut problems) =
            (source.list(connector.schema.as_deref()).await?, Vec::new());
        listed.retain(|it| {
            let names = [&it.table, &format!("{}.{}", it.schema, it.table), &it.source_table];
            // A table can be followed by itself first, to choose its types.
            let is_own = own.iter().any(|own| {
                names.contains(&own.source_table())
                    && self.executor.cx.name_of(own.dataset)
                        == name_for(schema, connector, source.address.dialect, it)
            });
            let is_member = members.iter().any(|member| *member.source_table() == it.source_table);
            let is_excluded =
                excluded.iter().any(|pattern| names.iter().any(|name| pattern.matches(name)));
            if is_member && is_excluded {
                problems.push(format!(
                    "table {} is followed; drop its connector to exclude it",
                    it.source_table
                ));
            }
            !is_own && !is_member && !is_excluded && !dropped.contains(&it.source_table)
        });
        Ok((listed, problems))
    }

    pub(super) async fn add_steps(
        &self,
        schema: &DatasetName,
        table: &NewTable,
    ) -> Result<Vec<Step>, Error> {
        let needs_schema = table.plan.created && schema.as_str() != PUBLIC_SCHEMA;
        let expect =
            needs_schema.then(|| Step::Define(Definition::ExpectSchema(schema.to_string())));
        let (dataset, create) = self.table_for(&table.name, &table.plan).await?;
        let add = FollowChange::AddTable {
            schema: schema.clone(),
            dataset,
            source_table: table.source_table.clone(),
        };
        Ok(expect.into_iter().chain(create).chain([Step::Follow(add)]).collect())
    }
}
