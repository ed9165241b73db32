//! Simulated versions of what the engine's replica uses from `alluvium-peer`, `alluvium-metastore`
//! and `alluvium-query`, under the same names.

#![forbid(unsafe_code)]

mod host;
mod peers;
mod query;
mod store;

pub use host::{FileParts, Host, NotAdmitted};
pub use peers::{Change, Hosts, MemberReport, PeerCalls, Security};
pub use query::{Error, JobReport};
pub use store::{Changed, RocksStore};

/// Far fewer than on a real node, as simulated loads are small.
pub const LOOKUP_UNSEALED_ROWS_MAX: u64 = 1_024;
