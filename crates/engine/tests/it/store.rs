//! The data directory and the metadata store.

mod data_dir;
mod metadata;
