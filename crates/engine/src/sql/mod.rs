//! SQL: queries, statements that change data, and transactions.

pub(crate) mod branches;
pub(crate) mod cache_eviction;
pub(crate) mod change_feed;
mod clones;
mod ddl;
pub(crate) mod execute;
pub(crate) mod held;
pub(crate) mod history;
mod indexes;
pub(crate) mod intake;
pub(crate) mod literal_insert;
pub(crate) mod lock_wait;
pub(crate) mod query;
pub(crate) mod refresh_job;
pub(crate) mod session;
pub(crate) mod sources;
pub(crate) mod stream;
pub(crate) mod transaction;
pub(crate) mod ttl;
pub(crate) mod users;
mod view_wait;
