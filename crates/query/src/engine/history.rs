//! The entry points for branches and reads of the past.

use std::sync::Arc;

use alluvium_state_machine::OnBranch;
use alluvium_types::LogIndex;

use super::QueryEngine;

impl QueryEngine {
    /// Returns an engine that reads the tables of a branch; `None` is the main one.
    #[must_use]
    pub fn on_branch(&self, branch: Option<&str>) -> Self {
        let view = Arc::new(OnBranch::new(Arc::clone(&self.planner.sources.view), branch));
        Self { view, ..self.clone() }
    }

    /// Returns an engine for queries of an earlier index, in which tables have their names of `now`.
    #[must_use]
    pub fn with_names_at(&self, now: LogIndex) -> Self {
        Self { names_at: Some(now), ..self.clone() }
    }
}
