//! Creating, resuming, verifying and dropping connectors.

use std::time::Duration;

use alluvium_import::{Layout, Selection, Source, Survey};
use alluvium_state_machine::catalog;
use alluvium_types::codec::IDENTITY_FORMAT;
use alluvium_types::{
    Command, Connector, ConnectorChange, ConnectorName, DatasetId, DatasetKey, DatasetName,
    FollowChange, Incarnation, LogIndex, Role, Schema, Step, Transaction, VerifySchedule,
};

use super::snapshot::definition;
use super::sources::{FollowedTable, SourceKey, source_tables};
use super::{Import, Imported, Importer, invalid};
use crate::api::Caller;
use crate::error::Error;
use crate::tables::appender::loader::LoadMode;

impl Importer {
    pub(super) async fn create_connector(
        &self,
        caller: &Caller,
        import: &Import,
        source: &Source,
    ) -> Result<Imported, Error> {
        let Selection::Table(table) = &import.selection else {
            return Err(invalid("only a table can be followed, not a query", None));
        };
        let (url, password) = (import.address.to_string(), import.password.clone());
        let owner = self.owner_of(&SourceKey::new(&url, &password));
        let mut survey = source.survey(std::slice::from_ref(table), &owner, None).await?;
        let mut result = self.plan_followed(import, table, &mut survey).await?;
        source.check_privileges(self.serial()).await?;
        if !import.dry_run {
            Box::pin(self.executor.proposer.require_format(IDENTITY_FORMAT)).await?;
            let (dataset, create) = self.table_for(&import.table, &result).await?;
            let unchanged =
                caller.expected_index.map(|changed_at| Step::Unchanged { dataset, changed_at });
            let connect =
                ConnectorChange::Create(Connector { url, password, table: table.clone() });
            let steps = create.or(unchanged).into_iter().chain([Step::Connector(dataset, connect)]);
            result.loaded.index = self.propose(caller, steps.collect()).await?;
        }
        Ok(result)
    }

    /// Checks that a surveyed table can be followed, and chooses the columns of a new table.
    pub(super) async fn plan_followed(
        &self,
        import: &Import,
        table: &str,
        survey: &mut Survey,
    ) -> Result<Imported, Error> {
        import.table.parse::<DatasetName>()?;
        let missing = || Err(alluvium_import::Error::NoTable { table: table.to_owned() });
        let description = survey.tables.remove(table).unwrap_or_else(missing)?.description;
        let result = self.plan(import, &description).await?;
        if !result.created && import.mode != LoadMode::Replace {
            let message =
                format!("table {:?} exists, and following would replace its rows", import.table);
            return Err(invalid(message, Some("add --mode replace, or name a new table")));
        }
        check_key(&Layout::new(&description, &result.schema)?, &result.schema)?;
        Ok(result)
    }

    /// Returns the table of a plan, with the step that creates it if it is new.
    pub(super) async fn table_for(
        &self,
        name: &str,
        plan: &Imported,
    ) -> Result<(DatasetKey, Option<Step>), Error> {
        if !plan.created {
            return Ok((self.executor.proposer.target(name).await?.record.dataset, None));
        }
        let (arrow, options) = definition(&plan.schema);
        let register = self.executor.tables.register_of(name, &arrow, options)?;
        let dataset =
            DatasetKey { id: DatasetId::of(&register.name), incarnation: Incarnation::UNMADE };
        Ok((dataset, Some(Step::Create(register))))
    }

    pub(crate) async fn resume(&self, caller: &Caller, name: &str) -> Result<LogIndex, Error> {
        let step = match self.administered(name).await? {
            ConnectorName::Table(dataset) => Step::Connector(dataset, ConnectorChange::Resume),
            ConnectorName::Schema(name) => Step::Follow(FollowChange::ResumeSchema(name)),
        };
        self.propose(caller, vec![step]).await
    }

    pub(crate) async fn verify(
        &self,
        caller: &Caller,
        name: &str,
        repairs: bool,
        every: Option<Duration>,
    ) -> Result<LogIndex, Error> {
        let connector = self.administered(name).await?;
        let change = match every.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX)) {
            None => FollowChange::Verify { connector, repairs },
            Some(0) => FollowChange::Schedule(connector, None),
            Some(every_ms) => {
                FollowChange::Schedule(connector, Some(VerifySchedule { every_ms, repairs }))
            }
        };
        self.propose(caller, vec![Step::Follow(change)]).await
    }

    /// Also returns a warning if the source could not be cleaned up.
    pub(crate) async fn drop_connector(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<(LogIndex, Option<String>), Error> {
        let connector = self.administered(name).await?;
        let mut dropped = Vec::from_iter(self.sources()?.into_values().flatten());
        let step = match connector {
            ConnectorName::Table(dataset) => {
                dropped.retain(|it| it.dataset == dataset);
                Step::Connector(dataset, ConnectorChange::Drop)
            }
            ConnectorName::Schema(name) => {
                dropped.retain(|it| it.state.schema.as_ref() == Some(&name));
                Step::Follow(FollowChange::DropSchema(name))
            }
        };
        let index = self.propose(caller, vec![step]).await?;
        let Some(key) = dropped.first().map(|it| SourceKey::of(&it.record)) else {
            return Ok((index, None));
        };
        let warning = self.release(&key, &dropped).await.err().map(|error| {
        format!("drop the unused replication slots and publications named {}_* at the source, or its log keeps growing: {error}", self.prefix())
    });
        Ok((index, warning))
    }

    async fn release(&self, key: &SourceKey, dropped: &[FollowedTable]) -> Result<(), Error> {
        let source = key.source()?;
        self.drop_own_slots(&source, dropped).await?;
        self.executor.proposer.linearizable().await?;
        let mut kept = self.tables_of(key)?;
        kept.retain(FollowedTable::is_running);
        Ok(source.retain(&source_tables(&kept), &self.owner_of(key)).await?)
    }

    /// Resolves the name of a table, or else of a schema. `NAME.*` is always a schema.
    async fn administered(&self, name: &str) -> Result<ConnectorName, Error> {
        self.executor.proposer.who.check_role(Role::Admin)?;
        self.executor.proposer.linearizable().await?;
        if let Some(schema) = name.strip_suffix(".*") {
            return Ok(ConnectorName::Schema(schema.parse()?));
        }
        match self.executor.proposer.target(name).await {
            Err(Error::DatasetNotFound { .. })
                if name == catalog::PUBLIC_SCHEMA
                    || catalog::has_namespace(self.executor.cx.view(), name)?
                    || catalog::schema_connector(self.executor.cx.view(), &name.parse()?)?
                        .is_some() =>
            {
                Ok(ConnectorName::Schema(name.parse()?))
            }
            table => Ok(ConnectorName::Table(table?.record.dataset)),
        }
    }

    pub(super) async fn propose(
        &self,
        caller: &Caller,
        steps: Vec<Step>,
    ) -> Result<LogIndex, Error> {
        let command = Command::Transaction(Transaction { steps });
        Ok(Box::pin(self.executor.proposer.propose(caller, command, &[])).await?.index)
    }
}

/// Refuses a table whose key is not the primary key of its source.
pub(super) fn check_key(layout: &Layout, table: &Schema) -> Result<(), alluvium_import::Error> {
    let key = layout.key_names();
    match key.len() == table.key_columns.len()
        && table.key_columns.iter().all(|it| key.contains(&it.as_str()))
    {
        true => Ok(()),
        false => {
            let reason = format!("the table here must have its primary key ({})", key.join(", "));
            Err(alluvium_import::Error::CannotFollow { reason })
        }
    }
}
