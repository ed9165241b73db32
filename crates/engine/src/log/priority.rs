//! A short pause of the writes to a table, for a commit that they keep overtaking (ADR 0069).
//!
//! The request is a hold with a well-known id, so every member sees it. It is advisory: the log
//! still checks the conditions of the commit, and no result depends on it.

use std::time::Duration;

use alluvium_state_machine::record::UploadRecord;
use alluvium_state_machine::{Key, Table, catalog, record_at};
use alluvium_types::{Command, CommandKind, DatasetKey, LogIndex, Rejection, UploadId};

use super::proposer::Proposer;
use crate::api::Caller;
use crate::error::Error;

/// How long a request counts. No write waits longer.
const PAUSE_MS_MAX: u64 = 1_000;
const POLL_MS: u64 = 2;

/// Returns the id of the hold that requests priority on a table.
pub(crate) fn priority_id(dataset: DatasetKey) -> UploadId {
    UploadId(u128::from_le_bytes(dataset.id.0) ^ u128::from(dataset.incarnation.0))
}

impl Proposer {
    /// Waits while another commit has priority on a table whose rows a command changes.
    pub(super) async fn await_priority(
        &self,
        caller: &Caller,
        command: &Command,
    ) -> Result<(), Error> {
        let deleted = command.dataset().filter(|_| command.kind() == CommandKind::Tombstone);
        let mut polls = 0..PAUSE_MS_MAX / POLL_MS;
        for dataset in command.added_rows().into_iter().map(|it| it.0).chain(deleted) {
            if self.has_priority || !self.is_paused(dataset)? {
                continue;
            }
            let version = || {
                Ok::<_, Error>(
                    catalog::dataset(self.cx.view(), dataset, LogIndex::MAX)?
                        .map(|it| it.schema_version),
                )
            };
            let before = version()?;
            while self.is_paused(dataset)? && polls.next().is_some() {
                Box::pin(tokio::time::sleep(Duration::from_millis(POLL_MS))).await;
            }
            // The log would reject the rows, and for good under their sequence number.
            if let Some((found, current)) = before.zip(version()?)
                && found != current
                && deleted.is_none()
                && !self.is_recorded(caller)?
            {
                return Err(Error::Rejected(Rejection::SchemaVersion { found, current }));
            }
        }
        Ok(())
    }

    fn is_paused(&self, dataset: DatasetKey) -> Result<bool, Error> {
        let key = Key::upload(priority_id(dataset));
        let hold: Option<UploadRecord> =
            record_at(self.cx.view(), Table::Upload, &key, LogIndex::MAX)?;
        Ok(hold.is_some_and(|it| it.active_at_ms.abs_diff(self.cx.clock.wall_ms()) < PAUSE_MS_MAX))
    }
}
