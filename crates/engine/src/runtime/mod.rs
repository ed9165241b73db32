//! What a node runs on: the machine, tasks and threads, and lifecycle signals.

pub(crate) mod blocking;
pub(crate) mod lifecycle;
pub(crate) mod machine;
#[cfg(not(simulation))]
pub(crate) mod ollama;
pub(crate) mod startup_progress;
#[cfg_attr(simulation, path = "../../../../tests/simulation/engine/src/tasks.rs")]
pub(crate) mod tasks;
#[cfg(not(simulation))]
pub(crate) mod write_budget;
