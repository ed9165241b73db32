//! Local storage: the data directory, the log files, the metadata store and the bucket registry.

pub(crate) mod bucket_registry;
pub(crate) mod data_dir;
pub(crate) mod disk_usage;
#[cfg_attr(simulation, path = "simulated_epochs.rs")]
mod epochs;
#[cfg(not(simulation))]
pub(crate) mod metadata;
pub(crate) mod state_file;
#[cfg(not(simulation))]
pub(crate) mod wal;
