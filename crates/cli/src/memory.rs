//! `--memory`: the budget of the process, and the settings that follow from it.

use std::ffi::{c_int, c_long};

use alluvium_stdx::memory;

use crate::config::Settings;
use crate::failure::Failure;

/// Below this, the memory that no budget scales, such as the log's buffers, does not fit.
const BUDGET_MIN: usize = 512 << 20;

/// Below this, what the allocator keeps of freed buffers is too large a part of the budget.
const RETAINING_BUDGET_MIN: usize = 2 << 30;

/// Makes the allocator return freed memory at once, unless `MIMALLOC_PURGE_DELAY` is set.
#[expect(unsafe_code, reason = "the allocator's crate does not export its options")]
fn retain_no_freed_memory() {
    /// `mi_option_purge_delay`.
    const PURGE_DELAY: c_int = 15;
    unsafe extern "C" {
        fn mi_option_set_default(option: c_int, value: c_long);
    }
    // SAFETY: mimalloc is linked as the global allocator, and this stores an integer in its options.
    unsafe { mi_option_set_default(PURGE_DELAY, 0) };
}

/// Sets the budget of the process.
pub(crate) fn set_budget(settings: &Settings) -> Result<(), Failure> {
    if settings.memory.is_some_and(|bytes| (1..BUDGET_MIN).contains(&bytes)) {
        return Err(Failure::usage("--memory must be at least 512MiB, or 0 for no budget"));
    }
    let of_cgroup = || memory::cgroup_limit().map(|bytes| bytes.max(BUDGET_MIN));
    memory::set_budget(settings.memory.or_else(of_cgroup).unwrap_or(0));
    if memory::budget().is_some_and(|bytes| bytes < RETAINING_BUDGET_MIN) {
        retain_no_freed_memory();
    }
    let Some((one, all)) =
        settings.query_memory.zip(memory::for_queries()).filter(|(one, all)| all < one)
    else {
        return Ok(());
    };
    if settings.memory.is_some() {
        return Err(Failure::usage(format!(
            "--query-memory ({one} bytes) exceeds the share of queries in --memory ({all} bytes)"
        )));
    }
    // An explicit setting overrides a budget that was only detected.
    memory::set_budget(0);
    Ok(())
}

/// Returns the memory of one query, unless it is the default. One part of the queries' share is
/// left to streaming queries and idle cursors.
pub(crate) fn per_query(settings: &Settings, concurrent: usize) -> Option<usize> {
    settings.query_memory.or(memory::for_queries().map(|all| all / concurrent.saturating_add(1)))
}
