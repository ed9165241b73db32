//! The handler and JSON types of `/backups`.

use alluvium_proto::v1;
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::call::Call;
use super::monitoring_types::utc;
use super::storage::BucketPlace;
use super::{HandlerResult, answer};

/// Where to write a backup.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CreateBackup {
    place: BucketPlace,
}

/// A complete backup.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BackupCreated {
    /// The last log entry in it.
    index: u64,
    /// It has every write that was acknowledged before this time.
    time: Option<String>,
    /// Every index from this one to `index` can be restored.
    restorable_from: u64,
    /// The state digest at `index`.
    digest: String,
    tables: u64,
    files: u64,
    /// The size of its snapshot and data files, including those that other backups share.
    bytes: u64,
    /// The bytes that the location did not have yet.
    copied_bytes: u64,
    /// What it lacks.
    notices: Vec<String>,
}

pub(super) async fn create(call: Call) -> HandlerResult {
    let CreateBackup { place } = call.document()?;
    let request = v1::CreateBackupRequest { place: Some(place.into()) };
    let backup = call.calls.create_backup(request).await?;
    let created = BackupCreated {
        index: backup.index,
        time: utc(backup.time_ms),
        restorable_from: backup.restorable_from,
        digest: backup.digest,
        tables: backup.tables,
        files: backup.files,
        bytes: backup.bytes,
        copied_bytes: backup.copied_bytes,
        notices: backup.notices,
    };
    Ok(answer(StatusCode::OK, created.index, &created))
}
