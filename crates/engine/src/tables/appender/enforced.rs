//! The commit of an append to a table whose key is enforced.

use alluvium_query::Pending;
use alluvium_types::{KeySet, LogIndex, Outcome, Rejection, RowWrite, Step, Transaction};

use super::Appender;
use crate::api::{Caller, Written};
use crate::error::Error;
use crate::tables::write::read_set::ReadSet;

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
        mut steps: Vec<Step>,
    ) -> Result<LogIndex, Error> {
        let (tables, target) = (self.tables.clone(), self.target().await?.clone());
        let is_write = |outcome: &Outcome| matches!(outcome, Outcome::Upserted { .. });
        if let Some(first) = tables.proposer.first_response(caller, is_write).await? {
            return Ok(first.index);
        }
        let (dataset, keys) = (target.record.dataset, self.new_keys.take().unwrap_or_default());
        target.check_distinct(&keys).await?;
        let replaces = steps.contains(&Step::Truncate(dataset));
        let written =
            Vec::from_iter(keys.few().filter(|_| !replaces).map(|keys| KeySet::of(dataset, keys)));
        steps.push(Step::Report(keys.len() as u64));
        let write = RowWrite::Transaction(Transaction { steps });
        for tries in 0..TRIES_MAX {
            let at = tables.proposer.linearizable().await?;
            let (_lease, mut reads) = (
                tables.inventory.leases.take(at),
                ReadSet { can_restart: tries == 0, ..ReadSet::new(at) },
            );
            let attempt = async {
                if !replaces {
                    tables.inventory.await_files(at, false).await?;
                    tables.check_absent(&target, &keys, (at, &Pending::default())).await?;
                    reads.tables.extend(caller.expected_index.map(|expected| (dataset, expected)));
                    reads.add_keys(&tables, dataset, &keys).await?;
                }
                let uploads = std::slice::from_mut(&mut self.upload);
                tables
                    .propose_validated(
                        (caller, &mut reads),
                        (write.clone(), &[]),
                        uploads,
                        written.clone(),
                    )
                    .await
            };
            match Box::pin(attempt).await {
                Err(Error::Overtaken { .. }) => {}
                Err(Error::Rejected(Rejection::ExpectedIndex { .. }))
                    if caller.expected_index.is_none() => {}
                done => return done,
            }
        }
        Err(Error::Contended { tries: TRIES_MAX })
    }
}
