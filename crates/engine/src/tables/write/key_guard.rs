//! The condition of a delete that has read nothing: its table still has the same primary key.
//!
//! Rows name their schema version, and a delete that has read its rows conflicts with a rewrite of
//! the table. Encoded keys alone would delete the rows that have those values in a later key.

use alluvium_types::codec::{BASE_FORMAT, DEPENDENCY_FORMAT, IDENTITY_FORMAT};
use alluvium_types::{Definition, LogIndex, RowWrite, Schema, Step};

use super::WriteSet;
use super::activity::Activity;
use super::read_set::ReadSet;
use crate::api::Caller;
use crate::error::Error;
use crate::log::replay::Operation;
use crate::log::targets::Target;
use crate::tables::ddl::Tables;

impl WriteSet {
    /// Returns whether it only deletes keys, and depends on nothing in their table.
    pub(super) fn is_blind_delete(&self, reads: &ReadSet) -> bool {
        let ([], [table], []) = (&self.first_steps[..], &self.tables[..], &self.last_steps[..])
        else {
            return false;
        };
        !table.changes.hidden.is_empty()
            && table.changes.rows.is_empty()
            && table.staged_rows == 0
            && !reads.covers(table.dataset())
            && !reads.keys.contains_key(&table.dataset())
    }
}

impl Tables {
    pub(super) async fn commit_blind_delete(
        &self,
        caller: &Caller,
        write: &mut WriteSet,
        reads: &mut ReadSet,
        activity: &mut Activity,
    ) -> Result<LogIndex, Error> {
        let Target { record, schema } = write.tables[0].target.clone();
        let (schema_version, format) = (record.schema_version, self.proposer.cluster_format()?);
        // As with writes by key, a single node keeps its option of returning to the first release.
        let can_name_key =
            DEPENDENCY_FORMAT <= format || (self.cx.is_single_node() && BASE_FORMAT < format);
        if !can_name_key && IDENTITY_FORMAT <= format {
            // During an upgrade, only a transaction has a condition on the schema.
            if !self.proposer.is_recorded(caller)? {
                let (dataset, name) = (record.dataset, record.name);
                let condition = Definition::ExpectTable { dataset, name, schema_version };
                write.first_steps.push(Step::Define(condition));
                write.count = write.count.or(Some(write.tables[0].changes.hidden.len() as u64));
            } else if let Ok(Some(first)) = self.proposer.replay_local(caller, Operation::Write) {
                return Ok(first.index);
            }
            // The log compares any other retry with its first attempt, and deletes nothing.
        }
        let mut entry = write.entry(self, reads, activity).await?;
        if let (RowWrite::Tombstone(tombstone), true) = (&entry.command, can_name_key) {
            let fields = schema.key_fields().into_iter().cloned().collect();
            let (tombstone, key) = (tombstone.clone(), Schema { fields, ..schema });
            entry.command = RowWrite::TombstoneOfKey { tombstone, schema_version, key };
        }
        self.propose_validated(caller, reads, write, &entry).await
    }
}
