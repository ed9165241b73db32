//! The peer transport: Raft messages, snapshots and forwarded requests between nodes, over gRPC.
//!
//! A message is decoded only after its sender's cluster and node ID are checked. Every request has
//! a deadline and every queue a bound. Entries travel as the bytes that the log holds.
//!
//! - Authentication: `identity`, `security` (mutual TLS), `certs` (a development CA).
//! - Client side: `network`, `send`, `leader_client`, `fetch`, `repair`.
//! - Server side: `server`, `service`, `receive`, `serve_salvaged`, `host` (the engine's part).
//! - Both sides: `convert` (protobuf conversion), `join`, `leader_watch`, `queries`.
//! - Entry points for fuzzing: [`fuzz`].

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod addresses;
mod certs;
mod commit_delay;
mod convert;
mod error;
mod fetch;
mod file_parts;
pub mod fuzz;
mod host;
mod identity;
mod join;
mod leader_client;
mod leader_watch;
pub mod limits;
mod member_report;
mod network;
mod pipeline;
#[cfg(any(feature = "planted", debug_assertions))]
mod planted;
mod queries;
mod receive;
mod repair;
mod security;
mod send;
mod serve_salvaged;
mod server;
mod service;

pub use certs::{Authority, Issued};
pub use error::Error;
pub use fetch::read_snapshot;
pub use host::{FileParts, Host, NoHost, NotAdmitted};
pub use identity::{Identity, PROTOCOL};
pub use join::{check_cluster, join};
pub use leader_client::{Change, Greeting, PeerCalls};
pub use member_report::MemberReport;
pub use network::Peers;
pub use queries::{QueryConnection, QueryHandler, QueryRequest, QueryResponse};
pub use security::Security;
pub use server::PeerServer;
