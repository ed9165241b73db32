//! Reading entries from the local log, for queries, file jobs and `alluvium log`.

use std::ops::RangeInclusive;

use alluvium_materialize::{LogError, LogSource};
use alluvium_raft::RaftNode;
use alluvium_state_machine::catalog;
use alluvium_types::{Entry, LogIndex, Outcome, Role, Sequence, SessionId, SessionRef};

use crate::api::LogRecord;
use crate::error::{Error, raft_kind};
use crate::log::description::{decode_with_names, table_name};
use crate::log::proposer::Proposer;
use crate::runtime::blocking::blocking;

/// Entries that one call of `Node::log` returns at most.
const LOG_RECORDS_MAX: usize = 10_000;
/// Bytes of entries that one call of `Node::log` reads, about.
pub(super) const LOG_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Reads entries from this node's log.
#[derive(Debug, Clone)]
pub(crate) struct NodeLog {
    raft: RaftNode,
}

impl NodeLog {
    pub(crate) fn new(raft: RaftNode) -> Self {
        Self { raft }
    }

    /// Returns the entries of a range that the log still has, until the byte limit is passed.
    pub(crate) fn entries(
        &self,
        indexes: RangeInclusive<u64>,
    ) -> Result<Vec<(LogIndex, Entry)>, Error> {
        let (mut entries, mut bytes) = (Vec::new(), 0_u64);
        for index in indexes.map(LogIndex) {
            let entry = match self.raft.log_entry(index) {
                // Purged since the bounds were read. The result must have no gap.
                Err(alluvium_raft::Error::NotInLog { .. }) => {
                    entries.clear();
                    continue;
                }
                entry => entry?,
            };
            bytes = bytes.saturating_add(entry.as_bytes().len() as u64);
            entries.push((index, entry));
            if bytes > LOG_BYTES_MAX {
                break;
            }
        }
        Ok(entries)
    }
}

impl LogSource for NodeLog {
    fn entry(&self, index: LogIndex) -> Result<Entry, LogError> {
        self.raft.log_entry(index).map_err(|error| unread(index, error))
    }
}

impl Proposer {
    pub(crate) async fn log(
        &self,
        from: Option<LogIndex>,
        limit: usize,
    ) -> Result<Vec<(LogRecord, Option<String>)>, Error> {
        self.who.check_role(Role::Reader)?;
        let limit = limit.min(LOG_RECORDS_MAX);
        let bounds = self.cx.raft.log_bounds()?;
        let Some(first) = bounds.first else { return Ok(Vec::new()) };
        let last = bounds.committed.0;
        let start = match from {
            Some(index) => index.0.max(first.0),
            None => last.saturating_sub(limit as u64).saturating_add(1).max(first.0),
        };
        let log = NodeLog::new(self.cx.raft.clone());
        let end = last.min(start.saturating_add(limit as u64).saturating_sub(1));
        let (mut records, name_of) = (Vec::new(), |dataset| self.cx.name_of(dataset));
        for (index, entry) in blocking(move || log.entries(start..=end)).await? {
            let mut record = decode_with_names(index, &entry, &name_of)?;
            self.mark_ineffective(&mut record)?;
            records.push((record, table_name(&entry, &name_of)));
        }
        Ok(records)
    }

    /// Marks an entry that was a retry or was rejected. Only a session remembers that.
    pub(super) fn mark_ineffective(&self, record: &mut LogRecord) -> Result<(), Error> {
        let Some((session, sequence)) = record.session else { return Ok(()) };
        let session = SessionRef { id: SessionId(session), sequence: Sequence(sequence) };
        let found = catalog::session_result(self.cx.view(), session)?;
        let Some(first) = found.map(|found| found.response) else { return Ok(()) };
        if first.index != record.index {
            record.detail = format!("repeats {}", first.index);
        } else if let Outcome::Rejected(rejection) = first.outcome {
            let separator = if record.detail.is_empty() { "" } else { "; " };
            record.detail = format!("{}{separator}rejected: {rejection}", record.detail);
        }
        Ok(())
    }
}

/// Tells an entry that is purged, damaged or out of reach.
pub(crate) fn unread(index: LogIndex, error: alluvium_raft::Error) -> LogError {
    if let alluvium_raft::Error::NotInLog { index } = error {
        return LogError::Purged { index };
    }
    let kind = raft_kind(&error);
    LogError::Read { index, kind, source: Box::new(error) }
}
