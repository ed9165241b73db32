//! The index files of Lance tables: building them, measuring their recall, and tuning them.

mod autotune;
mod evaluation;
pub(crate) mod indexer;
mod plan;
mod recall;
mod segment_builder;
