//! Caches that all queries of a node share. Each is bounded in bytes.

pub mod file_statistics;
pub mod footers;
pub mod log_rows;
pub mod lru;
pub mod pinned_files;
pub mod results;
pub mod sketches;
pub mod statements;
