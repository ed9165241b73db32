//! The Rust client for an Alluvium cluster.
//!
//! ```text
//! let urls = ["http://10.0.0.1:7171", "http://10.0.0.2:7171"];
//! let client = Client::connect(urls, Options::named("meter"))?;
//! let written = client.append("readings", Rows::kept(&[batch])?, WriteOptions::default()).await?;
//! let options = QueryOptions { level: Level::Seen, ..QueryOptions::default() };
//! let result = client.query_all("SELECT count(*) FROM readings", options).await?;
//! assert!(written.index <= result.index);
//! ```
//!
//! A [`Client`] is given some or all nodes of a cluster. Writes go to the leader when it is known;
//! reads go to the nodes in turn. A [`Connection`] instead sends single calls to one node.
//!
//! # Guarantees
//!
//! - **A write takes effect at most once.** The first write opens a session, and every attempt of a
//!   write carries the same session ID, sequence number and bytes.
//! - **Unknown outcomes are reported.** A write succeeds, fails without effect ([`Error::Refused`],
//!   [`Error::Unavailable`] and others), or returns [`Error::Ambiguous`] with a [`Pending`] write
//!   that can be resumed. Only a server's response resolves the ambiguity of an earlier attempt.
//! - **Retries are automatic** after a broken connection, a leader change or an unresponsive node:
//!   on another node first, then with exponential backoff and jitter, until the call's time limit.
//!   A delay that the server requests is honored.
//! - **Every call has a time limit** and is cancelled when its future is dropped. A cancelled write
//!   may have taken effect.
//! - **Read-your-writes without a quorum.** [`Level::Seen`] returns, on any node, at least what
//!   this client has written or read.
//! - **No partial results or loads.** A truncated result is an error. An error in the source of an
//!   append cancels it, and none of its rows become visible.
//!
//! # Limits
//!
//! - Calls without a sequence number are not retried if they may have taken effect:
//!   [`Client::append_once`], [`Client::upsert_once`] and [`Client::change_members`].
//! - An expired session is not replaced while a [`Pending`] write of it exists. The outcome of such
//!   a write stays unknown; it is never sent under a new sequence number.
//! - The client does not read the wall clock, spawns no tasks of its own, and persists nothing.
//!
//! [`verdict`] classifies errors by effect and retryability.

pub mod answer;
pub mod answers;
mod call;
mod client;
pub mod columns;
mod command;
mod connection;
pub mod error;
pub mod limits;
mod nodes;
pub mod options;
mod pending;
mod pipeline;
mod read;
mod retry;
mod rows;
mod session;
mod streams;
pub mod verdict;
mod window;
mod write;

pub use alluvium_proto::v1;
pub use alluvium_rows::event_stream::{EventStream, Expected};
pub use alluvium_rows::{from_arrow, to_arrow, vector};
pub use alluvium_types::{
    DataType, DatasetOptions, ErrorKind, Field, LogIndex, Schema, SchemaChange, Sequence,
    SessionId, SessionRef,
};
pub use answer::{Collected, QueryStream, Rowset};
pub use answers::{Answer, Compacted, Registered, Sealed, Written};
pub use call::AttemptError;
pub use client::Client;
pub use command::Keys;
pub use connection::Connection;
pub use error::{Error, Failure};
pub use options::{Level, OnRetry, Options, QueryOptions, Retry, WriteOptions};
pub use pending::Pending;
pub use read::MemberChange;
pub use rows::{BatchStream, BoxError, Rows};
pub use streams::{Delivery, Subscription};
pub use write::RegisterOptions;
