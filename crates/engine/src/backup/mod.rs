//! Online backups to a directory or an S3 bucket, and restores from them (ADR 0056).
//!
//! A backup is a snapshot, the data files that it refers to, and the log entries since the previous
//! backup. [`Node::back_up`](crate::Node::back_up) creates one. The functions here need no node.
//! [`Node::repair_files`](crate::Node::repair_files) puts single data files back.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_types::{BucketPlace, ErrorKind, LogIndex};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::config::Config;
use crate::error::{BackupFault, Error};
use crate::runtime::machine::{Machine, RealMachine};
pub use crate::tables::appender::loader::Definitions;
use destination::Destination;
use overlay::OverlaidMachine;
use repository::Repository;
use restore::{Built, Target};

mod coverage;
pub(crate) mod create;
mod destination;
mod detach;
mod discard;
mod files;
pub(crate) mod job;
pub(crate) mod lost_files;
pub(crate) mod manifest;
mod overlay;
mod prune;
mod repair;
mod repository;
mod restore;
mod staging;
mod state;
mod times;
mod verify;

pub use discard::Discarded;
pub use lost_files::{FileScope, FileUser, LostFile};
pub use prune::{Pruned, Retention};
pub use repair::Repaired;

/// When and where the leader creates backups.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Schedule {
    /// The location.
    pub place: BucketPlace,
    /// The interval.
    pub every: Duration,
    /// `None` keeps all backups.
    pub keep: Option<Retention>,
}

/// A complete backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backup {
    /// The last log entry in it.
    pub index: LogIndex,
    /// It has every write that was acknowledged before this time, in milliseconds since 1970.
    pub time_ms: u64,
    /// Every index from this one to `index` can be restored.
    pub restorable_from: LogIndex,
    /// The state digest at `index`.
    pub digest: String,
    /// The number of tables.
    pub tables: u64,
    /// The number of data files.
    pub files: u64,
    /// The size of its snapshot and data files, including those that other backups share.
    pub bytes: u64,
}

/// The result of creating a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Created {
    /// The backup.
    pub backup: Backup,
    /// The bytes that the location did not have yet.
    pub copied_bytes: u64,
    /// What the backup lacks.
    pub notices: Vec<String>,
}

/// The state to restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestorePoint {
    /// That of the newest backup.
    Newest,
    /// That after this log entry.
    Index(LogIndex),
    /// That at this time, in milliseconds since 1970.
    Time(u64),
}

/// The result of a restore.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restored {
    /// The ID of the new cluster.
    pub cluster_id: String,
    /// The last restored log entry.
    pub index: LogIndex,
    /// The state digest at `index`.
    pub digest: String,
    /// The number of tables.
    pub tables: u64,
    /// The number of data files.
    pub files: u64,
    /// What was changed after `index` to separate the new cluster from the old one.
    pub notices: Vec<String>,
}

/// The result of verifying a location.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verified {
    /// The number of backups.
    pub backups: u64,
    /// The number of distinct data files in them.
    pub files: u64,
    /// Each object that is missing or corrupt.
    pub problems: Vec<String>,
}

/// Returns the `file:` URL of a directory, which may be relative.
///
/// # Errors
/// If the path is empty.
pub fn directory_url(path: &Path) -> Result<String, Error> {
    let url = std::path::absolute(path).ok().and_then(|it| reqwest::Url::from_file_path(it).ok());
    let invalid = || fault(ErrorKind::InvalidArgument, format!("invalid directory {path:?}"));
    Ok(url.ok_or_else(invalid)?.into())
}

/// Returns the backups at a location, oldest first. One whose manifest is corrupt, or that lacks an
/// object, is logged and skipped. Only [`verify`] finds objects with wrong bytes.
///
/// # Errors
/// If the location cannot be read.
pub async fn list(place: &BucketPlace) -> Result<Vec<Backup>, Error> {
    let repository = Repository::open(&RealMachine::default(), place)?;
    coverage::list(&repository).boxed().await
}

/// Returns the time of the newest backup, without those that a clock has dated ahead.
pub(crate) async fn newest_time_ms(
    cx: &crate::context::Context,
    place: &BucketPlace,
) -> Result<Option<u64>, Error> {
    let names = Repository::open(cx.config.machine.as_ref(), place)?.names().await?;
    Ok(names.iter().map(|it| it.time_ms).rfind(|it| cx.clock.age_of(*it).is_some()))
}

/// Reads every backup at a location, and checks its hashes and its digest. It needs space for two
/// snapshots and the log of one backup in the system's temporary directory.
///
/// # Errors
/// If the location cannot be read or has no backup. Corruption is listed in the result.
pub fn verify(place: &BucketPlace) -> BoxFuture<'_, Result<Verified, Error>> {
    async move { verify::run(&Repository::open(&RealMachine::default(), place)?).await }.boxed()
}

/// Creates a single-node cluster with a new ID in [`Config::data_dir`], which must be new or empty.
///
/// # Errors
/// If no backup covers `to`, or an object is missing or corrupt. No data directory is left then.
pub fn restore<'a>(
    config: &'a Config,
    place: &'a BucketPlace,
    to: RestorePoint,
) -> BoxFuture<'a, Result<Restored, Error>> {
    async move { Ok(restore::run(config, place, to, Target::Local).await?.restored) }.boxed()
}

/// As [`restore`], with the data files of all tables in a new shared bucket of the name `bucket`
/// at `into`. That location must be empty, and is created if it is a directory.
///
/// # Errors
/// As [`restore`], or if `into` has objects, or overlaps the backups or a bucket of the original
/// cluster. After a failure during the copying, the same call continues it.
pub fn restore_into_bucket<'a>(
    config: &'a Config,
    place: &'a BucketPlace,
    to: RestorePoint,
    bucket: &'a str,
    into: &'a BucketPlace,
) -> BoxFuture<'a, Result<Restored, Error>> {
    Box::pin(async move {
        let destination = Destination::new(config, place, bucket, into)?;
        Ok(restore::run(config, place, to, Target::Bucket(&destination)).await?.restored)
    })
}

/// As [`restore`], for reading one table only: others may lack their files. Also returns the
/// table's definitions.
///
/// # Errors
/// As [`restore`], or if the table did not exist at that point.
pub fn extract_table<'a>(
    config: &'a Config,
    place: &'a BucketPlace,
    to: RestorePoint,
    table: &'a str,
) -> BoxFuture<'a, Result<(Restored, Definitions), Error>> {
    Box::pin(async move {
        let built = restore::run(config, place, to, Target::Table(table)).await?;
        Ok((built.restored, built.definitions))
    })
}

/// As [`extract_table`], but the data files stay in the backup. Changes `config`, so that a node
/// which is opened with it reads them there.
///
/// # Errors
/// As [`extract_table`]. A corrupt data file is found only when it is read.
pub fn mount_table<'a>(
    config: &'a mut Config,
    place: &'a BucketPlace,
    to: RestorePoint,
    table: &'a str,
) -> BoxFuture<'a, Result<(Restored, Definitions), Error>> {
    Box::pin(async move {
        let Built { restored, definitions, overlay } =
            restore::run(config, place, to, Target::TableInPlace(table)).await?;
        let machine = Arc::clone(&config.machine);
        config.machine = Arc::new(OverlaidMachine { machine, overlay });
        Ok((restored, definitions))
    })
}

/// Deletes old backups, and the objects that only they need.
///
/// # Errors
/// If the location is unusable, a snapshot to keep is corrupt, or the newest backup lacks an object.
pub fn prune(
    place: &BucketPlace,
    keep: Retention,
    is_dry_run: bool,
) -> BoxFuture<'_, Result<Pruned, Error>> {
    Box::pin(async move {
        let machine = RealMachine::default();
        Repository::open(&machine, place)?.some_names().await?;
        let repository = Repository::open_to_write(&machine, place)?;
        let (now_ms, scratch) = (machine.clock().wall_ms(), std::env::temp_dir());
        prune::Pruner::default().run(&repository, keep, now_ms, &scratch, is_dry_run).await
    })
}

/// Checks the form of a location, without contacting it.
///
/// # Errors
/// If it is neither a directory nor an S3 bucket.
pub fn check_place(place: &BucketPlace) -> Result<(), Error> {
    if !place.url.starts_with("s3://") && !place.url.starts_with("file:") {
        let message = "a backup location must be s3://BUCKET[/PREFIX] or file:///DIRECTORY";
        return Err(fault(ErrorKind::InvalidArgument, message.to_owned()));
    }
    Ok(place.validate()?)
}

fn fault(kind: ErrorKind, message: String) -> Error {
    BackupFault { kind, message, hint: None }.into()
}

fn fault_with_hint(kind: ErrorKind, message: String, hint: &'static str) -> Error {
    BackupFault { kind, message, hint: Some(hint) }.into()
}
