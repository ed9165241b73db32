//! Shared buckets: administration, table moves, the rescue mirror, and user objects.

#[cfg(not(simulation))]
pub(crate) mod admin;
pub(crate) mod backlog;
pub(crate) mod blob_chunks;
pub(crate) mod blobs;
#[cfg(not(simulation))]
mod dropped_tables;
#[cfg(not(simulation))]
pub(crate) mod force_remove;
pub(crate) mod migration;
pub(crate) mod mirror;
pub(crate) mod orphan_files;
pub(crate) mod orphans;
#[cfg(not(simulation))]
pub(crate) mod request_log;
