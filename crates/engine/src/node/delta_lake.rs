//! The node's methods for Delta Lake logs.

use alluvium_types::Role;

use super::Node;
use crate::error::Error;

impl Node {
    /// Writes the Delta log of a table, or with `None` updates all logs that exist. Returns the
    /// tables that still wait for a seal or compaction after a minute.
    ///
    /// It is for a program that runs only briefly, and does nothing unless
    /// [`Config::delta_lake`](crate::Config::delta_lake) is `Off`.
    ///
    /// # Errors
    /// If the table does not exist, or its bucket fails.
    pub async fn publish_delta_lake(&self, table: Option<&str>) -> Result<Vec<String>, Error> {
        self.who().check_role(Role::Admin)?;
        let only = match table {
            Some(name) => Some(self.proposer.target(name).await?.record.dataset),
            None => None,
        };
        self.parts.integrity.exporter.publish(only).await
    }

    /// Adds a read-only version to each Delta log that an earlier release left open to other
    /// writers. In a cluster it may not return, so run it beside other work, and drop it at any time.
    ///
    /// It does nothing unless [`Config::delta_lake`](crate::Config::delta_lake) is `Off`: with any
    /// other value, the node does this by itself.
    ///
    /// # Errors
    /// If the metadata cannot be read. A bucket that fails is tried again.
    pub async fn protect_delta_lake(&self) -> Result<(), Error> {
        self.who().check_role(Role::Admin)?;
        self.parts.integrity.exporter.protect_logs().await
    }

    /// As [`Node::protect_delta_lake`], for a single node that runs briefly: it tries each log once.
    /// Returns whether it left none open.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub async fn protect_delta_lake_once(&self) -> Result<bool, Error> {
        self.who().check_role(Role::Admin)?;
        self.parts.integrity.exporter.protect_logs_once().await
    }
}
