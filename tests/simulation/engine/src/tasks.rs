//! What `health/` names of the engine's tasks. In the simulator, a panic fails the run.

use std::time::Duration;

#[derive(Debug, Default)]
pub(crate) struct RequestPanics;

impl RequestPanics {
    pub(crate) fn within(&self, _period: Duration) -> Vec<&'static str> {
        Vec::new()
    }
}
