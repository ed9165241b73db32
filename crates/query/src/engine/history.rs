//! The entry points for branches and the change feed.

use std::sync::Arc;

use alluvium_state_machine::OnBranch;
use alluvium_types::{DatasetKey, LogIndex, Rights};

use super::QueryEngine;
use crate::error::Error;
use crate::name_lookup::{TableOrView, table_not_found};

impl QueryEngine {
    /// Returns an engine that reads the tables of a branch; `None` is the main one.
    #[must_use]
    pub fn on_branch(&self, branch: Option<&str>) -> Self {
        let view = Arc::new(OnBranch::new(Arc::clone(&self.planner.sources.view), branch));
        Self { view, ..self.clone() }
    }

    /// Returns the table of an exact name, or the table under the view of that name.
    ///
    /// # Errors
    /// If it does not exist, or the user lacks the privilege to read it.
    pub fn base_table(
        &self,
        name: &str,
        at: LogIndex,
        rights: &Rights,
    ) -> Result<DatasetKey, Error> {
        let scope = self.scope(at, &Arc::default(), (rights.clone(), None));
        match TableOrView::by_name(name, at, &scope)? {
            Some(found) => Ok(found.dataset()),
            None => Err(table_not_found(name, at, &scope)?),
        }
    }
}
