//! The runtime and task context in which a query's plan runs.

use std::sync::Arc;

use datafusion::execution::TaskContext;
use datafusion::execution::context::SessionState;
use datafusion::execution::runtime_env::RuntimeEnv;

use alluvium_scan::memory::context_of;

/// Returns the memory pool, spill directory and stores of a query's session.
pub(crate) fn runtime_of(state: &SessionState) -> RuntimeEnv {
    RuntimeEnv::clone(&state.config().get_extension().expect("`SharedSession::open` made it"))
}

/// Returns the context in which a plan runs. It has no functions: the plan holds its own.
pub(crate) fn task_context(state: &SessionState, runtime: RuntimeEnv) -> Arc<TaskContext> {
    context_of(state.session_id().to_owned(), state.config().clone(), runtime)
}
