//! The limits of the peer transport.

use std::time::Duration;

use alluvium_types::limits::ENTRY_BYTES_MAX;

/// Bytes per message. An append holds one log read, or a single larger entry.
pub const MESSAGE_BYTES_MAX: usize = 2 * ENTRY_BYTES_MAX as usize;
/// Bytes per snapshot chunk.
pub const PART_BYTES: usize = 1024 * 1024;
/// Bytes of a data file that is read from a peer.
pub const FILE_BYTES_MAX: u64 = alluvium_types::limits::FILE_BYTES_MAX;
/// Block hashes of a data file that are read from a peer.
pub const FILE_BLOCKS_MAX: u64 = FILE_BYTES_MAX / alluvium_types::limits::FILE_BLOCK_BYTES as u64;
/// Bytes of a snapshot that a receiver accepts.
pub const SNAPSHOT_BYTES_MAX: u64 = 1 << 40;

/// The timeout for establishing a connection.
pub const CONNECT_MAX: Duration = Duration::from_secs(2);
/// The timeout for the TLS handshake.
pub const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Concurrent peer connections.
pub const CONNECTIONS_MAX: usize = 1_024;
/// The timeout for the first request on a new connection.
pub const OPENING_MAX: Duration = Duration::from_secs(5);
/// The timeout for an append response. It is long so that a slow disk does not cause resends.
pub const REPLY_MAX: Duration = Duration::from_secs(10);
/// Appends in flight to one follower.
pub const APPENDS_UNDER_WAY_MAX: u64 = 16;
/// How long an append without entries waits for entries that could replace it.
pub(crate) const COMMIT_DELAY_MAX: Duration = Duration::from_millis(2);
/// How long after forwarding a request a follower gets each commit index without that delay.
pub(crate) const FORWARDING_LASTS: Duration = Duration::from_millis(100);
/// Concurrent checks of whether a member has an object.
pub const HEADS_AT_ONCE: usize = 16;
/// Entries from which an append is large: the next one does not wait for its response.
pub const SMALL_APPEND_ENTRIES: usize = 256;
/// Bytes of entries from which an append is large.
pub const SMALL_APPEND_BYTES: usize = 256 * 1024;
/// The timeout for a forwarded request.
pub const FORWARD_MAX: Duration = Duration::from_secs(30);
/// How long a restarting node waits to learn which cluster its join addresses belong to.
pub const IDENTIFY_MAX: Duration = Duration::from_secs(3);
/// The delay between join attempts.
pub const JOIN_AGAIN: Duration = Duration::from_millis(200);
/// The timeout for a leadership transfer.
pub const TRANSFER_MAX: Duration = Duration::from_secs(10);
/// The timeout for the next snapshot chunk.
pub const PART_MAX: Duration = Duration::from_secs(30);
/// The longest pause in sending a snapshot before the transfer counts as abandoned.
pub const SENDING_RESTS_MAX: Duration = Duration::from_secs(60);
/// The timeout for installing a snapshot that was sent completely.
pub const INSTALL_MAX: Duration = Duration::from_secs(30 * 60);
/// The keepalive interval of an idle connection, and the timeout after which it counts as dead.
pub const KEEPALIVE: Duration = Duration::from_secs(2);

/// Connection attempts after the leader's connection closed, before the leader is assumed alive.
pub const PROBES: u32 = 7;
/// The timeout for one such attempt. After it, failover waits for the lease to expire.
pub const PROBE_MAX: Duration = Duration::from_millis(200);
/// The delay after the first of those attempts. It doubles after each.
pub const PROBE_AGAIN: Duration = Duration::from_millis(2);
/// How often the other voters are polled on whether the leader is down, before failover waits for
/// the lease to expire.
pub const AGREE_ROUNDS: u32 = 20;
/// The delay between those polls.
pub const AGREE_AGAIN: Duration = Duration::from_millis(10);

/// How long open requests may run on during shutdown.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// Bytes of forwarded commands that a leader proposes concurrently. Further ones wait.
pub const FORWARDED_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Concurrent requests per connection.
pub const STREAMS_PER_CONNECTION_MAX: u32 = 16_384;
/// Bytes in flight on one stream: a few batches of entries.
pub const WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// The HTTP/2 flow-control windows of a query stream and of its connection. Stalled streams must
/// not fill the connection's window, or they would block the others.
pub const QUERY_WINDOWS_BYTES: [u32; 2] = [1024 * 1024, i32::MAX.unsigned_abs()];
/// The largest HTTP/2 frame of a response: the protocol's default.
pub(crate) const FRAME_BYTES: u32 = 16 * 1024;
/// The same for the rows of a query. Each frame costs the sender a system call.
pub(crate) const QUERY_FRAME_BYTES: u32 = 256 * 1024;

/// The first delay before retrying an unreachable node. Each later one doubles.
pub const BACKOFF_MIN: Duration = Duration::from_millis(50);
/// The longest delay before retrying an unreachable node.
pub const BACKOFF_MAX: Duration = Duration::from_secs(2);

const _: () = assert!(alluvium_raft::limits::READ_BYTES_MAX < MESSAGE_BYTES_MAX as u64);
const _: () = assert!(PART_BYTES < MESSAGE_BYTES_MAX);
const _: () = assert!(ENTRY_BYTES_MAX < FORWARDED_BYTES_MAX);
