//! Finds the table of an append or upsert, on the leader without a read index.
//!
//! A leader uses what it has applied. An entry that it then commits in the same term proves that no
//! other node was leader meanwhile. Anything else that it concludes must be confirmed first.

use alluvium_types::LogIndex;

use crate::api::Caller;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::write::table_write::TableWrite;

impl TableWrite {
    /// Returns a [`Self::repeatable`] write of the table with a name.
    pub(crate) async fn find(tables: &Tables, caller: &Caller, name: &str) -> Result<Self, Error> {
        if let Some(leadership) = tables.proposer.leadership()
            && let Ok(mut found) = Self::find_at(tables, caller, name, tables.cx.applied())
        {
            found.leadership = Some(leadership);
            return Ok(found);
        }
        Self::find_at(tables, caller, name, Box::pin(tables.proposer.linearizable()).await?)
    }

    fn find_at(
        tables: &Tables,
        caller: &Caller,
        name: &str,
        newest: LogIndex,
    ) -> Result<Self, Error> {
        // A retry gets the schema of its first attempt, so that the same rows are the same bytes.
        let first = tables.proposer.recorded_index(caller)?;
        let target = tables.proposer.current_target(name, first, newest)?;
        tables.proposer.who.check_writer_of(&target.record)?;
        target.check_is_table()?;
        let mut write = Self::repeatable(tables, caller, target);
        write.upload.is_replay = first.is_some();
        Ok(write)
    }

    /// Fails if the table was found in stale metadata. Nothing has been proposed then.
    pub(crate) async fn confirm(&mut self, tables: &Tables) -> Result<(), Error> {
        if self.leadership.take().is_none() {
            return Ok(());
        }
        let (before, newest) =
            (&self.target.record, Box::pin(tables.proposer.linearizable()).await?);
        let now = Self::find_at(tables, &self.upload.owner, before.name.as_str(), newest)?;
        self.upload.is_replay = now.upload.is_replay;
        match (now.dataset(), now.target.record.schema_version)
            == (before.dataset, before.schema_version)
        {
            true => Ok(()),
            false => Err(alluvium_raft::Error::Unavailable.into()),
        }
    }
}
