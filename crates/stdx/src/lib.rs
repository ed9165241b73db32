//! Interfaces to the operating system: clocks, randomness, tasks and durable files.
//!
//! Everything that could differ between two runs of the same seed goes through this crate, so that
//! the simulator can replace it. `.clippy.toml` bans the standard library's equivalents.
//!
//! [`Prng`] gives the same sequence for the same seed on every platform. [`HashMap`] and
//! [`HashSet`] iterate in the same order after the same insertions. The functions of [`durable`]
//! return only after both file and directory are synced.

pub mod allowance;
mod boxed;
pub mod clock;
pub mod durable;
pub mod exit;
pub mod hash;
pub mod invariant;
pub mod loopback;
pub mod mangle;
pub mod memory;
pub mod plant;
pub mod prng;
pub mod spawn;
mod steady;

pub use clock::{Clock, ManualClock, SystemClock};
pub use hash::{FixedState, HashMap, HashSet};
pub use prng::Prng;
pub use spawn::{Spawner, ThreadSpawner};
pub use steady::SteadyClock;
