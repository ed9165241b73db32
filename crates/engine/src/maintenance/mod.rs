//! The periodic jobs that seal, compact, expire, and keep the log short.

pub(crate) mod clustering;
pub(crate) mod compaction;
pub(crate) mod format;
pub(crate) mod log_truncation;
pub(crate) mod retention;
pub(crate) mod scheduler;
pub(crate) mod sealing;
pub(crate) mod tiers;
pub(crate) mod uploads;
