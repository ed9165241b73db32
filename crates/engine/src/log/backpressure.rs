//! Backpressure: how many bytes may be on their way into the log, and when writes wait or are
//! refused.
//!
//! Nothing here is durable. A refused write never entered the log.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_types::CommandKind;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::config::Config;
use crate::error::Error;
use crate::runtime::lifecycle::Lifecycle;

/// Bytes of entries that may wait for their fsync at once.
const IN_FLIGHT_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Bytes that must be free on the disk beside two segments of the log for rows to be accepted: room for a flush
/// of the metadata, a snapshot and the removal of files.
const DISK_RESERVE_BYTES: u64 = 64 * 1024 * 1024;

/// Measurements in a row, two a second, that find the log over its backlog limit before writers no
/// longer wait for it and are refused.
const BEHIND_MEASUREMENTS_MAX: u64 = 60;
/// How long a writer waits for the backlog at most, and how often it checks.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(30);
const BACKLOG_POLL: Duration = Duration::from_millis(20);

/// What the maintenance loop measured last, and the room that is left for entries in flight.
#[derive(Debug)]
pub(crate) struct Backpressure {
    room: Arc<Semaphore>,
    log_bytes: AtomicU64,
    closed_bytes: AtomicU64,
    /// Measurements in a row that found the log over its backlog limit.
    behind_for: AtomicU64,
    disk_free: AtomicU64,
    proposed_bytes: AtomicU64,
    /// The last measurement failed: how much room there is, is not known.
    unmeasured: AtomicBool,
    /// Why the last snapshot was given up, if it was. Written by the maintenance loop, read by status.
    snapshot_failure: Mutex<Option<String>>,
    /// The disk is slower than those of a majority.
    slow: AtomicBool,
    /// The node had the alarm `writes_refused` at the last health poll.
    refuses_writes: AtomicBool,
    /// Where the disk is measured.
    path: PathBuf,
    /// Bytes that must be free for rows to be accepted.
    needed: u64,
    /// Bytes of log at which rows are refused.
    backlog_max: u64,
    log_limit: u64,
    lifecycle: Lifecycle,
}

impl Backpressure {
    pub(crate) fn new(config: &Config, lifecycle: &Lifecycle) -> Self {
        let log_limit = config.log_bytes_max.max(config.segment_bytes.saturating_mul(4));
        // A log that cannot have its next segment ends the node, so two of them are never given away.
        let needed = config.segment_bytes.saturating_mul(2).saturating_add(DISK_RESERVE_BYTES);
        Self {
            path: config.data_dir.clone(),
            needed,
            // Twice the size at which sealing starts: sealing had a whole log's time to keep up.
            backlog_max: log_limit.saturating_mul(2),
            log_limit,
            lifecycle: lifecycle.clone(),
            room: Arc::new(Semaphore::new(IN_FLIGHT_BYTES_MAX as usize)),
            log_bytes: AtomicU64::new(0),
            closed_bytes: AtomicU64::new(0),
            behind_for: AtomicU64::new(0),
            disk_free: AtomicU64::new(u64::MAX),
            proposed_bytes: AtomicU64::new(0),
            unmeasured: AtomicBool::new(false),
            snapshot_failure: Mutex::default(),
            slow: AtomicBool::new(false),
            refuses_writes: AtomicBool::new(false),
        }
    }

    pub(crate) fn refuses_writes(&self) -> bool {
        self.refuses_writes.load(Ordering::Relaxed)
    }

    pub(crate) fn note_refuses_writes(&self, refuses: bool) {
        self.refuses_writes.store(refuses, Ordering::Relaxed);
    }

    /// Records what the maintenance loop measured.
    pub(crate) fn measured(&self, log_bytes: u64, closed_bytes: u64, disk_free: u64) {
        self.log_bytes.store(log_bytes, Ordering::Relaxed);
        self.closed_bytes.store(closed_bytes, Ordering::Relaxed);
        let behind_for =
            if self.is_behind() { self.behind_for.load(Ordering::Relaxed) + 1 } else { 0 };
        self.behind_for.store(behind_for, Ordering::Relaxed);
        self.disk_free.store(disk_free, Ordering::Relaxed);
        self.unmeasured.store(false, Ordering::Relaxed);
    }

    /// Records that the maintenance loop could not measure.
    pub(crate) fn not_measured(&self) {
        self.unmeasured.store(true, Ordering::Relaxed);
    }

    /// Remembers how the last snapshot ended, and tells when that is new.
    pub(crate) fn note_snapshot(&self, failure: Option<String>) {
        let mut last = self.snapshot_failure.lock().unwrap_or_else(PoisonError::into_inner);
        match (&*last, &failure) {
            (None, Some(reason)) => {
                tracing::warn!(
                    reason,
                    "could not write a snapshot, will try again; log truncation is delayed"
                );
            }
            (Some(_), None) => tracing::info!("snapshots are succeeding again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        *last = failure;
    }

    /// Remembers whether the disk keeps up with those of a majority, and tells when that is new.
    pub(crate) fn note_slow(&self, is_slow: bool) {
        if self.slow.swap(is_slow, Ordering::Relaxed) != is_slow {
            match is_slow {
                // Nothing is wrong yet that somebody must see to: another one leads then.
                true => tracing::info!("this node's log disk is slower than those of a majority"),
                false => tracing::info!("this node's log disk no longer delays commits"),
            }
        }
    }

    /// Says whether the disk is slower than those of a majority.
    pub(crate) fn is_slow(&self) -> bool {
        self.slow.load(Ordering::Relaxed)
    }

    /// Returns why the last snapshot was given up, if it was.
    pub(crate) fn snapshot_failure(&self) -> Option<String> {
        self.snapshot_failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Refuses a command that the disk has no room for.
    pub(crate) fn check(&self, command: CommandKind) -> Result<(), Error> {
        if self.unmeasured.load(Ordering::Relaxed) {
            return Err(Error::Unmeasured { path: self.path.clone() });
        }
        match self.disk_free.load(Ordering::Relaxed) < self.needed && !makes_room(command) {
            true => Err(self.full()),
            false => Ok(()),
        }
    }

    /// Refuses optional work whose output would leave too little free space for writes.
    pub(crate) fn check_room_for(&self, bytes: u64) -> Result<(), Error> {
        let available = self.disk_free.load(Ordering::Relaxed);
        let needed = self.needed.saturating_add(bytes);
        match needed <= available {
            true => Ok(()),
            false => Err(Error::DiskFull { path: self.path.clone(), available, needed }),
        }
    }

    /// Returns the bytes of the log that count against its limits.
    pub(crate) fn closed_bytes(&self) -> u64 {
        self.closed_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn full(&self) -> Error {
        let (available, needed) = (self.disk_free.load(Ordering::Relaxed), self.needed);
        Error::DiskFull { path: self.path.clone(), available, needed }
    }

    /// Returns the bytes of entries proposed since the node was opened.
    pub(crate) fn proposed_bytes(&self) -> u64 {
        self.proposed_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Relaxed)
    }

    /// Says whether the log holds more than sealing can keep up with.
    pub(crate) fn is_behind(&self) -> bool {
        self.backlog_max < self.closed_bytes.load(Ordering::Relaxed)
    }

    /// Returns the log size at which everything is sealed. A log of a few segments cannot be shorter.
    pub(crate) fn log_limit(&self) -> u64 {
        self.log_limit
    }

    /// Waits until an entry of that size may be on its way.
    pub(crate) async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        self.proposed_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let bytes = u32::try_from(bytes).unwrap_or(IN_FLIGHT_BYTES_MAX).min(IN_FLIGHT_BYTES_MAX);
        let room = Arc::clone(&self.room);
        room.acquire_many_owned(bytes).await.expect("the semaphore is never closed")
    }

    /// Returns the bytes that were free at the last measurement.
    pub(crate) fn disk_free(&self) -> u64 {
        self.disk_free.load(Ordering::Relaxed)
    }

    /// Says whether the disk has room for a flush of the metadata: one that is not asked for cannot fail.
    pub(crate) fn has_room_to_flush(&self) -> bool {
        DISK_RESERVE_BYTES <= self.disk_free()
    }

    /// Returns whether the log is over its backlog limit, and waiting for it to shrink is pointless.
    pub(crate) fn is_backlog_stuck(&self, are_files_failing: impl Fn() -> bool) -> bool {
        let behind_for = self.behind_for.load(Ordering::Relaxed);
        let is_failing = || {
            are_files_failing()
                || self.snapshot_failure().is_some()
                || self.lifecycle.failed_task().is_some()
        };
        self.is_behind() && (BEHIND_MEASUREMENTS_MAX <= behind_for || is_failing())
    }

    /// Slows a writer down while sealing is behind, and refuses its rows if sealing is stuck.
    pub(crate) async fn await_backlog(
        &self,
        are_files_failing: impl Fn() -> bool,
    ) -> Result<(), Error> {
        let mut waited = Duration::ZERO;
        while self.is_behind() {
            if BACKLOG_WAIT_MAX <= waited
                || self.is_backlog_stuck(&are_files_failing)
                || self.lifecycle.is_stopping()
            {
                let (bytes, limit) = (self.log_bytes(), self.backlog_max);
                return Err(Error::Backlog { bytes, limit });
            }
            tokio::time::sleep(BACKLOG_POLL).await;
            waited += BACKLOG_POLL;
        }
        Ok(())
    }
}

/// Returns the bytes that a snapshot leaves free: a log that cannot have its next segment ends the node, and what makes
/// room needs some.
pub(crate) fn snapshot_reserve(config: &Config) -> u64 {
    config.segment_bytes.saturating_add(DISK_RESERVE_BYTES)
}

/// Says whether a command brings rows that the log must keep until they are in a file.
pub(crate) fn carries_rows(command: CommandKind) -> bool {
    matches!(command, CommandKind::Stage | CommandKind::Append | CommandKind::Upsert)
}

/// Says whether a command can make room, or ends something that was begun. Its entry is small and fits into the
/// log's segment, which has its room already.
fn makes_room(command: CommandKind) -> bool {
    match command {
        CommandKind::Expire
        | CommandKind::Swept
        | CommandKind::Drop
        | CommandKind::DropView
        | CommandKind::Attest
        | CommandKind::Seal
        | CommandKind::Compact
        | CommandKind::Checkpoint
        // Taking somebody's rights away cannot wait for room, and its entries are as small.
        | CommandKind::Access
        // Rows that wait in the log go where there is room.
        | CommandKind::Bucket
        | CommandKind::Keep
        | CommandKind::Maintenance
        | CommandKind::Blob => true,
        CommandKind::OpenSession
        | CommandKind::Register
        | CommandKind::Evolve
        | CommandKind::Stage
        | CommandKind::Append
        | CommandKind::Upsert
        | CommandKind::Tombstone
        | CommandKind::Transaction
        | CommandKind::PutView => false,
    }
}
