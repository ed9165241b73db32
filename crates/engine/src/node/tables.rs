//! The facade's methods for tables and views.

use std::sync::Arc;

use alluvium_types::{LogIndex, PolicySetting, SchemaChange, ViewDefinition};
use arrow::datatypes::SchemaRef;
use arrow::record_batch::RecordBatch;

use crate::api::{Caller, CompactReport, RegisterOptions, Registered, SealReport, Written};
use crate::error::Error;
use crate::node::Node;
use crate::tables::appender::Appender;
use crate::tables::ddl::Tables;
use crate::tables::types::{DatasetInfo, TombstoneKeys};
use crate::tables::views::ViewInfo;

impl Node {
    /// Returns the columns of a table that have a default. It checks no privilege.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    #[doc(hidden)]
    pub fn defaulted_columns(
        &self,
        table: alluvium_types::DatasetKey,
    ) -> Result<Vec<String>, Error> {
        Ok(alluvium_state_machine::catalog::optional_columns(self.cx().view(), table)?)
    }

    /// Returns whether a table may refuse a row whose values have its columns' types. It checks no
    /// privilege.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    #[doc(hidden)]
    pub fn checks_rows(&self, table: alluvium_types::DatasetKey) -> Result<bool, Error> {
        use alluvium_state_machine::catalog::{constraints, declared_types};
        use alluvium_types::ConstraintKind::{Check, Generated};
        let view = self.cx().view();
        Ok(constraints(view, table)?.iter().any(|it| matches!(it.kind, Check(_) | Generated(_)))
            || !declared_types(view, &alluvium_types::Object::Dataset(table))?.is_empty())
    }

    pub(super) fn tables(&self) -> Tables {
        let (proposer, inventory, cx) = self.handles();
        let query = match proposer.names().branch() {
            Some(branch) => Arc::new(self.parts.query.on_branch(Some(branch))),
            None => Arc::clone(&self.parts.query),
        };
        Tables {
            query,
            tasks: self.parts.tasks.clone(),
            drop_grace_ms: self.parts.drop_grace_ms.load(std::sync::atomic::Ordering::Relaxed),
            combiner: Arc::clone(&self.parts.combiner),
            key_locks: Arc::clone(&self.parts.key_locks),
            effects: Arc::clone(&self.parts.effects),
            connection: self.session.as_ref().map(|session| Arc::clone(&session.connection)),
            collector: Arc::clone(&self.replica().collector),
            proposer,
            inventory,
            cx,
        }
    }

    /// Creates a table. Repeating the call with the same name, schema and options returns the same
    /// table.
    ///
    /// # Errors
    /// If the name or schema is invalid; `SchemaConflict` if the table exists with another schema.
    pub async fn register(
        &self,
        caller: &Caller,
        name: &str,
        schema: SchemaRef,
        options: RegisterOptions,
    ) -> Result<Registered, Error> {
        self.register_with(caller, name, schema, options, Vec::new()).await
    }

    /// Creates a table with settings, atomically. Repeating the call returns the same table if it
    /// still has these settings.
    ///
    /// # Errors
    /// As [`Node::register`] and [`Node::set_policy`].
    pub async fn register_with(
        &self,
        caller: &Caller,
        name: &str,
        schema: SchemaRef,
        options: RegisterOptions,
        settings: Vec<PolicySetting>,
    ) -> Result<Registered, Error> {
        self.tables().register(caller, name, schema, options, settings).await
    }

    /// Changes a table's columns atomically.
    ///
    /// # Errors
    /// If a change names an unknown column, or would lose values.
    pub async fn evolve(
        &self,
        caller: &Caller,
        name: &str,
        changes: Vec<SchemaChange>,
    ) -> Result<Written, Error> {
        self.tables().evolve(caller, name, changes).await
    }

    /// Drops a table. The name can be reused at once, and `UNDROP TABLE` works until the
    /// [grace period](Self::set_drop_grace) ends.
    ///
    /// # Errors
    /// If the table does not exist.
    pub async fn drop_dataset(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.tables().drop_dataset(caller, name, false).await
    }

    /// Advances the retention floor to `floor` (or to the current index) and waits until the files
    /// below it are deleted.
    ///
    /// # Errors
    /// If the floor would move back, or past the applied index.
    pub async fn expire(
        &self,
        caller: &Caller,
        name: &str,
        floor: Option<LogIndex>,
    ) -> Result<Written, Error> {
        self.tables().expire(caller, name, floor).await
    }

    /// Changes settings of a table atomically: when it is sealed, compacted and expired without a
    /// command, and whether it has a Lance table.
    ///
    /// # Errors
    /// If the table does not exist, a duration is below one second, or Lance cannot store a column;
    /// [`Error::FormatTooOld`] during an upgrade.
    pub async fn set_policy(
        &self,
        caller: &Caller,
        name: &str,
        settings: Vec<PolicySetting>,
    ) -> Result<Written, Error> {
        self.tables().set_policy(caller, name, settings).await
    }

    /// Turns a table's Lance table on or off. It is written, or deleted, in the background.
    ///
    /// # Errors
    /// As [`Node::set_policy`].
    pub async fn set_lance(
        &self,
        caller: &Caller,
        name: &str,
        is_on: bool,
    ) -> Result<Written, Error> {
        self.set_policy(caller, name, vec![PolicySetting::Lance(is_on)]).await
    }

    /// Pins a table's data files in memory on every node, or unpins them.
    ///
    /// # Errors
    /// If the table does not exist.
    pub async fn pin_dataset(
        &self,
        caller: &Caller,
        name: &str,
        is_pinned: bool,
    ) -> Result<Written, Error> {
        self.tables().pin_dataset(caller, name, is_pinned).await
    }

    /// Appends rows atomically. They are fsynced on a quorum when this returns.
    ///
    /// # Errors
    /// If the rows do not match the table's schema; nothing is appended then.
    pub async fn append(
        &self,
        caller: &Caller,
        name: &str,
        batches: Vec<RecordBatch>,
    ) -> Result<Written, Error> {
        self.tables().append(caller, name, batches).await
    }

    /// Appends rows to a keyed table and deletes older rows with the same keys, atomically.
    ///
    /// # Errors
    /// As [`Node::append`], and if the table has no key or a key occurs twice in the rows.
    pub async fn upsert(
        &self,
        caller: &Caller,
        name: &str,
        batches: Vec<RecordBatch>,
    ) -> Result<Written, Error> {
        self.tables().upsert(caller, name, batches).await
    }

    /// Returns an appender, whose batches become visible atomically when it is finished.
    #[must_use]
    pub fn appender(&self, caller: Caller, name: &str, upsert: bool) -> Appender {
        self.tables().appender(caller, name, upsert)
    }

    /// Deletes the existing rows that have one of the keys.
    ///
    /// # Errors
    /// If the table has no key, a key is NULL or of the wrong type, or a predicate cannot be
    /// resolved.
    pub async fn tombstone(
        &self,
        caller: &Caller,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<Written, Error> {
        self.tables().tombstone(caller, name, keys).await
    }

    /// Counts the visible rows that [`Node::tombstone`] would delete for a predicate, without
    /// deleting them.
    ///
    /// # Errors
    /// As [`Node::tombstone`] with that predicate.
    pub async fn preview_tombstone(&self, name: &str, predicate: &str) -> Result<Written, Error> {
        self.tables().preview_tombstone(name, predicate).await
    }

    /// Writes all unsealed rows to data files and waits until these are verified.
    ///
    /// # Errors
    /// If the table does not exist, or a file cannot be written (the node keeps retrying).
    pub async fn seal(&self, caller: &Caller, name: &str) -> Result<SealReport, Error> {
        self.tables().seal(caller, name).await
    }

    /// Seals a table, then rewrites its files without deleted rows and drops the tombstones that
    /// are no longer needed. If there is at most one file and it has no deleted rows, nothing is
    /// done and the report is all zeros.
    ///
    /// # Errors
    /// If the table does not exist, the expected index does not match (even with nothing to do), or
    /// a file cannot be written. The input files are then unchanged.
    pub async fn compact(&self, caller: &Caller, name: &str) -> Result<CompactReport, Error> {
        self.tables().compact(caller, name).await
    }

    /// Lists the tables in name order, with the index at which they were listed.
    ///
    /// # Errors
    /// If the index cannot be read.
    pub async fn datasets(
        &self,
        as_of: Option<LogIndex>,
    ) -> Result<(LogIndex, Vec<DatasetInfo>), Error> {
        self.tables().datasets(as_of).await
    }

    /// Returns one table.
    ///
    /// # Errors
    /// If it does not exist at that index, or the index cannot be read.
    pub async fn dataset(&self, name: &str, as_of: Option<LogIndex>) -> Result<DatasetInfo, Error> {
        self.tables().dataset(name, as_of).await
    }

    /// Creates a view or, with `replaces`, replaces the one of that name.
    ///
    /// # Errors
    /// [`Rejection::NameTaken`](alluvium_types::Rejection::NameTaken);
    /// [`Rejection::ViewsNeed`](alluvium_types::Rejection::ViewsNeed) if a dependent view would
    /// break; [`Rejection::Illegal`](alluvium_types::Rejection::Illegal) for an invalid definition.
    pub async fn put_view(
        &self,
        caller: &Caller,
        name: &str,
        definition: ViewDefinition,
        replaces: bool,
    ) -> Result<Written, Error> {
        self.tables().put_view(caller, name, definition, replaces).await
    }

    /// Generates a new key for a view's hashed columns, which changes every hash.
    ///
    /// # Errors
    /// [`Rejection::ViewNotFound`](alluvium_types::Rejection::ViewNotFound);
    /// [`Rejection::ExpectedIndex`](alluvium_types::Rejection::ExpectedIndex) if the view was
    /// changed concurrently.
    pub async fn rotate_view_key(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.tables().rotate_view_key(caller, name).await
    }

    /// Drops a view.
    ///
    /// # Errors
    /// [`Rejection::ViewNotFound`](alluvium_types::Rejection::ViewNotFound);
    /// [`Rejection::ViewsNeed`](alluvium_types::Rejection::ViewsNeed) if another view depends on
    /// it.
    pub async fn drop_view(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.tables().drop_view(caller, name).await
    }

    /// Lists the views that the caller may read in name order, with an index up to which the list
    /// is current.
    ///
    /// # Errors
    /// If the metadata cannot be read, or there is no quorum.
    pub async fn views(&self) -> Result<(LogIndex, Vec<ViewInfo>), Error> {
        self.tables().views().await
    }
}
