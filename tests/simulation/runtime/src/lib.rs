//! One thread that plays many processes: their tasks, their clocks and their chances, all from one seed.
//!
//! **Guarantees.** The same seed and the same calls give the same run. Time passes by what tasks cost, and jumps over
//! what nobody does. Which of several ready tasks is next is drawn, so that orders are tried that a queue never shows.
//!
//! **Does not** know nodes, disks or networks; start threads; read the machine's clock.
//!
//! Reading order: [`World`] (what a harness drives), [`Runtime`] (what consensus is given), `clock`, `tasks`, [`time`] (what others wait
//! by).

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod chance;
mod clock;
mod runtime;
mod tasks;
pub mod time;
mod world;

pub use chance::{Chance, seeded};
pub use clock::{Elapsed, Moment, Sleep, Timeout, local_time};
pub use runtime::Runtime;
pub use tasks::{Failure, Handle, Started, thread};
/// For sources that know this crate as `tokio`.
pub use tokio::{join, select, sync};
pub use world::{Panic, Process, World, here_and_now};
