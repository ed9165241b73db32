//! Throttling of failed logins, by client address, and by address and user.
//!
//! While a client is throttled, a right password gets the same response as a wrong one. Clients at
//! other addresses are never affected.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Mutex, PoisonError};

/// The time that a failure costs one user at an address, and the whole address.
const COST_MS: [u64; 2] = [3_000, 300];
/// The time that may be owed: 10 failures of a user, or 100 of an address.
const BURST_MS: u64 = 30_000;
const ENTRIES_MAX: usize = 16_384;

type Key = (IpAddr, Option<u64>);

#[derive(Debug, Default)]
pub(crate) struct Throttle(Mutex<BTreeMap<Key, Failures>>);

#[derive(Debug, Default)]
struct Failures {
    paid_at_ms: u64,
    last_guess: Option<blake3::Hash>,
}

/// The outcome of checking a secret.
#[derive(Clone, Copy)]
pub(crate) enum Attempt<'a> {
    /// It is right, or has not been checked yet.
    NoFailure,
    /// With the secret if it is known. A client that repeats an outdated one is not guessing.
    Failure(Option<&'a str>),
}

impl Throttle {
    /// Counts an attempt, unless the client is throttled. Returns whether it may learn the outcome.
    pub(crate) fn admit(
        &self,
        client: IpAddr,
        user: &str,
        attempt: Attempt<'_>,
        now_ms: u64,
    ) -> bool {
        let client = match client.to_canonical() {
            // One machine may have a whole /64.
            IpAddr::V6(address) => Ipv6Addr::from(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        };
        let keys = [(client, Some(xxhash_rust::xxh3::xxh3_64(user.as_bytes()))), (client, None)];
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if keys.iter().zip(COST_MS).any(|(key, cost)| {
            all.get(key).is_some_and(|it| now_ms + BURST_MS < it.paid_at_ms + cost)
        }) {
            return false;
        }
        let Attempt::Failure(guess) = attempt else { return true };
        let guess = guess.map(|it| blake3::hash(it.as_bytes()));
        if guess.is_some() && all.get(&keys[0]).is_some_and(|it| it.last_guess == guess) {
            return true;
        }
        if ENTRIES_MAX <= all.len() {
            // Keeps the half that owes most.
            let mut debts = Vec::from_iter(all.values().map(|it| it.paid_at_ms));
            let median = *debts.select_nth_unstable(ENTRIES_MAX / 2).1;
            all.retain(|_, it| median < it.paid_at_ms);
        }
        for (key, cost) in keys.into_iter().zip(COST_MS) {
            let failures = all.entry(key).or_default();
            *failures =
                Failures { paid_at_ms: failures.paid_at_ms.max(now_ms) + cost, last_guess: guess };
        }
        true
    }
}
