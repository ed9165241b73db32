//! Bounds on the memory that DataFusion allocates without reserving it from its pool.

use std::sync::Arc;

use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryPool, TrackConsumersPool};
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::prelude::SessionConfig;

pub mod batch_split;
mod budget;
pub mod feed;
pub mod long_values;
pub mod output_size;
mod window_chunks;

/// The consumers that a memory error names.
const CONSUMERS_NAMED: usize = 3;

/// Returns what counts the memory of a query's operators.
pub fn memory_pool(memory_bytes: usize) -> Arc<dyn MemoryPool> {
    let named = std::num::NonZeroUsize::new(CONSUMERS_NAMED).expect("it is not zero");
    Arc::new(TrackConsumersPool::new(budget::BudgetedPool::new(memory_bytes), named))
}

/// Returns the context of operators that use the memory pool of `runtime`.
pub fn context_of(id: String, config: SessionConfig, runtime: RuntimeEnv) -> Arc<TaskContext> {
    let (scalar, higher, aggregate, window) = Default::default();
    Arc::new(TaskContext::new(
        None,
        id,
        config,
        scalar,
        higher,
        aggregate,
        window,
        Arc::new(runtime),
    ))
}
