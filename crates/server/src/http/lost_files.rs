//! The handlers and JSON types of `/storage/files`.

use alluvium_proto::v1;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::storage::BucketPlace;
use super::{HandlerResult, answer};

/// Which data files to read, and where their backups are.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RepairFiles {
    /// Only those of this table and its history.
    table: Option<String>,
    /// Only those with these IDs.
    #[serde(default)]
    files: Vec<u64>,
    place: Option<BucketPlace>,
}

/// Which data files to read, and whether to discard the lost ones.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DiscardFiles {
    /// Only those of this table and its history.
    table: Option<String>,
    /// Only those with these IDs.
    #[serde(default)]
    files: Vec<u64>,
    /// That of a dry run. Without it, this is one.
    confirmation: Option<String>,
}

/// The result of a repair.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FilesRepaired {
    index: u64,
    /// The number of files that were read.
    checked: u64,
    /// The lost ones. Those with a source were put back.
    files: Vec<LostFile>,
}

/// What a discard has done, or would do.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FilesDiscarded {
    index: u64,
    /// False for a dry run.
    discarded: bool,
    files: Vec<LostFile>,
    /// What each table loses, and what to check first or afterwards.
    notices: Vec<String>,
    /// What must be resolved first.
    obstacles: Vec<String>,
    /// Set by a dry run that found lost files and no obstacle.
    confirmation: Option<String>,
}

/// A data file that is missing or corrupt.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct LostFile {
    file: u64,
    bucket: String,
    /// Its rows, including those that were deleted by key since it was written.
    rows: u64,
    /// The first log entry that wrote one of them.
    first_index: u64,
    /// The last such entry.
    last_index: u64,
    /// The known bounds of its key columns, or else of its clustering columns.
    key_ranges: Vec<String>,
    tables: Vec<FileUser>,
    /// Where an intact copy was found: `member`, `bucket`, `cache`, `rebuilt` or `backup`.
    source: Option<String>,
}

/// A table that uses a data file.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FileUser {
    table: String,
    /// Null for the main branch.
    branch: Option<String>,
    dropped: bool,
    /// False if only its history, or an unfinished write, uses the file.
    current: bool,
}

pub(super) async fn repair(call: Call) -> HandlerResult {
    let RepairFiles { table, files, place } = call.document()?;
    let (scope, place) = (Some(v1::FileScope { table, files }), place.map(Into::into));
    let v1::RepairFilesResponse { index, checked, files } =
        call.calls.repair_files(v1::RepairFilesRequest { scope, place }).await?;
    let files = files.into_iter().map(file_of).collect();
    Ok(answer(StatusCode::OK, index, &FilesRepaired { index, checked, files }))
}

pub(super) async fn discard(call: Call) -> HandlerResult {
    let DiscardFiles { table, files, confirmation } = call.document()?;
    let (caller, scope) = (call.caller()?, Some(v1::FileScope { table, files }));
    let request = v1::DiscardFilesRequest { caller, scope, confirmation };
    let v1::DiscardFilesResponse { index, discarded, files, notices, obstacles, confirmation } =
        call.calls.discard_files(request).await?;
    let files = files.into_iter().map(file_of).collect();
    let report = FilesDiscarded { index, discarded, files, notices, obstacles, confirmation };
    Ok(answer(StatusCode::OK, index, &report))
}

fn file_of(file: v1::LostFile) -> LostFile {
    let v1::LostFile { file, bucket, rows, first_index, last_index, key_ranges, tables, source } =
        file;
    let user_of = |v1::FileUser { table, branch, dropped, current }| FileUser {
        table,
        branch,
        dropped,
        current,
    };
    let tables = tables.into_iter().map(user_of).collect();
    LostFile { file, bucket, rows, first_index, last_index, key_ranges, tables, source }
}
