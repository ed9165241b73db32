//! A stateless generator for the `rand` crate, which draws from the world's seed.
//!
//! tokio is random too: in which task a channel wakes first, and which branch of a `select!` is
//! polled first. It takes no generator, so [`seeded`] gives it a seed.

use std::convert::Infallible;

use rand::TryRng;
use tokio::runtime::RngSeed;

use crate::world;

/// Draws from the world's seed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Chance;

impl TryRng for Chance {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::try_from(draw() >> 32).unwrap_or(0))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(draw())
    }

    fn try_fill_bytes(&mut self, buffer: &mut [u8]) -> Result<(), Infallible> {
        world::with(|state| state.prng.fill(buffer));
        Ok(())
    }
}

/// Runs work whose draws inside of tokio follow from a seed.
///
/// # Panics
/// When tokio has no runtime to give.
pub fn seeded<T>(seed: u64, work: impl FnOnce() -> T) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()));
    let runtime = runtime.build().expect("a runtime without threads and sockets");
    // Nothing runs on it. Without a limit, because no task of the world gives way to tokio.
    runtime.block_on(tokio::task::unconstrained(async { work() }))
}

fn draw() -> u64 {
    world::with(|state| state.prng.next_u64())
}
