//! The facade's methods for Lance tables and indexes.

use alluvium_materialize::lance::index::{Segment, is_export_label};
use alluvium_query::IndexInfo;
use alluvium_state_machine::catalog;
use alluvium_types::{LogIndex, Role};

use crate::api::Caller;
use crate::error::Error;
use crate::export::lance::directory::LanceTable;
use crate::node::Node;
use crate::tables::types::DatasetInfo;

/// What [`Node::optimize`] did. All counts are zero if there was nothing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Optimized {
    /// Readers at this index or above see the result.
    pub index: LogIndex,
    /// Data files that were rewritten.
    pub files_in: u64,
    /// Data files that replaced them.
    pub files_out: u64,
    /// Deleted rows that the new files leave out.
    pub rows_hidden: u64,
    /// Index segments that this node built for its own queries.
    pub segments_built: u64,
}

impl Node {
    /// Returns the location and the newest log index of a table's Lance table, as this node knows
    /// them; `None` if the table has Lance off.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub fn lance_table(&self, table: &DatasetInfo) -> Result<Option<LanceTable>, Error> {
        self.parts.integrity.lance.directory.describe(table.dataset)
    }

    /// Waits until the Lance tables that this node writes show all sealed rows.
    /// [`Node::shutdown`] waits for that only five seconds, and reports no failure.
    ///
    /// # Errors
    /// [`Error::LanceBehind`] names a table that cannot be brought up to date, and the reason.
    pub async fn sync_lance(&self) -> Result<(), Error> {
        self.who().check_role(Role::Admin)?;
        self.parts.integrity.lance.sync(None).await
    }

    /// Compacts a table, and waits until its indexes cover the result on this node. In a shared
    /// bucket the leader builds them, and a follower does not wait.
    ///
    /// # Errors
    /// As [`Node::compact`] and [`Node::sync_lance`].
    pub async fn optimize(&self, caller: &Caller, name: &str) -> Result<Optimized, Error> {
        let (table, lance) =
            (self.proposer.target(name).await?.record, &self.parts.integrity.lance);
        let has_lance = catalog::lance(self.cx().view(), table.dataset)?.is_some();
        if has_lance && !lance.directory.has_backend() {
            let what = "optimizing a Lance table on a node without the Lance backend".to_owned();
            return Err(alluvium_query::Error::NotSupported { what }.into());
        }
        let segments = || -> Vec<Segment> {
            lance.directory.indexed_version(&table).map(|it| it.segments()).unwrap_or_default()
        };
        let before = segments();
        let at = self.cx().applied();
        let (index, files_in, files_out, rows_hidden) =
            if self.tables().is_compact(table.dataset, at)? {
                self.proposer.check_unchanged(caller, table.dataset)?;
                (at, 0, 0, 0)
            } else {
                let done = self.compact(caller, name).await?;
                (done.index, done.files_in, done.files_out, done.rows_hidden)
            };
        if has_lance {
            lance.sync(Some(table.dataset)).await?;
            self.parts.indexer.sync(table.dataset).await?;
        }
        let is_new = |it: &&Segment| !before.contains(it) && !is_export_label(&it.label);
        let segments_built = segments().iter().filter(is_new).count() as u64;
        Ok(Optimized { index, files_in, files_out, rows_hidden, segments_built })
    }

    /// Lists the indexes of a table, with the log index at which their coverage was counted.
    ///
    /// # Errors
    /// If the table does not exist.
    pub async fn indexes(&self, name: &str) -> Result<(LogIndex, Vec<IndexInfo>), Error> {
        let at = self.proposer.linearizable().await?;
        let table = self.proposer.current_target(name, None, at)?.record;
        let indexes = self.parts.query.indexes(table, at);
        Ok((at, indexes.map_err(|error| Error::from(error).overtaken_at(at))?))
    }
}
