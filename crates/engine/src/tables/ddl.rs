//! Creating, configuring and expiring tables.

use std::sync::Arc;

use alluvium_query::QueryEngine;
use alluvium_types::{
    CatalogChange, Command, DatasetKey, DatasetName, Expire, Keep, KeepChange, LogIndex,
    Maintenance, Outcome, PolicySetting, Register, RegisterWith, Step,
};
use arrow::datatypes::SchemaRef;

use crate::api::{Caller, RegisterOptions, Registered, Written};
use crate::context::Context;
use crate::effects::{Connection, SharedEffects};
use crate::error::Error;
use crate::files::garbage_collector::GarbageCollector;
use crate::files::inventory::FileInventory;
use crate::log::proposer::Proposer;
use crate::log::replay::Operation;
use crate::runtime::tasks::Tasks;
use crate::store::bucket_registry::check_whole;
use crate::tables::key_locks::KeyLocks;
use crate::tables::write::combiner::Combiner;

/// Changes and describes tables on behalf of one client.
#[derive(Debug, Clone)]
pub(crate) struct Tables {
    pub(crate) query: Arc<QueryEngine>,
    pub(crate) tasks: Tasks,
    pub(crate) combiner: Arc<Combiner>,
    pub(crate) key_locks: Arc<KeyLocks>,
    pub(crate) effects: Arc<SharedEffects>,
    /// Only a SQL connection has one.
    pub(crate) connection: Option<Arc<Connection>>,
    /// How long a dropped table is kept.
    pub(crate) drop_grace_ms: u64,
    pub(crate) collector: Arc<GarbageCollector>,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Tables {
    pub(crate) async fn register(
        &self,
        caller: &Caller,
        name: &str,
        schema: SchemaRef,
        options: RegisterOptions,
        settings: Vec<PolicySetting>,
    ) -> Result<Registered, Error> {
        if self.inventory.buckets.get(&options.bucket).is_err() {
            // It may have been added by another member just now.
            self.proposer.linearizable().await?;
        }
        // The cluster format decides the writer version.
        Box::pin(self.proposer.refresh_format()).await?;
        let register = self.register_of(name, &schema, options)?;
        let command = match settings.is_empty() {
            true => Command::Register(register),
            false => Command::RegisterWith(RegisterWith { register, settings }),
        };
        let response = self.proposer.propose(caller, command, &[]).await?;
        let index = response.index;
        let Outcome::Registered { dataset, schema_version, existing } = response.outcome else {
            unreachable!("register returned {:?}", response.outcome)
        };
        Ok(Registered { dataset, schema_version, existing, index })
    }

    /// Returns the command that registers a dataset.
    pub(crate) fn register_of(
        &self,
        name: &str,
        schema: &SchemaRef,
        options: RegisterOptions,
    ) -> Result<Register, Error> {
        let name: DatasetName = name.parse()?;
        refuse_nullable_keys(schema, &options.key_columns)?;
        let schema = alluvium_rows::from_arrow(schema, &options.key_columns)?;
        check_whole(&options.bucket)?;
        self.inventory.buckets.get(&options.bucket)?;
        let RegisterOptions { bucket, mut options, .. } = options;
        options.recipe = self.proposer.with_writer(options.recipe)?;
        Ok(Register { name, schema, bucket, options })
    }

    /// Proposes a change of the catalog, with a condition in the same entry if there is one.
    pub(crate) async fn change_catalog(
        &self,
        caller: &Caller,
        condition: Option<Step>,
        change: CatalogChange,
    ) -> Result<LogIndex, Error> {
        let command = match condition {
            Some(condition) => Command::Transaction(alluvium_types::Transaction {
                steps: vec![condition, Step::Catalog(change)],
            }),
            None => Command::Catalog(change),
        };
        Ok(self.proposer.propose(caller, command, &[]).await?.index)
    }

    pub(crate) async fn expire(
        &self,
        caller: &Caller,
        name: &str,
        floor: Option<LogIndex>,
    ) -> Result<Written, Error> {
        let dataset = self.proposer.target(name).await?.record.dataset;
        let first = self.proposer.replay_response(caller, Operation::Expire).await?;
        let floor = match (floor, first.map(|first| first.outcome)) {
            (Some(floor), _) => floor,
            // Where the first try began to prune, this one goes on.
            (None, Some(Outcome::Expired { floor, .. })) => floor,
            (None, _) => self.cx.applied(),
        };
        let written = self.prune(caller, dataset, floor).await?;
        self.collector.await_swept(dataset).await.map_err(Error::after_an_entry)?;
        Ok(written)
    }

    /// Moves a dataset's floor and prunes what is below it, entry by entry.
    pub(crate) async fn prune(
        &self,
        caller: &Caller,
        dataset: DatasetKey,
        floor: LogIndex,
    ) -> Result<Written, Error> {
        let mut caller = caller.clone();
        let (mut pruned, mut is_first) = (0_u64, true);
        loop {
            let command = Command::Expire(Expire { dataset, floor });
            let response = self.proposer.propose(&caller, command, &[]).await;
            // The floor has moved with the first entry.
            let response = match is_first {
                true => response?,
                false => response.map_err(Error::after_an_entry)?,
            };
            is_first = false;
            let Outcome::Expired { versions_pruned, more, .. } = response.outcome else {
                unreachable!("expire returned {:?}", response.outcome)
            };
            pruned += versions_pruned;
            // The condition and the session's number held for the first entry.
            caller.session = None;
            caller.expected_index = None;
            if !more {
                return Ok(Written { index: response.index, count: pruned });
            }
        }
    }

    pub(crate) async fn set_policy(
        &self,
        caller: &Caller,
        name: &str,
        settings: Vec<PolicySetting>,
    ) -> Result<Written, Error> {
        let (dataset, count) =
            (self.proposer.target(name).await?.record.dataset, settings.len() as u64);
        let command = Command::Maintenance(Maintenance::SetPolicy { dataset, settings });
        Ok(Written { index: self.proposer.propose(caller, command, &[]).await?.index, count })
    }

    pub(crate) async fn pin_dataset(
        &self,
        caller: &Caller,
        name: &str,
        is_pinned: bool,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::Pin).await? {
            return Ok(first);
        }
        let dataset = self.proposer.target(name).await?.record.dataset;
        let command = Command::Keep(Keep { dataset, change: KeepChange::Pin { is_pinned } });
        let index = self.proposer.propose(caller, command, &[]).await?.index;
        Ok(Written { index, count: 1 })
    }
}

/// Whoever says that a key may be NULL expects rows without one to be kept, and these could not be.
fn refuse_nullable_keys(schema: &SchemaRef, key_columns: &[String]) -> Result<(), Error> {
    let is_key = |name: &String| key_columns.contains(name);
    match schema.fields().iter().find(|field| field.is_nullable() && is_key(field.name())) {
        Some(field) => {
            let name = field.name().clone();
            Err(Error::Invalid(alluvium_types::Error::KeyNullable { name }))
        }
        None => Ok(()),
    }
}
