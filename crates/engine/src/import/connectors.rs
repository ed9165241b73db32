//! Creating, resuming and dropping connectors.

use alluvium_import::{Layout, Selection, Source};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::ConnectorRecord;
use alluvium_types::{
    Command, Connector, ConnectorChange, DatasetId, DatasetKey, Incarnation, LogIndex, Role,
    Schema, Step, Transaction,
};

use super::snapshot::definition;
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
        let description = source.describe_followed(table).await?;
        let mut result = self.plan(import, &description).await?;
        check_key(&Layout::new(&description, &result.schema)?, &result.schema)?;
        let mut steps = Vec::new();
        let dataset = if result.created {
            let (arrow, options) = definition(&result.schema);
            let register = self.executor.tables.register_of(&import.table, &arrow, options)?;
            let id = DatasetId::of(&register.name);
            steps.push(Step::Create(register));
            DatasetKey { id, incarnation: Incarnation::UNMADE }
        } else if import.mode == LoadMode::Replace {
            let dataset = self.executor.proposer.target(&import.table).await?.record.dataset;
            steps.extend(
                caller.expected_index.map(|changed_at| Step::Unchanged { dataset, changed_at }),
            );
            dataset
        } else {
            let message =
                format!("table {:?} exists, and following would replace its rows", import.table);
            return Err(invalid(message, Some("add --mode replace, or name a new table")));
        };
        if !import.dry_run {
            let (url, password) = (import.address.to_string(), import.password.clone());
            let connector = Connector { url, password, table: table.clone() };
            steps.push(Step::Connector(dataset, ConnectorChange::Create(connector)));
            result.loaded.index = self.propose(caller, steps).await?;
        }
        Ok(result)
    }

    pub(crate) async fn resume(&self, caller: &Caller, table: &str) -> Result<LogIndex, Error> {
        let dataset = self.administered(table).await?;
        self.propose(caller, vec![Step::Connector(dataset, ConnectorChange::Resume)]).await
    }

    /// Also returns a warning if the source could not be cleaned up.
    pub(crate) async fn drop_connector(
        &self,
        caller: &Caller,
        table: &str,
    ) -> Result<(LogIndex, Option<String>), Error> {
        let dataset = self.administered(table).await?;
        let record = catalog::connector(self.executor.cx.view(), dataset)?;
        let index =
            self.propose(caller, vec![Step::Connector(dataset, ConnectorChange::Drop)]).await?;
        let Some(record) = record else { return Ok((index, None)) };
        let warning = self.release(&record).await.err().map(|error| {
            let owner = self.owner_of(&record);
            format!("drop the replication slots and publications named {owner}_* at the source, or its log keeps growing: {error}")
        });
        Ok((index, warning))
    }

    pub(super) async fn release(&self, record: &ConnectorRecord) -> Result<(), Error> {
        Ok(source_of(record)?.release(&self.owner_of(record)).await?)
    }

    /// Returns the prefix of what a connector creates at its source.
    pub(super) fn owner_of(&self, record: &ConnectorRecord) -> String {
        format!(
            "alluvium_{:012x}_{}",
            self.executor.cx.cluster_id() & 0xffff_ffff_ffff,
            record.since
        )
    }

    async fn administered(&self, table: &str) -> Result<DatasetKey, Error> {
        self.executor.proposer.who.check_role(Role::Admin)?;
        Ok(self.executor.proposer.target(table).await?.record.dataset)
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

pub(super) fn source_of(record: &ConnectorRecord) -> Result<Source, alluvium_import::Error> {
    Ok(Source {
        address: record.connector.url.parse()?,
        password: record.connector.password.clone(),
    })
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
