//! Query execution: admission, the task that runs a plan, cancellation and the result
//! stream.

pub(crate) mod admission;
pub(crate) mod context;
pub(crate) mod error_mapping;
pub(crate) mod pacing;
pub(crate) mod planning_thread;
pub(crate) mod runner;
pub(crate) mod slot;
pub(crate) mod stream;
