//! Erasure.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use alluvium_types::LogIndex;

use crate::api::Caller;
use crate::erasure::{ErasedTable, Eraser, Erasure};
use crate::error::Error;
use crate::node::Node;
use crate::sql::held::Hold;
use crate::sql::stream::QueryStream;
use crate::tables::types::TombstoneKeys;

impl Node {
    pub(super) fn eraser(&self) -> Eraser {
        let ((proposer, inventory, cx), replica) = (self.handles(), self.replica());
        Eraser {
            query: Arc::clone(&self.parts.query),
            held: Arc::clone(&self.parts.held),
            feeds: Arc::clone(&self.parts.feeds),
            delta: Arc::clone(&self.parts.integrity.exporter),
            lance: Arc::clone(&self.parts.integrity.lance),
            indexer: Arc::clone(&self.parts.indexer),
            collector: Arc::clone(&replica.collector),
            truncator: Arc::clone(&replica.truncator),
            progress: Arc::clone(&self.parts.erasures),
            assumes_stable_keys: self.parts.assumes_stable_keys.load(Ordering::Relaxed),
            runner: replica.runner.clone(),
            proposer,
            inventory,
            cx,
        }
    }

    /// Deletes the rows of up to 131,072 keys, and begins to erase them from all history and
    /// files of the table and its relatives. That cannot be undone or cancelled. It goes on in the
    /// background, also after a restart; poll [`Node::erasure`] for its receipt.
    ///
    /// # Errors
    /// Without the admin role; if the table does not exist or has no key; for a predicate; if the
    /// rows cannot be told from others across a change of the key.
    pub async fn erase(
        &self,
        caller: &Caller,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Erasure, Error> {
        Box::pin(self.eraser().begin(caller, name, keys)).await
    }

    /// Sets whether erasures through this node assume that no `ALTER COLUMN .. TYPE` or `USING`
    /// below cluster format 15 changed the values of a key. Those entries do not record it, so by
    /// default an erasure is refused if one may have. A false assumption can erase the wrong rows.
    pub fn set_assume_stable_keys(&self, is_on: bool) {
        self.parts.assumes_stable_keys.store(is_on, Ordering::Relaxed);
    }

    /// Returns the claim on a result that a client may read later. Without a query, an erasure in
    /// any table revokes it.
    #[doc(hidden)]
    #[must_use]
    pub fn hold(&self, result: Option<&QueryStream>) -> Hold {
        self.parts.held.hold(self.cx().applied(), result.map(|it| Arc::clone(it.stats())))
    }

    /// Returns the tables that [`Node::erase`] would cover, with the rows that each would lose. It
    /// changes nothing.
    ///
    /// # Errors
    /// As [`Node::erase`].
    pub async fn preview_erasure(
        &self,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Vec<ErasedTable>, Error> {
        Box::pin(self.eraser().preview(name, keys)).await
    }

    /// Returns the progress or the receipt of an erasure.
    ///
    /// # Errors
    /// Without the admin role, or if there is no such erasure.
    pub async fn erasure(&self, id: LogIndex) -> Result<Erasure, Error> {
        self.eraser().receipt(id).await
    }

    /// Has every member check a completed erasure again. Poll [`Node::erasure`] until its state is
    /// `complete`, and then read its problems.
    ///
    /// # Errors
    /// Without the admin role, or if there is no such completed erasure.
    pub async fn verify_erasure(&self, caller: &Caller, id: LogIndex) -> Result<Erasure, Error> {
        Box::pin(self.eraser().request_check(caller, id)).await
    }
}
