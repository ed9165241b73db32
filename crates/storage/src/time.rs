//! The timers of this crate: tokio's, or the simulator's. Every wait uses them.

#[cfg(simulation)]
pub(crate) use alluvium_simulated_runtime::time::{sleep, timeout};
#[cfg(not(simulation))]
pub(crate) use tokio::time::{sleep, timeout};
