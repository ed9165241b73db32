//! The entry points for branches, reads of the past and the change feed.

use std::sync::Arc;

use alluvium_relations::changes::cursor::{FeedCursor, followed};
use alluvium_relations::name_lookup::{TableOrView, table_not_found};
use alluvium_semantics::error::Error;
use alluvium_state_machine::OnBranch;
use alluvium_types::{DatasetKey, LogIndex, Rights};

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
        self.followed_table((name, FeedCursor::after(at)), at, rights)
    }

    /// As [`Self::base_table`], for the table in which a cursor of the change feed continues.
    ///
    /// # Errors
    /// As [`Self::base_table`]; [`Error::OtherTable`].
    pub fn followed_table(
        &self,
        (name, cursor): (&str, FeedCursor),
        at: LogIndex,
        rights: &Rights,
    ) -> Result<DatasetKey, Error> {
        let scope = self.scope(at, &Arc::default(), (rights.clone(), None))?;
        match TableOrView::by_name(&followed(name, cursor, &scope)?, at, &scope)? {
            Some(found) => Ok(found.dataset()),
            None => Err(table_not_found(name, at, &scope)?),
        }
    }
}
