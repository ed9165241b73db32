//! Deletes: tombstones by key, and by a predicate that is resolved to keys.

use alluvium_query::Statement;
use std::sync::Arc;

use alluvium_query::ResolvedKeys;
use alluvium_rows::KeyEncoder;
use alluvium_state_machine::record::ResultRecord;
use alluvium_state_machine::{catalog, predicate_hash};
use alluvium_types::limits::{UPLOAD_PARTS_MAX, WRITTEN_KEYS_MAX};
use alluvium_types::{
    DatasetKey, KeyBlock, KeySet, LogIndex, Outcome, Rejection, RowWrite, StageContent, Tombstone,
    TombstoneSource,
};
use bytes::Bytes;

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::log::sessions::sequence_conflict;
use crate::log::targets::Target;
use crate::tables::conflicts::{TableRead, Unchanged};
use crate::tables::ddl::Tables;
use crate::tables::keys;
use crate::tables::types::TombstoneKeys;
use crate::tables::upload::Upload;

/// How often a predicate is resolved anew when the dataset changes underneath.
const PREDICATE_TRIES_MAX: u32 = 16;

impl Tables {
    pub(crate) async fn tombstone(
        &self,
        caller: &Caller,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Written, Error> {
        let target = self.proposer.target(name).await?;
        if target.schema.key_columns.is_empty() {
            return Err(Error::Rejected(Rejection::Keyless));
        }
        match keys {
            TombstoneKeys::Predicate(predicate) => {
                self.tombstone_predicate(caller, name, &(&predicate).into()).await
            }
            TombstoneKeys::Batches(batches) => {
                let blocks = keys::of_batches(&KeyEncoder::new(&target.schema)?, &batches)?;
                self.tombstone_keys((caller, Vec::new()), &target, blocks, None).await
            }
            TombstoneKeys::Texts(texts) => {
                let blocks = keys::of_texts(&KeyEncoder::new(&target.schema)?, &texts)?;
                self.tombstone_keys((caller, Vec::new()), &target, blocks, None).await
            }
        }
    }

    pub(crate) async fn preview_tombstone(
        &self,
        name: &str,
        predicate: &str,
    ) -> Result<Written, Error> {
        let target = self.proposer.target(name).await?;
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
        name: &str,
        predicate: &Statement,
    ) -> Result<Written, Error> {
        let mut conflicts = 0;
        while conflicts < PREDICATE_TRIES_MAX {
            let target = self.proposer.target(name).await?;
            if let Some(first) = self.proposer.recorded(caller).await? {
                let asked = predicate_hash(target.record.dataset, predicate.text());
                return answered(caller, first, asked);
            }
            let changed_at = catalog::counters(self.cx.view(), target.record.dataset)?.changed_at;
            let at = self.proposer.linearizable().await?;
            let _lease = self.inventory.leases.take(at);
            self.inventory.await_files(at, false).await?;
            let (resolved, keys) = match self.resolve(&target, at, predicate).await {
                Err(Error::Overtaken { .. }) => continue,
                resolved => resolved?,
            };
            let blocks = keys::blocks_of(resolved.keys)?;
            let read = TableRead { dataset: target.record.dataset, at, changed_at, keys };
            let (conditional, unchanged) = self.conditions(caller, read)?;
            let text = Some(predicate.text().to_owned());
            match self.tombstone_keys((&conditional, unchanged), &target, blocks, text).await {
                Err(Error::Rejected(Rejection::ExpectedIndex { .. }))
                    if caller.expected_index.is_none() =>
                {
                    conflicts += 1
                }
                other => return other,
            }
        }
        Err(Error::Contended { tries: PREDICATE_TRIES_MAX })
    }

    async fn tombstone_keys(
        &self,
        (caller, unchanged): (&Caller, Unchanged),
        target: &Target,
        blocks: Vec<KeyBlock>,
        predicate: Option<String>,
    ) -> Result<Written, Error> {
        let dataset = target.record.dataset;
        let (source, body, mut staged) = match blocks.as_slice() {
            [] => {
                self.proposer.check_unchanged(caller, dataset)?;
                return Ok(Written { index: self.cx.applied(), count: 0 });
            }
            [block] => (TombstoneSource::Inline, block.as_bytes().clone(), None),
            blocks => {
                // A predicate's keys differ from try to try, so its parts are not those of an earlier one.
                let session = caller.session.filter(|_| predicate.is_none());
                let owner = Caller { session, ..caller.clone() };
                let (source, staged) = self.stage_keys(&owner, dataset, blocks).await?;
                (source, Bytes::new(), Some(staged))
            }
        };
        let written = match blocks.as_slice() {
            [block] if block.len() as usize <= WRITTEN_KEYS_MAX => {
                vec![KeySet::of(dataset, block.iter())]
            }
            _ => Vec::new(),
        };
        let write = RowWrite::Tombstone(Tombstone { dataset, source, predicate });
        let command = self.command_of(write, unchanged, written)?;
        let response =
            Upload::commit(&mut staged, self.proposer.propose(caller, command, &body)).await?;
        let Outcome::Tombstoned { keys } = response.outcome else {
            unreachable!("tombstone returned {:?}", response.outcome)
        };
        Ok(Written { index: response.index, count: keys })
    }

    /// Stages key blocks. With a session in `caller`, a retry must send the same keys.
    pub(crate) async fn stage_keys(
        &self,
        caller: &Caller,
        dataset: DatasetKey,
        blocks: &[KeyBlock],
    ) -> Result<(TombstoneSource, Upload), Error> {
        if blocks.len() > UPLOAD_PARTS_MAX as usize {
            let (value, limit) = (blocks.len() as u64, u64::from(UPLOAD_PARTS_MAX));
            return Err(Error::TooLarge { what: "delete (in log entries)", value, limit });
        }
        let is_answered = self.proposer.recorded(caller).await?.is_some();
        let mut staged = Upload::new(self, caller);
        for block in blocks {
            match is_answered {
                // Its parts are consumed: a retry proposes the command alone.
                true => staged.skip(block.as_bytes()),
                false => staged.stage(dataset, StageContent::Keys, block.as_bytes()).await?,
            }
        }
        let (upload, parts, content_hash) = staged.identity();
        Ok((TombstoneSource::Staged { upload, parts, content_hash }, staged))
    }
}

/// Returns the first answer to a predicate's number.
fn answered(caller: &Caller, first: ResultRecord, asked: u128) -> Result<Written, Error> {
    let (index, outcome) = (first.response.index, first.response.outcome);
    if let Outcome::Rejected(rejection) = outcome {
        return Err(Error::Rejected(rejection));
    }
    if let Outcome::Tombstoned { keys } = outcome
        && first.payload_hash == asked
    {
        return Ok(Written { index, count: keys });
    }
    Err(sequence_conflict(caller))
}
