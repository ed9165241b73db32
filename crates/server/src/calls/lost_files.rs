//! Calls that repair and discard lost data files.

use alluvium_engine::backup::{Discarded, FileScope, FileUser, LostFile, Repaired};
use alluvium_proto::v1;
use alluvium_types::FileId;
use tonic::Status;

use super::Calls;
use crate::convert;

impl Calls {
    /// Puts back the data files that are missing or corrupt.
    pub async fn repair_files(
        &self,
        request: v1::RepairFilesRequest,
    ) -> Result<v1::RepairFilesResponse, Status> {
        let v1::RepairFilesRequest { scope, place } = request;
        let (scope, place) = (scope_from(scope), place.map(convert::place_from));
        let repaired = self.node.repair_files(&scope, place.as_ref()).await;
        let Repaired { index, checked, files, .. } = repaired.map_err(|it| self.failed(&it))?;
        let files = files.into_iter().map(file_to).collect();
        Ok(v1::RepairFilesResponse { index: index.0, checked, files })
    }

    /// Discards the data files that are missing or corrupt, or reports what that would lose.
    pub async fn discard_files(
        &self,
        request: v1::DiscardFilesRequest,
    ) -> Result<v1::DiscardFilesResponse, Status> {
        let v1::DiscardFilesRequest { caller, scope, confirmation: given } = request;
        let (caller, scope) = (convert::caller_from(caller), scope_from(scope));
        let discarded = self.node.discard_files(&caller, &scope, given.as_deref()).await;
        let Discarded { index, files, notices, obstacles, confirmation, .. } =
            self.done(&caller, discarded).await?;
        Ok(v1::DiscardFilesResponse {
            index: index.0,
            discarded: given.is_some(),
            files: files.into_iter().map(file_to).collect(),
            notices,
            obstacles,
            confirmation,
        })
    }
}

fn scope_from(scope: Option<v1::FileScope>) -> FileScope {
    let (v1::FileScope { table, files }, mut scope) =
        (scope.unwrap_or_default(), FileScope::default());
    (scope.table, scope.files) = (table, files.into_iter().map(FileId).collect());
    scope
}

fn file_to(file: LostFile) -> v1::LostFile {
    let LostFile {
        file, bucket, rows, first_index, last_index, key_ranges, tables, source, ..
    } = file;
    let user_to = |FileUser { table, branch, is_dropped, is_current, .. }| v1::FileUser {
        table,
        branch,
        dropped: is_dropped,
        current: is_current,
    };
    v1::LostFile {
        file: file.0,
        bucket,
        rows,
        first_index: first_index.0,
        last_index: last_index.0,
        key_ranges,
        tables: tables.into_iter().map(user_to).collect(),
        source,
    }
}
