//! Passwords and tokens: generation, hashing, and the cache of successful sign-ins.
//!
//! No secret is stored. Only one is hashed at a time, so guessing takes at most one thread. A
//! user's secret has the same hash on every member, so a retry is the same command.

use std::collections::BTreeMap;
use std::fmt::{Debug, Write as _};
use std::num::NonZeroU32;
use std::sync::{Mutex, MutexGuard, PoisonError};

use alluvium_state_machine::record::UserRecord;
use alluvium_types::{Secret, UserName};
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::{digest, hmac, pbkdf2};
use tokio::sync::Semaphore;

use crate::error::Error;
use crate::runtime::blocking::blocking;

/// How often a secret is hashed: what Postgres does.
const ITERATIONS: u32 = 4_096;
/// Bytes of a secret that is drawn.
const DRAWN_BYTES: usize = 20;
/// Secrets whose hashes are remembered.
pub const REMEMBERED_MAX: usize = 1_024;
/// Secrets that wait to be hashed: about half a second of work.
pub const WAITING_MAX: usize = 256;
/// Characters of a secret that somebody chose.
const CHARS: std::ops::RangeInclusive<usize> = 12..=128;

/// `StoredKey` and `ServerKey` of RFC 5802 section 3.
type Keys = ([u8; 32], [u8; 32]);

/// Finds out whether secrets are right, and remembers those that were: by a hash under a key of this process.
#[derive(Debug)]
pub struct SignInCache {
    key: hmac::Key,
    /// `StoredKey` of each. Held for one look or note.
    known: Mutex<BTreeMap<[u8; 32], [u8; 32]>>,
    hashing: Semaphore,
    /// One permit for each sign-in that may wait for its hash.
    pub waiting: Semaphore,
}

impl Default for SignInCache {
    fn default() -> Self {
        Self::new()
    }
}

impl SignInCache {
    pub(crate) fn new() -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &random_bytes::<32>());
        let (hashing, waiting) = (Semaphore::new(1), Semaphore::new(WAITING_MAX));
        Self { key, known: Mutex::default(), hashing, waiting }
    }

    /// Returns the hashes of a secret.
    pub(super) async fn keys(&self, secret: &str, salt: Salt) -> Keys {
        let _turn = self.hashing.acquire().await.expect("the semaphore is never closed");
        let secret = secret.to_owned();
        blocking(move || keys_of(&secret, salt)).await
    }

    /// Returns the `StoredKey` of a secret, if it is one of those that are kept.
    ///
    /// # Errors
    /// [`Error::SignInsFull`] when so many wait for theirs that this one would wait for too long.
    pub async fn proved(
        &self,
        secret: &str,
        salt: Salt,
        kept: &[Secret],
    ) -> Result<Option<[u8; 32]>, Error> {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(&salt.bytes);
        context.update(&salt.iterations.to_be_bytes());
        context.update(secret.as_bytes());
        let place = of_32(context.sign().as_ref());
        let is_kept = |key: &[u8; 32]| kept.iter().any(|kept| kept.stored_key == *key);
        // Whoever was let in before never waits for those who guess.
        if let Some(known) = self.known().get(&place).copied() {
            return Ok(Some(known).filter(is_kept));
        }
        let _place = self.waiting.try_acquire().map_err(|_full| Error::SignInsFull)?;
        let (stored_key, _) = self.keys(secret, salt).await;
        if !is_kept(&stored_key) {
            return Ok(None);
        }
        let mut known = self.known();
        if REMEMBERED_MAX <= known.len() {
            // Hashes have no order that says anything: it is any one of them.
            known.pop_first();
        }
        known.insert(place, stored_key);
        Ok(Some(stored_key))
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<[u8; 32], [u8; 32]>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Generates a cryptographically secure random number.
///
/// # Panics
/// As [`draw_secret`].
#[must_use]
pub fn draw_number() -> i32 {
    i32::from_le_bytes(random_bytes())
}

/// Generates a cryptographically secure random secret.
///
/// # Panics
/// If the operating system provides no randomness.
#[must_use]
pub fn draw_secret() -> String {
    hex(&random_bytes::<DRAWN_BYTES>())
}

pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the operating system provides randomness");
    bytes
}

/// Returns the bytes in hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(2 * bytes.len()), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a String cannot fail");
        text
    })
}

/// Joins a user name and a secret into a token.
#[must_use]
pub fn token_of(user: &str, secret: &str) -> String {
    format!("{user}.{secret}")
}

/// Splits a token into user name and secret, or returns `None` if it is malformed.
#[must_use]
pub fn token_parts(token: &str) -> Option<(&str, &str)> {
    // No user's name has a dot.
    token.split_once('.')
}

/// Refuses what is easy to guess, or could not be sent as it is: nothing has to be normalized then.
pub fn check(secret: &str) -> Result<(), Error> {
    let is_good = CHARS.contains(&secret.len()) && secret.bytes().all(|b| b.is_ascii_graphic());
    if is_good { Ok(()) } else { Err(Error::BadSecret) }
}

/// The parameters with which a user's secrets are hashed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Salt {
    pub(super) bytes: [u8; 16],
    pub(super) iterations: u32,
}

impl Salt {
    /// Returns the parameters for a salt and a number of PBKDF2 iterations.
    #[must_use]
    pub fn new(bytes: [u8; 16], iterations: u32) -> Self {
        Self { bytes, iterations }
    }

    pub(super) fn of(user: &UserRecord) -> Self {
        Self::new(user.salt, user.iterations)
    }
}

/// Returns the salt of a new user. It is not secret, and a name without a user has one too.
pub fn salt_of(cluster: u128, user: &UserName) -> Salt {
    let mut context = digest::Context::new(&digest::SHA256);
    context.update(b"alluvium user\0");
    context.update(&cluster.to_be_bytes());
    context.update(user.as_str().as_bytes());
    let mut salt = [0; 16];
    salt.copy_from_slice(&context.finish().as_ref()[..16]);
    Salt::new(salt, ITERATIONS)
}

/// Hashes a secret (RFC 5802 section 3).
pub fn keys_of(secret: &str, salt: Salt) -> Keys {
    let iterations = NonZeroU32::new(salt.iterations.max(1)).expect("it is at least one");
    let mut salted = [0; 32];
    pbkdf2::derive(
        pbkdf2::PBKDF2_HMAC_SHA256,
        iterations,
        &salt.bytes,
        secret.as_bytes(),
        &mut salted,
    );
    let key = hmac::Key::new(hmac::HMAC_SHA256, &salted);
    let client_key = hmac::sign(&key, b"Client Key");
    let stored_key = digest::digest(&digest::SHA256, client_key.as_ref());
    (of_32(stored_key.as_ref()), of_32(hmac::sign(&key, b"Server Key").as_ref()))
}

pub(super) fn of_32(bytes: &[u8]) -> [u8; 32] {
    bytes.try_into().expect("SHA-256 has 32 bytes")
}
