//! The shares of the memory budget for large writes (ADR 0070).
//!
//! Rows that wait for their client use a share that nothing waits for: they spill when it is full.
//! Work that waits for a share holds it only until that work ends, whatever the client does. It
//! takes them in the order [`COMMITS`], [`STAGING`], [`FILES`], and each once, so it cannot deadlock.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, LazyLock, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use alluvium_stdx::memory;
use tokio::sync::{Semaphore, SemaphorePermit};

/// What is divided if the process has no budget.
const DEFAULT_BUDGET_BYTES: u64 = 32 << 30;
/// The bytes of one permit.
const UNIT_BYTES: u64 = 1024;

/// Rows that are not encoded yet.
pub(crate) static WAITING_ROWS: Share = Share::new(64, 1);
/// Encoded parts, until their file is staged.
pub(crate) static WAITING_PARTS: Share = Share::new(32, 1);
/// Rows that a commit needs all at once, as an upsert does to sort and encode them.
pub(crate) static COMMITS: Share = Share::new(8, 3);
/// Rows while they are joined, encoded and proposed.
pub(crate) static STAGING: Share = Share::new(16, 3);
/// Parts while they are decoded, written as a data file and read back.
pub(crate) static FILES: Share = Share::new(8, 4);

/// How long one file has its part of [`FILES`]. From then on it counts only in its bucket.
const FILE_TURN: Duration = Duration::from_secs(3);

static BUDGET_BYTES: LazyLock<Option<u64>> =
    LazyLock::new(|| memory::budget().map(|bytes| bytes as u64));

/// Memory of a [`Share`], until it is dropped.
pub(crate) type Permit<'a> = SemaphorePermit<'a>;

/// A fraction of the budget of the process.
#[derive(Debug)]
pub(crate) struct Share {
    divisor: u64,
    /// How many bytes of memory one byte of input needs.
    copies: u64,
    free: OnceLock<Semaphore>,
}

impl Share {
    const fn new(divisor: u64, copies: u64) -> Self {
        Self { divisor, copies, free: OnceLock::new() }
    }

    /// Returns the most input that fits, if the process has a budget.
    pub(crate) fn input_bytes_max(&self) -> Option<u64> {
        BUDGET_BYTES.map(|bytes| bytes / self.divisor / self.copies)
    }

    /// Takes memory for so much input, if it is free.
    pub(crate) fn try_take(&self, bytes: u64) -> Option<Permit<'_>> {
        self.free().try_acquire_many(self.units_for(bytes)).ok()
    }

    /// Waits, in order, for memory for so much input. What exceeds the share runs alone.
    pub(crate) async fn take(&self, bytes: u64) -> Permit<'_> {
        let units = self.units_for(bytes).min(self.units());
        self.free().acquire_many(units).await.expect("the semaphore is never closed")
    }

    fn free(&self) -> &Semaphore {
        self.free.get_or_init(|| Semaphore::new(self.units() as usize))
    }

    fn units(&self) -> u32 {
        units_of(BUDGET_BYTES.unwrap_or(DEFAULT_BUDGET_BYTES) / self.divisor)
    }

    fn units_for(&self, bytes: u64) -> u32 {
        units_of(bytes.saturating_mul(self.copies))
    }
}

/// Waits for the memory of a file, and runs its `write`. Each bucket has a share of its own in
/// front of [`FILES`], so that one that stalls keeps that much memory, and stops no other.
pub(crate) async fn write_file<T>(bucket: &str, bytes: u64, write: impl Future<Output = T>) -> T {
    static BUCKETS: Mutex<BTreeMap<String, Arc<Share>>> = Mutex::new(BTreeMap::new());
    let share = {
        let mut all = BUCKETS.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Arc::new(Share::new(FILES.divisor, FILES.copies));
        Arc::clone(all.entry(bucket.to_owned()).or_insert_with(new))
    };
    let (_of_bucket, of_all) = (share.take(bytes).await, FILES.take(bytes).await);
    let mut write = pin!(write);
    match tokio::time::timeout(FILE_TURN, &mut write).await {
        Ok(written) => written,
        Err(_elapsed) => {
            drop(of_all);
            write.await
        }
    }
}

fn units_of(bytes: u64) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
}
