//! Searching the local log backwards, one bounded page at a time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

use alluvium_state_machine::catalog;
use alluvium_types::{CommandKind, DatasetKey, Entry, EntryKind, LogIndex, Role};

use crate::api::LogRecord;
use crate::error::Error;
use crate::log::description::{decode_with_names, table_name, table_names};
use crate::log::proposer::Proposer;
use crate::log::reader::LOG_BYTES_MAX;
use crate::runtime::blocking::blocking;

/// Entries that one search reads at most, whether or not they match.
const SCAN_ENTRIES_MAX: u64 = 5_000;

/// Which log entries to return. Each field that is set must match exactly.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogFilter {
    /// The name of a table that the entry changes.
    pub table: Option<String>,
    /// The user or client name that sent it.
    pub actor: Option<String>,
    /// Its kind, as in [`LogRecord::kind`].
    pub kind: Option<String>,
    /// Whether to leave out checkpoints.
    pub hide_checkpoints: bool,
}

/// One page of a search of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogPage {
    /// The matching entries, newest first, each with the name of its table.
    pub records: Vec<(LogRecord, Option<String>)>,
    /// The end of the range that is left to search, if any is.
    pub next_before: Option<LogIndex>,
    /// The first index that is still in the log.
    pub first: LogIndex,
    /// The last committed index.
    pub committed: LogIndex,
}

impl Proposer {
    pub(crate) async fn search_log(
        &self,
        range: Range<LogIndex>,
        filter: LogFilter,
        limit: usize,
    ) -> Result<LogPage, Error> {
        self.who.check_role(Role::Reader)?;
        let proposer = self.clone();
        blocking(move || proposer.scan(range, &filter, limit)).await
    }

    /// Returns the name of a table, after that of its branch unless the client is on that branch.
    fn qualified_name(&self, table: DatasetKey) -> String {
        let (name, branch) =
            (self.cx.name_of(table), catalog::branch_of(self.cx.view(), table).ok().flatten());
        // The branch of a table is forgotten when either is dropped.
        let on_main = name.parse().ok().and_then(|it| catalog::bearers(self.cx.view(), &it).ok());
        if branch.is_none() && on_main.is_some_and(|it| !it.is_empty() && !it.contains(&table)) {
            return format!("{name} (not on main)");
        }
        match branch.as_deref() == self.names().branch() {
            true => name,
            false => format!("{}/{name}", branch.as_deref().unwrap_or("main")),
        }
    }

    fn scan(
        &self,
        range: Range<LogIndex>,
        filter: &LogFilter,
        limit: usize,
    ) -> Result<LogPage, Error> {
        let bounds = self.cx.raft.log_bounds()?;
        let committed = bounds.committed;
        let first = bounds.first.unwrap_or(LogIndex(committed.0 + 1));
        let (low, high) = (range.start.max(first).0, range.end.0.min(committed.0 + 1));
        let names = RefCell::new(BTreeMap::new());
        let name_of = |table: DatasetKey| {
            names.borrow_mut().entry(table).or_insert_with(|| self.qualified_name(table)).clone()
        };
        let mut page = LogPage { records: Vec::new(), next_before: None, first, committed };
        let mut bytes = 0;
        for index in (low..high).rev().map(LogIndex) {
            let is_spent = SCAN_ENTRIES_MAX < high - index.0 || LOG_BYTES_MAX < bytes;
            if is_spent || limit <= page.records.len() {
                page.next_before = Some(LogIndex(index.0 + 1));
                break;
            }
            let entry = match self.cx.raft.log_entry(index) {
                // Purged since the bounds were read.
                Err(alluvium_raft::Error::NotInLog { .. }) => break,
                entry => entry?,
            };
            bytes += entry.as_bytes().len() as u64;
            let mut record = decode_with_names(index, &entry, &name_of)?;
            if filter.matches(&record, &entry, &name_of)? {
                self.mark_ineffective(&mut record)?;
                page.records.push((record, table_name(&entry, &name_of)));
            }
        }
        Ok(page)
    }
}

impl LogFilter {
    fn matches(
        &self,
        record: &LogRecord,
        entry: &Entry,
        name_of: &dyn Fn(DatasetKey) -> String,
    ) -> Result<bool, Error> {
        if self.kind.as_ref().is_some_and(|kind| *kind != record.kind)
            || (self.hide_checkpoints && record.kind == CommandKind::Checkpoint.name())
            || (self.actor.is_some() && self.actor != record.actor)
        {
            return Ok(false);
        }
        let Some(table) = &self.table else { return Ok(true) };
        Ok(entry.kind() == EntryKind::Command
            && table_names(&entry.envelope()?.command, name_of).contains(table))
    }
}
