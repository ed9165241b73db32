//! Operations on tables and views: DDL, appends, deletes, and manual compaction.

pub(crate) mod appender;
pub(crate) mod catalog;
pub(crate) mod compaction;
pub(crate) mod conflicts;
pub(crate) mod ddl;
mod declared_types;
pub(crate) mod defaults;
pub(crate) mod delete;
pub(crate) mod drops;
mod evolve;
pub(crate) mod generated;
pub(crate) mod key_locks;
pub(crate) mod keys;
pub(crate) mod listing;
pub(crate) mod personal;
pub(crate) mod rounding;
pub(crate) mod types;
mod unique;
pub(crate) mod upload;
pub(crate) mod views;
pub(crate) mod write;
