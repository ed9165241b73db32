//! Branches, dropped tables and the change feed.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::{CatalogFault, MAIN_BRANCH, Rejection, Role};

use crate::api::{Caller, Written};
use crate::error::Error;
use crate::node::Node;
use crate::sql::branches::BranchDiff;
use crate::sql::change_feed::consumer::{ConsumerChanges, ConsumerFeed};
use crate::sql::change_feed::{ChangeFeed, Changes, Subscriber};

impl Node {
    /// Returns a handle that reads and writes the tables of a branch. `main` is the default one.
    ///
    /// # Errors
    /// If the branch does not exist, or the client may not read all tables.
    pub async fn on_branch(&self, name: &str) -> Result<Self, Error> {
        let branch = Some(name).filter(|name| *name != MAIN_BRANCH);
        if branch.is_some() {
            self.who().check_role(Role::Reader)?;
            let exists = || catalog::branch(self.cx().view(), name).map(|it| it.is_some());
            if !exists()? {
                // Another member may have created it just now.
                self.proposer.linearizable().await?;
            }
            if !exists()? {
                let fault = CatalogFault::BranchNotFound(name.to_owned());
                return Err(Error::Rejected(Rejection::Catalog(fault)));
            }
        }
        let mut node = self.clone();
        node.proposer = self.proposer.on_branch(branch);
        Ok(node)
    }

    /// Returns the branch of this handle.
    #[must_use]
    pub fn branch(&self) -> &str {
        self.proposer.names().branch().unwrap_or(MAIN_BRANCH)
    }

    /// Returns what `MERGE BRANCH` would do, and its conflicts.
    ///
    /// # Errors
    /// If the branch does not exist, or has changed more than 256 MiB of a table.
    pub async fn diff_branch(&self, name: &str) -> Result<BranchDiff, Error> {
        self.executor().on_branch(None).diff_branch(name).await
    }

    /// Drops a table and deletes its data at once, so that it cannot be undropped.
    ///
    /// # Errors
    /// If the table does not exist.
    pub async fn drop_and_purge(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.tables().drop_dataset(caller, name, true).await
    }

    /// Sets how long the tables that are dropped through this node can be undropped. With zero,
    /// every drop purges at once. The default is 24 hours.
    pub fn set_drop_grace(&self, grace: Duration) {
        let grace_ms = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        self.parts.drop_grace_ms.store(grace_ms, Ordering::Relaxed);
    }

    /// Returns the next changes of a feed, in log order. The first call does not wait, and a later
    /// one waits for at most a second. It can be cancelled without losing a change.
    ///
    /// # Errors
    /// If the table does not exist or the client may no longer read it; of the kind `OutOfRange` if
    /// the cursor is below the retention floor. After any error, the feed is still at its cursor.
    pub async fn next_changes(&self, feed: &mut ChangeFeed) -> Result<Changes, Error> {
        Box::pin(self.subscriber().next_changes(feed)).await
    }

    /// Returns the next changes of a consumer: its snapshot, if that is still to come, and then the
    /// changes of all its tables in log order. It waits and can be cancelled as
    /// [`Self::next_changes`].
    ///
    /// # Errors
    /// If the consumer does not exist, or the client may not read all its tables; of the kind
    /// `OutOfRange` if history that it needs has expired.
    pub async fn next_consumer_changes(
        &self,
        feed: &mut ConsumerFeed,
    ) -> Result<ConsumerChanges, Error> {
        Box::pin(self.subscriber().next_of_consumer(feed)).await
    }

    pub(super) fn subscriber(&self) -> Box<Subscriber> {
        let (parts, feeds) = (Arc::clone(&self.parts), Arc::clone(&self.parts.feeds));
        let system = Self { parts, proposer: self.proposer.as_system(), session: None }.executor();
        Box::new(Subscriber { feeds, client: self.executor(), system })
    }
}
