//! All tests of this crate, in one binary, so that the crate is compiled once and DataFusion is
//! linked once. What the public API does not reach comes from `alluvium_engine::internals`.

mod authentication;
mod backup_manifest;
mod buckets;
mod cluster;
mod compaction_tiers;
mod errors;
mod files;
mod key_blocks;
mod loads;
mod maintenance;
mod node;
mod ollama;
mod personal_data;
mod scrub;
mod sql;
mod startup_progress;
mod store;
mod table;
mod table_names;
