//! Limits on memory and on waiting.

use std::time::Duration;

/// Rows of a batch of a snapshot.
pub(crate) const BATCH_ROWS: usize = 8_192;
/// Bytes of text after which such a batch ends early.
pub(crate) const BATCH_BYTES: usize = 2 * 1024 * 1024;
/// Bytes of one message from a database. A larger row could not be stored: an entry holds 8 MiB.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Bytes of one source transaction in memory. Above it, its largest table is copied again.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Bytes of a binlog event, which may be of any table. No server sends a larger one.
pub(crate) const EVENT_BYTES_MAX: usize = 1024 * 1024 * 1024;
/// Bytes of a password, which may be the token of a cloud's identity service.
pub(crate) const PASSWORD_BYTES_MAX: usize = 32 * 1024;
/// Bytes of a URL.
pub(crate) const TEXT_BYTES_MAX: usize = 1_024;
/// How long connecting and authenticating may take.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a connection is idle before TCP probes it.
pub(crate) const KEEPALIVE: Duration = Duration::from_secs(30);
