//! Every limit of the network between nodes, by name.

use std::time::Duration;

use alluvium_types::limits::ENTRY_BYTES_MAX;

/// Bytes of one message: an append holds what the log reads at once, or one entry that is larger.
pub const MESSAGE_BYTES_MAX: usize = 2 * ENTRY_BYTES_MAX as usize;
/// Bytes of one part of a snapshot.
pub const PART_BYTES: usize = 1024 * 1024;
/// Bytes of a data file that is read from a peer.
pub const FILE_BYTES_MAX: u64 = alluvium_types::limits::FILE_BYTES_MAX;
/// Block hashes of a data file that are read from a peer.
pub const FILE_BLOCKS_MAX: u64 = FILE_BYTES_MAX / alluvium_types::limits::FILE_BLOCK_BYTES as u64;
/// Bytes of a snapshot that its receiver takes.
pub const SNAPSHOT_BYTES_MAX: u64 = 1 << 40;

/// Until a connection stands.
pub const CONNECT_MAX: Duration = Duration::from_secs(2);
/// Until the other side has shown who it is.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Connections of peers at one time.
pub const CONNECTIONS_MAX: usize = 1_024;
/// Until whoever connected has made a call.
pub const OPENING_MAX: Duration = Duration::from_secs(5);
/// Until a follower answers an append: a slow disk is no reason to send everything again.
pub const REPLY_MAX: Duration = Duration::from_secs(10);
/// Appends that a follower has not answered yet.
pub const APPENDS_UNDER_WAY_MAX: u64 = 16;
/// Objects that a member is asked about at one time.
pub const HEADS_AT_ONCE: usize = 16;
/// Entries from which an append is large: the next one does not wait for its answer.
pub const SMALL_APPEND_ENTRIES: usize = 256;
/// Bytes of entries from which an append is large.
pub const SMALL_APPEND_BYTES: usize = 256 * 1024;
/// Until a forwarded call is answered.
pub const FORWARD_MAX: Duration = Duration::from_secs(30);
/// Between two tries of a newcomer.
pub const JOIN_AGAIN: Duration = Duration::from_millis(200);
/// Until a voter has taken the leadership over.
pub const TRANSFER_MAX: Duration = Duration::from_secs(10);
/// Until the next part of a snapshot arrives.
pub const PART_MAX: Duration = Duration::from_secs(30);
/// How long a snapshot that is sent may rest between two tries before it counts as given up.
pub const SENDING_RESTS_MAX: Duration = Duration::from_secs(60);
/// Until a snapshot that was sent whole is installed.
pub const INSTALL_MAX: Duration = Duration::from_secs(30 * 60);
/// Between two signs of life on an idle connection, and until it counts as dead.
pub const KEEPALIVE: Duration = Duration::from_secs(2);

/// Connections that are tried when the one of the leader broke, before it is taken to live.
pub const PROBES: u32 = 4;
/// Until such a connection stands, or the leader is left to its lease.
pub const PROBE_MAX: Duration = Duration::from_millis(200);
/// Between two of them.
pub const PROBE_AGAIN: Duration = Duration::from_millis(20);
/// How often the other voters are asked whether they found the leader gone, before it is left to its lease.
pub const AGREE_ROUNDS: u32 = 20;
/// Between two times.
pub const AGREE_AGAIN: Duration = Duration::from_millis(10);

/// For open calls to end when a node stops.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Bytes of forwarded commands that a leader proposes at one time; more wait.
pub const FORWARDED_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Calls that one connection may have open.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 256;
/// Bytes that may be on their way on one stream: a few batches of entries.
pub const WINDOW_BYTES: u32 = 16 * 1024 * 1024;

/// The first wait before an unreachable node is tried again; each later one is twice as long.
pub const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The longest wait before an unreachable node is tried again.
pub const BACKOFF_MAX: Duration = Duration::from_secs(2);

const _: () = assert!(alluvium_raft::limits::READ_BYTES_MAX < MESSAGE_BYTES_MAX as u64);
const _: () = assert!(PART_BYTES < MESSAGE_BYTES_MAX);
const _: () = assert!(ENTRY_BYTES_MAX < FORWARDED_BYTES_MAX);
