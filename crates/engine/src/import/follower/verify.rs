//! Verifies tables: on request, on a schedule, and whenever the stream may have missed a change.
//!
//! It takes a snapshot of the source, and the stream ends an entry exactly at its position. The table
//! is then read as of that entry, so neither side stops taking writes.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_import::{Snapshot, Verdict};
use alluvium_types::{
    DatasetKey, FollowChange, LogIndex, Step, TableProgress, Verification, VerifySchedule,
};

use super::definitions::evolution_of;
use super::pace::Pace;
use super::{BACKOFF, Barrier, Failure, Follower, POLL_EVERY, SNAPSHOT_AGE_MAX, SURVEY_EVERY};
use crate::import::sources::FollowedTable;
use crate::import::status::Subject;

/// Without a request, the source rests this many times as long as the last verifications took.
const REST: u32 = 4;
/// A table that is suspect again at once waits twice as long each time, and this often is an alarm.
const REPEATS_MAX: u32 = 10;
const REPEATED: &str = "tables are verified again and again; `alluvium log tail` shows why";
/// The schedule of a table whose source may not log all its DDL.
const DAILY: VerifySchedule = VerifySchedule { every_ms: 24 * 3_600_000, repairs: true };
const UNLOGGED: &str = "the table differs from its source, and the binlog has no row event of its database; \
    check binlog_do_db and binlog_ignore_db, or grant BINLOG MONITOR so that the connector can";

struct Verifier<'a> {
    follower: &'a Follower,
    pace: Pace,
    rests_until: Duration,
    /// How often in a row each table was suspect, and the end of its wait.
    repeats: BTreeMap<DatasetKey, (u32, Duration)>,
    /// See [`Barrier::Opening`]. It grows with the distance to the source.
    barrier_wait: Duration,
}

impl Follower {
    pub(super) async fn verify_tables(&self) {
        let mut verifier = Verifier {
            follower: self,
            pace: Pace::default(),
            rests_until: Duration::ZERO,
            repeats: BTreeMap::new(),
            barrier_wait: BACKOFF.0,
        };
        loop {
            tokio::time::sleep(POLL_EVERY).await;
            // Before the records are read, so that they have every request up to it.
            let begun = self.cx().applied();
            let wanted =
                self.tables(|it| it.is_streamed() && verifier.is_wanted(it)).unwrap_or_default();
            let is_settled = |subject: &Subject| matches!(subject, Subject::Verification(table) if wanted.iter().all(|it| it.dataset != *table));
            self.status.send_modify(|it| it.failures.retain(|subject, _| !is_settled(subject)));
            let (now, rests_until) = (self.now(), verifier.rests_until);
            verifier.repeats.retain(|_, (_, until)| now < rests_until.max(*until) + BACKOFF.1);
            let is_repeated = verifier.repeats.values().any(|(count, _)| *count == REPEATS_MAX);
            self.report(Subject::RepeatedVerification, is_repeated.then(|| REPEATED.to_owned()));
            let batch = verifier.pace.batch(wanted, self.now());
            if !batch.is_empty() && self.status.borrow().lag.is_some() {
                Box::pin(verifier.verify_batch(&batch, begun)).await;
            }
        }
    }
}

impl Verifier<'_> {
    fn is_wanted(&self, table: &FollowedTable) -> bool {
        let has_rested = self
            .repeats
            .get(&table.dataset)
            .map_or(self.rests_until, |(_, until)| self.rests_until.max(*until))
            <= self.follower.now();
        let is_doubted = table.state.suspect_at.is_some()
            || self.follower.unconfirmed.borrow().contains_key(&table.dataset);
        table.state.request.is_some()
            || (has_rested && (is_doubted || self.due_schedule(table).is_some()))
    }

    fn due_schedule(&self, table: &FollowedTable) -> Option<VerifySchedule> {
        let age_ms = table.state.verified.map_or(u64::MAX, |(_, at_ms)| {
            self.follower.cx().clock.wall_ms().saturating_sub(at_ms)
        });
        table
            .state
            .schedule
            .or(self.follower.status.borrow().is_filtered.then_some(DAILY))
            .filter(|it| it.every_ms <= age_ms)
    }

    fn end(&mut self, table: DatasetKey, started: Duration, failure: Option<&Failure>) {
        let message =
            failure.and_then(Failure::message).map(|it| format!("cannot verify it: {it}"));
        match failure {
            Some(_) => self.pace.end(table, started, self.follower.now(), message.is_some()),
            None => self.pace.reset(table, self.follower.now()),
        }
        self.follower.report(Subject::Verification(table), message);
    }

    /// Verifies tables against one snapshot, until one fails or the snapshot is old.
    async fn verify_batch(&mut self, batch: &[FollowedTable], begun: LogIndex) {
        let (follower, started) = (self.follower, self.follower.now());
        let _lease = follower.importer.executor.tables.inventory.leases.take(begun);
        let unconfirmed = follower.unconfirmed.borrow().clone();
        let opened = follower.while_current(batch, Box::pin(self.open(batch))).await;
        follower.barrier.send_replace(Barrier::None);
        let (mut snapshot, index, level) = match opened {
            Ok(opened) => opened,
            Err(failure) => {
                return batch.iter().for_each(|it| self.end(it.dataset, started, Some(&failure)));
            }
        };
        let opened_at = follower.now();
        for missed in
            batch.iter().filter(|wanted| level.iter().all(|it| it.dataset != wanted.dataset))
        {
            self.end(missed.dataset, started, Some(&Failure::Outdated));
            self.barrier_wait = (self.barrier_wait + BACKOFF.0).min(SURVEY_EVERY);
        }
        let tables =
            batch.iter().filter_map(|wanted| level.iter().find(|it| it.dataset == wanted.dataset));
        for table in tables.take_while(|_| follower.now() < opened_at + SNAPSHOT_AGE_MAX) {
            let noticed = unconfirmed.get(&table.dataset);
            let verify =
                Box::pin(self.verify(table, &mut snapshot, begun, index, noticed.is_some()));
            let verified = follower.while_current(std::slice::from_ref(table), verify).await;
            self.end(table.dataset, started, verified.as_ref().err());
            if verified.is_err() {
                return;
            }
            follower.unconfirmed.send_modify(|all| {
                all.retain(|dataset, at| (*dataset, Some(&*at)) != (table.dataset, noticed))
            });
            self.rests_until = follower.now() + REST * (follower.now() - opened_at);
            if table.state.suspect_at.is_some() {
                let count = self
                    .repeats
                    .get(&table.dataset)
                    .map_or(0, |(count, _)| REPEATS_MAX.min(count + 1));
                self.repeats
                    .insert(table.dataset, (count, follower.now() + BACKOFF.0 * (1 << count)));
            }
        }
    }

    /// Returns a snapshot, and the index at which some tables had exactly its transactions.
    async fn open(
        &self,
        batch: &[FollowedTable],
    ) -> Result<(Snapshot, LogIndex, Vec<FollowedTable>), Failure> {
        let (follower, stream) = (self.follower, batch[0].checkpoint().position);
        follower.barrier.send_replace(Barrier::Opening(self.barrier_wait));
        let (snapshot, position) = follower.snapshot(batch, &stream, Subject::Verification).await?;
        follower.barrier.send_replace(Barrier::At(position));
        // A stream that fails must not keep the snapshot open.
        while follower.status.borrow().lag.is_some() {
            if let Barrier::Reached(index, tables) = &*follower.barrier.borrow() {
                return Ok((snapshot, *index, tables.clone()));
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Err(Failure::Outdated)
    }

    async fn verify(
        &self,
        table: &FollowedTable,
        snapshot: &mut Snapshot,
        begun: LogIndex,
        index: LogIndex,
        is_unconfirmed: bool,
    ) -> Result<(), Failure> {
        let (follower, dataset) = (self.follower, table.dataset);
        snapshot.select(table.source_table(), &follower.owner).await?;
        // A change of the definition is for the next survey.
        if !evolution_of(table, &snapshot.description)
            .is_ok_and(|it| it.verdict == Verdict::Intact && it.widened.is_empty())
        {
            return Err(Failure::Outdated);
        }
        let (rows, differing_ranges) =
            match follower.compare(&follower.target(dataset, index)?, index, snapshot).await {
                Ok(found) => (found.source_rows, found.differing.len() as u64),
                Err(failure) => {
                    return self.pause(table, failure.pause_of(table).ok_or(failure)?).await;
                }
            };
        let repairs = table.state.suspect_at.is_some()
            || table.state.request.is_some_and(|(_, repairs)| repairs)
            || self.due_schedule(table).is_some_and(|it| it.repairs);
        if is_unconfirmed && 0 < differing_ranges && !repairs {
            return self.pause(table, TableProgress::Paused { reason: UNLOGGED.to_owned() }).await;
        }
        // First, because an entry that starts a repair can cancel this task before its response.
        if 0 < differing_ranges {
            tracing::warn!(
                table = follower.cx().name_of(dataset),
                differing_ranges,
                repairs,
                "a table differs from its source"
            );
        }
        let result = Verification { begun, index, rows, differing_ranges };
        follower
            .importer
            .propose(
                &table.caller(),
                vec![Step::Follow(FollowChange::Verified { dataset, result, repairs })],
            )
            .await?;
        Ok(())
    }

    /// Always fails, because the snapshot may be in the middle of a table.
    async fn pause(&self, table: &FollowedTable, pause: TableProgress) -> Result<(), Failure> {
        // The stream keeps changing the record.
        while let Some(now) =
            self.follower.tables(|it| it.dataset == table.dataset && it.is_streamed())?.pop()
        {
            match self.follower.mark(&[&now], &pause).await.map_err(Failure::from) {
                Ok(()) | Err(Failure::Outdated) => {}
                failed => return failed,
            }
        }
        Err(Failure::Outdated)
    }
}
