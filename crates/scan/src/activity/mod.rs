//! The statements of this node: those that run, and the statistics of those that have ended.

pub mod registry;
pub mod statistics;
