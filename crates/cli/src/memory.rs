//! `--memory`: the budget of the process, and the settings that follow from it.

use alluvium_stdx::memory;

use crate::config::Settings;
use crate::failure::Failure;

/// Below this, the memory that no budget scales, such as the log's buffers, does not fit.
const BUDGET_MIN: usize = 512 << 20;

/// Sets the budget of the process.
pub(crate) fn set_budget(settings: &Settings) -> Result<(), Failure> {
    if settings.memory.is_some_and(|bytes| (1..BUDGET_MIN).contains(&bytes)) {
        return Err(Failure::usage("--memory must be at least 512MiB, or 0 for no budget"));
    }
    let of_cgroup = || memory::cgroup_limit().map(|bytes| bytes.max(BUDGET_MIN));
    memory::set_budget(settings.memory.or_else(of_cgroup).unwrap_or(0));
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
