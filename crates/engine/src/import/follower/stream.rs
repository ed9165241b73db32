//! Reads the change stream of a source, for all its tables that have been copied.
//!
//! Each table has its own position. A stream starts at the oldest, and is opened again whenever a
//! table joins, leaves or is redefined.
//!
//! Invariant: the source is told to discard its log only up to a position that every table has
//! committed, and only right after a check that it does not take the stream for a synchronous
//! standby.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use alluvium_import::{ChangeStream, Commit, Event, LogOffset, Opened, StreamRequest, Survey};
use alluvium_types::{DatasetKey, TableProgress};

use super::apply::{Applier, StreamedTable};
use super::{BACKOFF, Barrier, Failure, Follower, POLL_EVERY, SILENCE_MAX, SURVEY_EVERY, in_time};
use crate::import::sources::FollowedTable;
use crate::import::status::Subject;

/// How long changes wait for others to share their entry, and how much memory they may take.
const WINDOW: Duration = Duration::from_millis(100);
const WINDOW_BYTES: usize = 32 * 1024 * 1024;

/// What is known about a source that hides which databases it logs. That changes only when the
/// server restarts, so it holds until the connection fails.
#[derive(Debug, Default)]
struct Logged {
    /// The end of the log at the first connection.
    since: Option<LogOffset>,
    /// The databases that have had a row in the log since.
    databases: BTreeSet<String>,
    /// The last write of each other table for which a verification was requested.
    writes: BTreeMap<DatasetKey, String>,
}

struct OpenStream<'a> {
    follower: &'a Follower,
    logged: &'a mut Logged,
    changes: Box<dyn ChangeStream>,
    applier: Applier<'a>,
    survey: Survey,
    /// The end of the log at each survey that the stream has not reached, with the time.
    ends: VecDeque<(LogOffset, Duration)>,
}

impl Follower {
    pub(super) async fn stream_changes(&self) {
        let (mut backoff, mut logged, mut surveyed_at) = (BACKOFF.0, Logged::default(), self.now());
        loop {
            let begun = self.now();
            let Some(message) = Box::pin(self.stream_once(&mut logged, &mut surveyed_at))
                .await
                .err()
                .and_then(|it| it.message())
            else {
                tokio::time::sleep(WINDOW).await;
                continue;
            };
            self.status.send_modify(|it| it.lag = None);
            self.report(Subject::Stream, Some(message));
            logged = Logged::default();
            backoff = if begun + SURVEY_EVERY < self.now() { BACKOFF.0 } else { backoff };
            tokio::time::sleep(backoff).await;
            backoff = backoff.saturating_mul(2).min(BACKOFF.1);
        }
    }

    /// Streams until the set of tables, or a definition, changes.
    async fn stream_once(
        &self,
        logged: &mut Logged,
        surveyed_at: &mut Duration,
    ) -> Result<(), Failure> {
        Box::pin(self.clean_publication()).await;
        let running = self.tables(FollowedTable::is_running)?;
        if running.is_empty() {
            self.report(Subject::RetainedLog, None);
            return self.idle(&running).await;
        }
        self.synchronize().await?;
        let survey = Box::pin(self.survey(&running, None)).await?;
        let streamed = running.iter().filter(|it| it.is_streamed());
        let described = streamed.map(|it| {
            Some(StreamedTable::new(
                it.clone(),
                survey.tables.get(it.source_table())?.as_ref().ok()?.clone(),
            ))
        });
        let tables = described.collect::<Option<Vec<_>>>().ok_or(Failure::Outdated)?;
        if tables.is_empty() {
            return self.idle(&running).await;
        }
        let starts = tables.iter().map(|it| (it.source.clone(), it.table.checkpoint())).collect();
        let request = StreamRequest {
            tables: starts,
            described_at: survey.end,
            serial: self.importer.serial(),
        };
        let changes = match in_time(self.source.changes(request)).await? {
            Opened::Stream(changes) => changes,
            Opened::Lost(lost) => {
                return self.mark_lost(lost.iter().map(|at| &tables[*at].table).collect()).await;
            }
        };
        logged.since.get_or_insert(survey.end);
        let (applier, ends) =
            (Applier::new(self, tables), VecDeque::from([(survey.end, self.now())]));
        Box::pin(
            OpenStream { follower: self, logged, changes, applier, survey, ends }.run(surveyed_at),
        )
        .await
    }

    async fn mark_lost(&self, tables: Vec<&FollowedTable>) -> Result<(), Failure> {
        let reason = "the log of the source no longer has the position".to_owned();
        Ok(self.mark(&tables, &TableProgress::Stale { reason }).await?)
    }

    /// Waits for a change of the running tables, or for the next survey.
    async fn idle(&self, running: &[FollowedTable]) -> Result<(), Failure> {
        self.status.send_modify(|it| it.lag = None);
        self.report(Subject::Stream, None);
        let until = self.now() + SURVEY_EVERY;
        while self.now() < until
            && are_same(running.iter(), &self.tables(FollowedTable::is_running)?)
        {
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    }
}

fn are_same<'a>(known: impl Iterator<Item = &'a FollowedTable>, now: &[FollowedTable]) -> bool {
    let version = |it: &FollowedTable| (it.dataset, it.record.changed_at);
    known.map(version).eq(now.iter().map(version))
}

impl OpenStream<'_> {
    /// `surveyed_at` outlives it, so that streams which are often opened again acknowledge too.
    async fn run(mut self, surveyed_at: &mut Duration) -> Result<(), Failure> {
        let follower = self.follower;
        let (mut heard_at, mut acknowledged) = (follower.now(), LogOffset::default());
        loop {
            self.changes.acknowledge(acknowledged).await?;
            let (commits, last) = self.gather().await?;

            if !commits.is_empty() {
                Box::pin(self.apply(commits)).await?;
                heard_at = follower.now();
            } else if last.is_none() && SILENCE_MAX < follower.now() - heard_at {
                return Err(Failure::silence());
            }
            match last {
                Some(Event::Lost) => return follower.mark_lost(self.applier.waiting()).await,
                Some(Event::Redefined | Event::Commit(_)) => return Ok(()),
                None => self.check_current()?,
            };
            if SURVEY_EVERY <= follower.now() - *surveyed_at {
                *surveyed_at = follower.now();
                Box::pin(self.applier.apply(&mut VecDeque::new(), None, true)).await?;
                acknowledged = Box::pin(self.survey_again()).await?;
            }
        }
    }

    /// Returns the streamed tables. Fails if anything but this stream has changed them.
    fn check_current(&self) -> Result<Vec<FollowedTable>, Failure> {
        let now = self.follower.tables(FollowedTable::is_streamed)?;
        are_same(self.applier.tables.iter().map(|it| &it.table), &now)
            .then_some(now)
            .ok_or(Failure::Outdated)
    }

    /// Returns the next transactions, and the event that has ended the stream after them.
    async fn gather(&mut self) -> Result<(VecDeque<Commit>, Option<Event>), Failure> {
        let (mut commits, mut bytes) = (VecDeque::<Commit>::new(), 0);
        let mut until = self.follower.now() + POLL_EVERY;
        while bytes < WINDOW_BYTES
            && let Some(left) = until.checked_sub(self.follower.now())
        {
            let Ok(event) = tokio::time::timeout(left, self.changes.next()).await else { break };
            let commit = match event? {
                Event::Commit(commit) => commit,
                last @ (Event::Redefined | Event::Lost) => return Ok((commits, Some(last))),
            };
            if !commit.tables.is_empty() {
                (until, bytes) = (until.min(self.follower.now() + WINDOW), bytes + commit.bytes);
            }
            self.note_logged(&commit);
            commits.pop_back_if(|it| it.tables.is_empty());
            commits.push_back(commit);
        }
        Ok((commits, None))
    }

    async fn apply(&mut self, mut commits: VecDeque<Commit>) -> Result<(), Failure> {
        let follower = self.follower;
        let oldest_ms = commits.iter().filter(|it| !it.tables.is_empty()).find_map(|it| it.at_ms);
        let mut barriers = follower.barrier.subscribe();
        let wait =
            if let Barrier::Opening(wait) = *barriers.borrow() { wait } else { Duration::ZERO };
        let opened =
            async { barriers.wait_for(|it| !matches!(it, Barrier::Opening(_))).await.is_ok() };
        drop(tokio::time::timeout(wait, opened).await);
        while !commits.is_empty() {
            let barrier = if let Barrier::At(at) = &*follower.barrier.borrow() {
                Some(at.clone())
            } else {
                None
            };
            self.applier.apply(&mut commits, barrier.as_ref().map(|it| it.offset()), false).await?;
            let Some(barrier) = barrier else { continue };
            let offset = barrier.offset();
            if offset <= self.applier.reached()
                || commits.front().is_some_and(|it| offset < it.position.offset())
            {
                let (index, mut tables) = (follower.cx().applied(), self.check_current()?);
                tables.retain(|it| it.checkpoint().position.offset() <= offset);
                follower.barrier.send_modify(|now| {
                    if matches!(now, Barrier::At(at) if *at == barrier) {
                        *now = Barrier::Reached(index, tables);
                    }
                });
            }
        }
        // A source that is still reading old log sends no transaction to tell its age.
        let (reached, now) = (self.applier.reached(), follower.now());
        self.ends.retain(|(end, _)| reached < *end);
        let age_ms =
            oldest_ms.map_or(0, |at_ms| follower.cx().clock.wall_ms().saturating_sub(at_ms));
        let lag = Duration::from_millis(age_ms)
            .max(self.ends.front().map_or(Duration::ZERO, |(_, at)| now - *at));
        follower.status.send_modify(|it| it.lag = Some((lag, now)));
        follower.report(Subject::Stream, None);
        Ok(())
    }

    /// Checks the source, and returns up to where it may discard its log. A change of a definition
    /// shows in PostgreSQL's stream only with the next row.
    async fn survey_again(&mut self) -> Result<LogOffset, Failure> {
        let (follower, reached) = (self.follower, self.applier.reached());
        self.request_verifications();
        Box::pin(follower.clean_publication()).await;
        let running = follower.tables(FollowedTable::is_running)?;
        // The earlier survey is older than the copy of a table that has joined since.
        self.check_current()?;
        self.survey = Box::pin(follower.survey(&running, Some(&self.survey))).await?;
        if self.survey.end < reached {
            // The log may have been reset, which a new stream finds out.
            return Err(Failure::Outdated);
        }
        self.ends.push_back((self.survey.end, follower.now()));
        let needed = self.check_current()?.into_iter().map(|it| it.checkpoint().position.offset());
        Ok(needed.chain(*follower.hold.borrow()).fold(reached, LogOffset::min))
    }

    fn note_logged(&mut self, commit: &Commit) {
        for (at, _) in commit.tables.iter().filter(|(_, it)| it.has_rows()) {
            if let Some((database, _)) = &self.applier.tables[*at].source.unconfirmed
                && self.logged.since < Some(commit.position.offset())
            {
                self.logged.databases.insert(database.clone());
            }
        }
    }

    /// Has the tables verified that were written while the log has had no row of their database.
    fn request_verifications(&mut self) {
        for StreamedTable { table, .. } in &self.applier.tables {
            let found = self
                .survey
                .tables
                .get(table.source_table())
                .and_then(|it| it.as_ref().ok()?.unconfirmed.as_ref());
            let write = found.filter(|(database, _)| !self.logged.databases.contains(database));
            self.follower.unconfirmed.send_modify(|tables| match write {
                None => _ = tables.remove(&table.dataset),
                Some((_, write)) => {
                    let is_new = self.logged.writes.insert(table.dataset, write.clone()).as_ref()
                        != Some(write);
                    tables.extend(is_new.then_some((table.dataset, self.follower.now())));
                }
            });
        }
    }
}
