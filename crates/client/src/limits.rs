//! Size limits, timeouts and backoff settings of the client.

use std::time::Duration;

/// The maximum number of nodes per client, including discovered ones.
pub const NODES_MAX: usize = 16;
/// The default of [`crate::Options::limit`].
pub const LIMIT_DEFAULT: Duration = Duration::from_secs(60);
/// The default of [`crate::Options::try_limit`].
pub const TRY_LIMIT_DEFAULT: Duration = Duration::from_secs(15);
/// The maximum number of attempts per call, regardless of its time limit.
pub const TRIES_MAX: u32 = 10_000;
/// The initial backoff, which doubles with each attempt.
pub const FIRST_WAIT: Duration = Duration::from_millis(50);
/// The maximum backoff.
pub const WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a node is used only as a last resort after its connection failed.
pub const AVOID: Duration = Duration::from_secs(1);
/// The timeout of leader discovery.
pub const ASK_LEADER_MAX: Duration = Duration::from_millis(500);

/// The size above which a batch is split into several messages.
pub const MESSAGE_BYTES: usize = 4 * 1024 * 1024;
/// The largest request message that a server accepts, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes around the rows of a message, at most.
pub(crate) const ENVELOPE_BYTES: usize = 1024;
/// The largest response message that the client accepts, in bytes.
pub const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The number of text keys per message.
pub const KEYS_PER_MESSAGE: usize = 4_096;
/// Bytes of kept rows up to which concurrent appends share a stream.
pub(crate) const PIPELINED_BYTES: usize = 128 * 1024;
/// Bytes of kept rows up to which an append is a short call.
pub(crate) const SHORT_APPEND_BYTES: usize = 8 * 1024 * 1024;

pub(crate) const CONNECT_MAX: Duration = Duration::from_secs(3);
/// A connection that is silent for this long is asked whether it lives: a stopped process keeps its socket open.
pub(crate) const PING_EVERY: Duration = Duration::from_secs(2);
/// How long it may take to say so.
pub(crate) const PING_MAX: Duration = Duration::from_secs(3);
/// What is waited beyond a limit for a server to say itself that it passed.
pub(crate) const GRACE: Duration = Duration::from_millis(500);
/// How long the end of a call is away when its limit is more than a clock holds.
pub(crate) const FOREVER: Duration = Duration::from_secs(365 * 24 * 60 * 60);

const _: () = assert!(MESSAGE_BYTES + ENVELOPE_BYTES < MESSAGE_BYTES_MAX);
const _: () = assert!(FIRST_WAIT.as_millis() < WAIT_MAX.as_millis());
