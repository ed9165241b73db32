//! The facade's methods for loads, imports and connectors.

use std::time::Duration;

use alluvium_types::LogIndex;
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::api::Caller;
use crate::error::Error;
use crate::import::{FollowedSchema, Import, Imported, Importer, SchemaImport};
use crate::node::Node;
use crate::sql::transaction::load::AlteringLoader;
use crate::tables::appender::loader::{LoadMode, Loader};

impl Node {
    pub(super) fn importer(&self) -> Importer {
        Importer { executor: self.executor() }
    }

    /// Returns a loader, whose batches become visible atomically when it is finished.
    /// `system.lineage` shows `source` as their origin.
    #[must_use]
    pub fn loader(&self, caller: Caller, name: &str, mode: LoadMode, source: &str) -> Loader {
        self.tables().loader(caller, name, mode, source)
    }

    /// Begins a load that can change the columns of an existing table, or set only some of them.
    ///
    /// # Errors
    /// If the table does not exist, or does not allow the mode.
    pub async fn altering_loader(
        &self,
        caller: Caller,
        name: &str,
        mode: LoadMode,
        source: &str,
    ) -> Result<AlteringLoader, Error> {
        self.with_sql_session().executor().altering_loader(caller, name, mode, source).await
    }

    /// Imports one snapshot of a PostgreSQL or MySQL database atomically, or creates a connector.
    ///
    /// # Errors
    /// Without the admin role; [`Error::Import`] if the source cannot be read or does not fit the
    /// table; otherwise as [`Node::append`].
    pub fn import<'a>(
        &'a self,
        caller: &'a Caller,
        import: &'a Import,
    ) -> BoxFuture<'a, Result<Imported, Error>> {
        async move { self.importer().import(caller, import).await }.boxed()
    }

    /// Creates the connector of a schema, or sets its exclusions. It adds and copies its tables in the
    /// background.
    ///
    /// # Errors
    /// As [`Node::import`], for any of the tables.
    pub fn follow_schema<'a>(
        &'a self,
        caller: &'a Caller,
        import: &'a SchemaImport,
    ) -> BoxFuture<'a, Result<FollowedSchema, Error>> {
        async move { self.importer().follow_schema(caller, import).await }.boxed()
    }

    /// Requests that the connector of a table or schema compares its tables with their sources: once, or
    /// at an interval, which zero ends. `system.connectors` shows the results.
    ///
    /// # Errors
    /// Without the admin role, or if there is no such connector.
    pub async fn verify_connector(
        &self,
        caller: &Caller,
        name: &str,
        repairs: bool,
        every: Option<Duration>,
    ) -> Result<LogIndex, Error> {
        Box::pin(self.importer().verify(caller, name, repairs, every)).await
    }

    /// Resumes the paused connector of a table or schema, which copies its source again.
    ///
    /// # Errors
    /// Without the admin role, or if the table has no paused connector.
    pub async fn resume_connector(&self, caller: &Caller, table: &str) -> Result<LogIndex, Error> {
        self.importer().resume(caller, table).await
    }

    /// Drops the connector of a table or schema. The rows stay. Also returns a warning if its
    /// replication slot could not be dropped.
    ///
    /// # Errors
    /// Without the admin role, or if the table has no connector.
    pub async fn drop_connector(
        &self,
        caller: &Caller,
        table: &str,
    ) -> Result<(LogIndex, Option<String>), Error> {
        Box::pin(self.importer().drop_connector(caller, table)).await
    }
}
