//! The network between the nodes of a cluster: Raft's messages, snapshots and forwarded calls over gRPC.
//!
//! Guarantees: a message is decoded only after its sender showed that it belongs to this cluster and is the node that
//! it says it is; every call has a deadline, every queue a bound; entries travel as the bytes that the log holds.
//!
//! Does not: decide anything of consensus, keep state of its own, or speak to clients.
//!
//! Reading order: `identity` (who calls whom), `security` (what proves it), `convert` (messages), `network`, `send`, `call`,
//! `fetch` and `repair` (asking), `host` (what the node above answers), `service`, `receive`, `remains`, `lifeline` and `door` (answering),
//! `server` (the port), `certs` (a development authority), [`fuzz`] (what the fuzz target calls).

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod call;
mod certs;
mod convert;
mod door;
mod error;
mod fetch;
mod file_parts;
pub mod fuzz;
mod host;
mod identity;
mod lifeline;
pub mod limits;
mod network;
mod pipeline;
#[cfg(any(feature = "planted", debug_assertions))]
mod planted;
mod receive;
mod remains;
mod repair;
mod security;
mod send;
mod server;
mod service;

pub use call::{Change, Greeting, PeerCalls};
pub use certs::{Authority, Issued};
pub use door::join;
pub use error::Error;
pub use fetch::read_snapshot;
pub use host::{FileParts, Host, NoHost, NotAdmitted};
pub use identity::{Identity, PROTOCOL};
pub use network::Peers;
pub use security::Security;
pub use server::PeerServer;
