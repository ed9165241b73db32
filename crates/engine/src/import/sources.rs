//! The connectors grouped by their source, and what they create there.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_import::{Checkpoint, Position, Source};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{ConnectorRecord, FollowRecord};
use alluvium_types::{DatasetKey, LogIndex, PasswordRef};
use xxhash_rust::xxh3::xxh3_64;

use super::Importer;
use crate::api::Caller;
use crate::error::Error;

/// What the connectors that share a stream have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SourceKey {
    pub(super) url: String,
    password: PasswordRef,
}

impl SourceKey {
    pub(super) fn new(url: &str, password: &PasswordRef) -> Self {
        Self { url: url.to_owned(), password: password.clone() }
    }

    pub(super) fn of(record: &ConnectorRecord) -> Self {
        Self::new(&record.connector.url, &record.connector.password)
    }

    pub(super) fn source(&self) -> Result<Source, alluvium_import::Error> {
        Ok(Source { address: self.url.parse()?, password: self.password.clone() })
    }
}

/// A table with the records of its connector.
#[derive(Debug, Clone)]
pub(super) struct FollowedTable {
    pub(super) dataset: DatasetKey,
    pub(super) record: ConnectorRecord,
    pub(super) state: FollowRecord,
}

impl FollowedTable {
    pub(super) fn is_running(&self) -> bool {
        self.record.pause.is_none()
    }

    pub(super) fn is_streamed(&self) -> bool {
        self.is_running() && self.state.is_streamed()
    }

    pub(super) fn source_table(&self) -> &String {
        &self.record.connector.table
    }

    /// Only a streamed table has one that a source accepts.
    pub(super) fn checkpoint(&self) -> Checkpoint {
        let position = self.record.position.as_deref().and_then(Position::parse);
        Checkpoint { position: position.unwrap_or_default(), witness: self.state.witness }
    }

    pub(super) fn caller(&self) -> Caller {
        Caller::named(&self.record.actor)
    }
}

pub(super) fn source_tables(tables: &[FollowedTable]) -> Vec<String> {
    tables.iter().map(|it| it.source_table().clone()).collect()
}

impl Importer {
    /// Returns every source with its tables. That of a schema connector may have none.
    pub(super) fn sources(&self) -> Result<BTreeMap<SourceKey, Vec<FollowedTable>>, Error> {
        let (view, mut all) = (self.executor.cx.view(), BTreeMap::<_, Vec<_>>::new());
        for schema in catalog::schema_connectors(view)? {
            all.entry(SourceKey::new(&schema.connector.url, &schema.connector.password))
                .or_default();
        }
        for (dataset, record) in catalog::connectors(view)? {
            // If the state is newer than the record, an entry that is built on them is rejected.
            let state = catalog::followed(view, dataset)?;
            all.entry(SourceKey::of(&record)).or_default().push(FollowedTable {
                dataset,
                record,
                state,
            });
        }
        Ok(all)
    }

    pub(super) fn tables_of(&self, key: &SourceKey) -> Result<Vec<FollowedTable>, Error> {
        Ok(self.sources()?.remove(key).unwrap_or_default())
    }

    /// Returns the prefix of all that this cluster creates at a source.
    pub(super) fn prefix(&self) -> String {
        format!("alluvium_{:012x}", self.executor.cx.cluster_id() & 0xffff_ffff_ffff)
    }

    /// Returns the prefix of the slot and the publication of a source.
    pub(super) fn owner_of(&self, key: &SourceKey) -> String {
        let password = match &key.password {
            PasswordRef::None => "",
            PasswordRef::Variable(name) | PasswordRef::File(name) => name,
        };
        format!(
            "{}_s{:012x}",
            self.prefix(),
            xxh3_64(format!("{} {password}", key.url).as_bytes()) >> 16
        )
    }

    /// Drops the slots that release 356b83f5 has created, one for each table.
    pub(super) async fn drop_own_slots(
        &self,
        source: &Source,
        tables: &[FollowedTable],
    ) -> Result<(), alluvium_import::Error> {
        for table in tables
            .iter()
            .filter(|it| it.state.copied_at == LogIndex(0) && it.state.schema.is_none())
        {
            source.retain(&[], &format!("{}_{}", self.prefix(), table.record.since)).await?;
        }
        Ok(())
    }

    /// Returns a number for a new slot or replica.
    pub(super) fn serial(&self) -> u32 {
        u32::try_from(self.executor.cx.draw_number() >> 32).expect("32 bits are left")
    }

    pub(super) fn now(&self) -> Duration {
        Duration::from_nanos(self.executor.cx.clock.monotonic_ns())
    }
}
