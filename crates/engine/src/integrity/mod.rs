//! Finding and repairing corruption: at startup, on a running node, and in a closed directory.

pub(crate) mod findings;
pub(crate) mod known_corrupt;
mod lance_check;
pub(crate) mod log_repair;
pub(crate) mod offline;
pub(crate) mod reinstall;
pub(crate) mod reopen;
pub(crate) mod scrub;
pub(crate) mod stale_copy_check;
pub(crate) mod verification;
