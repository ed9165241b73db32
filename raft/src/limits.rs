//! The limits of this crate.

use std::time::Duration;

/// Nodes per cluster, including learners. Their addresses must fit in one entry's header.
pub const NODES_MAX: usize = 64;
/// Bytes of a node's address.
pub const ADDRESS_BYTES_MAX: usize = 1024;

/// Entries that a learner may lag by when it is promoted.
pub const PROMOTE_LAG_MAX: u64 = 1_000;

/// Heartbeats that a voter may miss and still count as reachable for a membership change.
pub const SILENT_HEARTBEATS_MAX: u64 = 10;
/// How long a membership change waits for a new leader to commit the first entry of its term.
pub const LEADER_COMMIT_MAX: Duration = Duration::from_secs(2);

/// Entries per state machine commit. A batch runs on the caller's thread, so this bounds how long
/// it blocks a runtime worker.
pub const APPLY_ENTRIES_MAX: usize = 256;
/// Bytes of entries per state machine commit, unless a single entry is larger.
pub const APPLY_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Checkpoint digests that a replica keeps until the comparison result arrives.
pub const CHECKPOINTS_KEPT: usize = 64;

/// Bytes of entries per WAL append, unless a single entry is larger.
pub const APPEND_BYTES_MAX: u64 = 8 * 1024 * 1024;
/// The approximate WAL overhead per entry, in bytes.
pub const RECORD_BYTES: u64 = 128;
/// Bytes per read when entries are streamed to the state machine or a peer.
pub const READ_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Bytes of commands that are kept in memory between openraft's read and their apply.
pub const READ_AHEAD_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The timeout for a purge.
pub const PURGE_MAX: Duration = Duration::from_secs(5);

/// The interval between the voters' turns to campaign in a fast failover: enough for one vote.
pub const SUCCESSION_TURN: Duration = Duration::from_millis(15);
/// Turns that each voter takes before it leaves the election to the normal timeouts.
pub const SUCCESSION_ROUNDS: u32 = 8;

/// Maximum election timeouts for which a leader without a quorum keeps sending. Followers that do
/// not hear it have campaigned by then, so a shorter stall causes no election.
pub const SENDING_TIMEOUTS: u128 = 2;
/// Maximum election timeouts for which it is then quiet: a follower's lease and election timeout,
/// twice, for a slow clock or a failed election.
pub const QUIET_TIMEOUTS: u128 = 4;

/// The delay between retries on a full disk.
pub const ROOM_AGAIN: Duration = Duration::from_millis(500);

/// The delay between two rounds of requests in a log repair.
pub const REPAIR_AGAIN: Duration = Duration::from_millis(500);

/// Bytes of a snapshot that a scrub reads between pauses.
pub const CHECK_BYTES: u64 = 1024 * 1024;

/// Entries kept before the snapshot's last index. A follower that lags by less catches up from the
/// log, and an apply that is still queued in openraft is not overtaken by a purge.
pub const PURGE_MARGIN: u64 = 1_024;

/// Snapshot files kept: the current one, and the previous one, which may still be being sent.
pub const SNAPSHOTS_KEPT: usize = 2;

const _: () = assert!(NODES_MAX * (ADDRESS_BYTES_MAX + 64) < 192 * 1024);
const _: () = assert!(APPEND_BYTES_MAX <= alluvium_wal::limits::QUEUE_BYTES_MAX / 4);
const _: () = assert!(APPLY_ENTRIES_MAX > 0);
