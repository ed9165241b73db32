//! The commit of an append to a table whose key is enforced.

use alluvium_query::Pending;
use alluvium_state_machine::catalog;
use alluvium_types::limits::WRITTEN_KEYS_MAX;
use alluvium_types::{KeySet, LogIndex, Outcome, Rejection, RowWrite, Step, Transaction};

use super::Appender;
use crate::api::{Caller, Written};
use crate::error::Error;
use crate::tables::conflicts::TableRead;
use crate::tables::upload::Upload;

/// How often the keys are looked up again, because one may have been written meanwhile.
const TRIES_MAX: u32 = 32;

impl Appender {
    pub(super) async fn finish_enforced(mut self) -> Result<Written, Error> {
        let parts = match self.cut().await {
            Ok(parts) => parts,
            Err(error) => return Err(self.confirmed_error(error).await),
        };
        self.stage(parts).await?;
        if self.upload.is_empty() {
            return Err(Error::Rejected(Rejection::NoRows));
        }
        let RowWrite::Append(append) = self.staged_write().await? else {
            unreachable!("an upsert keeps keys unique by itself")
        };
        let (caller, count) = (self.caller.clone(), self.rows_before as u64);
        Ok(Written { index: self.commit_unique(&caller, vec![Step::Append(append)]).await?, count })
    }

    /// Proposes steps that add the staged rows, unless a key would then occur twice.
    pub(super) async fn commit_unique(
        &mut self,
        caller: &Caller,
        steps: Vec<Step>,
    ) -> Result<LogIndex, Error> {
        let (tables, target) = (self.tables.clone(), self.target().await?.clone());
        let is_write = |outcome: &Outcome| matches!(outcome, Outcome::Upserted { .. });
        if let Some(first) = tables.proposer.first_response(caller, is_write).await? {
            return Ok(first.index);
        }
        let (dataset, mut keys) = (target.record.dataset, self.new_keys.take().unwrap_or_default());
        target.sort_distinct(&mut keys)?;
        let replaces = steps.contains(&Step::Truncate(dataset));
        let written =
            (!replaces && keys.len() <= WRITTEN_KEYS_MAX).then(|| KeySet::of(dataset, &keys));
        for _ in 0..TRIES_MAX {
            let (mut steps, mut unchanged) = (steps.clone(), Vec::new());
            if !replaces {
                let changed_at = catalog::counters(tables.cx.view(), dataset)?.changed_at;
                let at = tables.proposer.linearizable().await?;
                let _lease = tables.inventory.leases.take(at);
                tables.inventory.await_files(at, false).await?;
                match tables.check_absent(&target, &keys, (at, &Pending::default())).await {
                    Err(Error::Overtaken { .. }) => continue,
                    checked => checked?,
                }
                let read = TableRead { dataset, at, changed_at, keys: Some(keys.clone()) };
                let (conditional, on_keys) = tables.conditions(caller, read)?;
                let on_table = conditional
                    .expected_index
                    .map(|changed_at| Step::Unchanged { dataset, changed_at });
                steps.splice(0..0, on_table);
                unchanged = on_keys;
            }
            steps.push(Step::Report(keys.len() as u64));
            let write = RowWrite::Transaction(Transaction { steps });
            let command = tables.command_of(write, unchanged, written.iter().cloned().collect())?;
            let proposal = tables.proposer.propose(caller, command, &[]);
            match Upload::commit([&mut self.upload], proposal).await {
                Err(Error::Rejected(Rejection::ExpectedIndex { .. }))
                    if caller.expected_index.is_none() => {}
                response => return Ok(response?.index),
            }
        }
        Err(Error::Contended { tries: TRIES_MAX })
    }
}
