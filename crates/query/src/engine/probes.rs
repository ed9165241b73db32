//! Access to an engine's limits, for this crate's tests.

use alluvium_semantics::error::Error;

use super::QueryEngine;
use crate::exec::admission::MemoryPermit;

/// Occupies one of the slots for statements that are planned but not run.
pub async fn take_planning_slot(engine: &QueryEngine) -> Result<MemoryPermit, Error> {
    engine.general.plans.take(1).await
}

/// Returns the limit on the total size of spill files.
pub fn spill_limit_bytes(engine: &QueryEngine) -> Result<u64, Error> {
    engine.planner.session.disk().map(|disk| disk.max_temp_directory_size())
}
