//! The order in which tables are copied or verified, and the waits between their turns.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_types::DatasetKey;

use super::BACKOFF;
use crate::import::sources::FollowedTable;

#[derive(Debug, Clone, Copy, Default)]
struct Turn {
    not_before: Duration,
    wait: Duration,
    has_failed: bool,
}

/// A cause that the work does not remove must neither keep the source busy, nor starve other tables.
#[derive(Debug, Default)]
pub(super) struct Pace(BTreeMap<DatasetKey, Turn>);

impl Pace {
    /// Returns the tables that share the next snapshot. One that has failed gets its own.
    pub(super) fn batch(
        &self,
        mut tables: Vec<FollowedTable>,
        now: Duration,
    ) -> Vec<FollowedTable> {
        let turn = |it: &FollowedTable| self.0.get(&it.dataset).copied().unwrap_or_default();
        tables.retain(|it| turn(it).not_before <= now);
        tables.sort_by_key(|it| turn(it).not_before);
        match tables.first().is_some_and(|it| turn(it).has_failed) {
            true => tables.truncate(1),
            false => tables.retain(|it| !turn(it).has_failed),
        }
        tables
    }

    /// Ends the turn of a table. Its wait doubles while its turns follow each other closely.
    pub(super) fn end(
        &mut self,
        table: DatasetKey,
        begun: Duration,
        now: Duration,
        has_failed: bool,
    ) {
        let last = self.0.get(&table).filter(|it| begun < it.not_before + BACKOFF.1);
        let wait = last.map_or(BACKOFF.0, |it| it.wait.saturating_mul(2).min(BACKOFF.1));
        self.0.insert(table, Turn { not_before: now + wait, wait, has_failed });
    }

    /// Ends the turn of a table without a wait. It goes after those that have not had theirs.
    pub(super) fn reset(&mut self, table: DatasetKey, now: Duration) {
        self.0.insert(table, Turn { not_before: now, wait: BACKOFF.0, has_failed: false });
    }
}
