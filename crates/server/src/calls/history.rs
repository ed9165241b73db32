//! The calls for branches and dropped tables that SQL does not cover.

use alluvium_engine::{BranchDiff, MergeConflict, TableDiff};
use alluvium_proto::v1;
use tonic::Status;

use super::Calls;
use crate::convert;

impl Calls {
    /// Drops a table and deletes its data at once.
    pub async fn drop_and_purge(
        &self,
        request: v1::DatasetRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let written = self.node.drop_and_purge(&caller, &request.name).await;
        self.written(&caller, written).await
    }

    /// Reports what a merge of a branch would do.
    pub async fn diff_branch(
        &self,
        request: v1::DiffBranchRequest,
    ) -> Result<v1::DiffBranchResponse, Status> {
        let diff = Box::pin(self.node.diff_branch(&request.name)).await;
        let BranchDiff { index, tables, conflicts, .. } =
            diff.map_err(|error| self.failed(&error))?;
        let table = |TableDiff { table, change, inserted, updated, deleted, conflicts, .. }| {
            v1::TableDiff {
                table,
                change: change.to_owned(),
                inserted,
                updated,
                deleted,
                conflicts,
            }
        };
        let conflict = |conflict: MergeConflict| v1::MergeConflict {
            reason: conflict.explanation(),
            table: conflict.table,
            key: conflict.key,
        };
        Ok(v1::DiffBranchResponse {
            index: index.0,
            tables: tables.into_iter().map(table).collect(),
            conflicts: conflicts.into_iter().map(conflict).collect(),
        })
    }
}
