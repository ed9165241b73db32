//! Caches that all queries of a node share. Each is bounded in bytes.

pub(crate) mod file_statistics;
pub(crate) mod footers;
pub(crate) mod log_rows;
pub(crate) mod lru;
pub(crate) mod pinned_files;
pub(crate) mod results;
pub(crate) mod sketches;
pub(crate) mod statements;
