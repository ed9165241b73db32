//! Deletes: tombstones by key, and by a predicate that is resolved to keys.

use alluvium_query::Statement;
use std::sync::Arc;

use alluvium_query::ResolvedKeys;
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::predicate_hash;
use alluvium_types::{LogIndex, Rejection};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::replay::Operation;
use crate::log::targets::Target;

use crate::tables::ddl::Tables;
use crate::tables::keys;
use crate::tables::types::TombstoneKeys;
use crate::tables::write::activity::Activity;
use crate::tables::write::key_list::KeyList;
use crate::tables::write::read_set::ReadSet;
use crate::tables::write::table_write::TableWrite;

impl Tables {
    pub(crate) async fn tombstone(
        &self,
        caller: &Caller,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Written, Error> {
        let target = self.proposer.target(name).await?;
        target.check_is_table()?;
        if target.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let encoder = KeyEncoder::new(&target.schema)?;
        let keys = match keys {
            TombstoneKeys::Predicate(predicate) => {
                let state = (self, caller, name, Statement::from(&predicate));
                return self
                    .retry(caller, state, |(tables, caller, name, predicate), reads| {
                        Box::pin(tables.tombstone_predicate(caller, reads, name, predicate))
                    })
                    .await;
            }
            TombstoneKeys::Batches(batches) => keys::of_batches(&encoder, &batches)?,
            TombstoneKeys::Texts(texts) => keys::of_texts(&encoder, &texts)?,
        };
        let mut table = TableWrite::repeatable(self, caller, target);
        table.hide(keys.into_iter().collect(), None);
        self.tombstone_keys(caller, &mut ReadSet::default(), table).await
    }

    pub(crate) async fn preview_tombstone(
        &self,
        name: &str,
        predicate: &str,
    ) -> Result<Written, Error> {
        let target = self.proposer.target(name).await?;
        target.check_is_table()?;
        if target.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        let at = self.proposer.linearizable().await?;
        let _lease = self.inventory.leases.take(at);
        self.inventory.await_files(at, false).await?;
        let (resolved, _) = self.resolve(&target, at, &predicate.into()).await?;
        Ok(Written { index: at, count: resolved.rows })
    }

    /// Returns the keys of the rows that match, and the keys that it has read unless it scanned. The
    /// caller learns their number, so it is audited as a read.
    async fn resolve(
        &self,
        target: &Target,
        at: LogIndex,
        predicate: &Statement,
    ) -> Result<(ResolvedKeys, Option<Vec<Vec<u8>>>), Error> {
        self.proposer.who.audit_names(at, target.record.name.as_str());
        let asker = (&Arc::default(), self.proposer.who.user.clone());
        let resolved = self.query.read_matching_keys(&target.record, at, predicate, asker).await;
        resolved.map_err(|error| Error::from(error).overtaken_at(at))
    }

    /// Resolves a predicate at one index and proposes its keys on the condition that what it has
    /// read did not change since: the tombstone then hides exactly the rows that matched. Its
    /// count is that of keys.
    async fn tombstone_predicate(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        name: &str,
        predicate: &Statement,
    ) -> Result<Written, Error> {
        let at = self.proposer.linearizable().await?;
        let _lease = self.inventory.leases.take(at);
        let target = self.proposer.target_at(name, None, at)?;
        let dataset = target.record.dataset;
        let operation = Operation::DeleteWhere(predicate_hash(dataset, predicate.text()));
        if let Some(first) = self.proposer.replay_local(caller, operation)? {
            return Ok(first);
        }
        self.inventory.await_files(at, false).await?;
        let (resolved, keys) = self.resolve(&target, at, predicate).await?;
        reads.at = at;
        match keys {
            _ if resolved.keys.is_empty() || caller.expected_index.is_some() => {}
            Some(keys) => reads.add_keys(self, dataset, &KeyList::of(&keys)).await?,
            None => reads.add_table(&self.cx, dataset)?,
        }
        let mut table = TableWrite::new(self, caller, target);
        table.hide(resolved.keys.into_iter().collect(), Some(predicate.text().to_owned()));
        self.tombstone_keys(caller, reads, table).await
    }

    async fn tombstone_keys(
        &self,
        caller: &Caller,
        reads: &mut ReadSet,
        table: TableWrite,
    ) -> Result<Written, Error> {
        let count = table.changes().hidden.len() as u64;
        if count == 0 {
            self.proposer.check_unchanged(caller, table.dataset())?;
            return Ok(Written { index: self.cx.applied(), count: 0 });
        }
        reads.add_expected(caller, table.dataset());
        let index = self.commit(caller, &mut table.into(), reads, &mut Activity::default()).await?;
        Ok(Written { index, count })
    }
}
