//! A dataset as a Delta Lake table, for engines that read the bucket directly.
//!
//! The table is derived from the state and written beside the data files that it lists. No query
//! reads it, and a lost one is written again. Invariant INV-O1: a version belongs to a log index,
//! and its rows are those that a query as of that index sees.

use std::collections::BTreeSet;

use alluvium_parquet::StreamedFile;
use alluvium_state_machine::record::FileRecord;
use alluvium_state_machine::{View, catalog};
use alluvium_storage::Bucket;
use alluvium_storage::layout::outside::DeltaLakeName;
use alluvium_types::{DatasetKey, FileId, LogIndex, Schema, SchemaVersion};
use arrow::array::RecordBatch;
use bytes::Bytes;

use crate::Error;
use crate::context::{FileContext, object_key};
use crate::projection::{Cut, HiddenRows, attested};

mod actions;
mod columns;
mod log;
mod manifest;
mod snapshot;
mod vector;
mod verify;
mod writer;

pub use manifest::is_manifest_of;
pub use verify::{DeltaLakeFinding, verify_delta_lake};
pub use writer::{DeltaLakeFormat, DeltaLakeWriter};

/// Versions that are kept, for readers that opened one of them.
const VERSIONS_KEPT: usize = 4;
/// The same with contiguous versions: a running query still needs their deletion vector files.
const CONTIGUOUS_VERSIONS_KEPT: usize = 32;

/// What other programs must know to read the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeletedRows {
    /// Deletion vectors: hidden rows are named beside the file that they are in.
    Vectors,
    /// Nothing: files are rewritten without them first.
    Rewritten,
}

/// What became of a table that was to be written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeltaLakeTable {
    /// It is there.
    At {
        /// The index whose rows it has.
        index: LogIndex,
        /// The columns.
        schema_version: SchemaVersion,
        /// The files that it lists.
        files: BTreeSet<FileId>,
    },
    /// The next version needs a later log index: unsealed rows are older than a file or than the
    /// schema, or the newest version already has this index.
    NeedsSeal,
    /// A file must be rewritten first, without rows that are hidden up to `cutoff`.
    NeedsCompaction {
        /// The file.
        file: FileId,
        /// The highest tombstone to fold.
        cutoff: LogIndex,
    },
}

/// Writes the table of a dataset with log indexes as versions: one [`DeltaLakeWriter::write`].
///
/// # Errors
/// As [`DeltaLakeWriter::write`].
pub async fn write_delta_lake(
    context: &FileContext,
    deleted: DeletedRows,
    known: &mut HiddenRows,
    versions: Vec<u64>,
    applied: &(dyn Fn() -> LogIndex + Sync),
) -> Result<DeltaLakeTable, Error> {
    let mut writer = DeltaLakeWriter::new(DeltaLakeFormat::LogIndexes(deleted));
    writer.hidden = std::mem::take(known);
    let table = writer.write(context, versions, applied).await;
    *known = writer.hidden;
    table
}

/// Deletes the table of a dataset that is no more; its data files are left alone.
///
/// # Errors
/// The bucket's; the same call again is safe.
pub async fn delete_delta_lake(bucket: &Bucket, dataset: DatasetKey) -> Result<(), Error> {
    let name = name_of(dataset);
    bucket.delete(name.last_checkpoint().path()).await?;
    delete(bucket, &name, list_versions(bucket, &name).await?).await?;
    Ok(bucket.clear(&name.vectors()).await?)
}

async fn delete(
    bucket: &Bucket,
    name: &DeltaLakeName,
    versions: impl IntoIterator<Item = u64>,
) -> Result<(), Error> {
    for version in versions {
        bucket.delete(name.checkpoint(version).path()).await?;
        bucket.delete(name.commit(version).path()).await?;
    }
    Ok(())
}

fn name_of(dataset: DatasetKey) -> DeltaLakeName {
    DeltaLakeName { dataset: dataset.id.uuid(), incarnation: dataset.incarnation.0 }
}

/// Returns the versions of a dataset's table that are there, ascending.
///
/// # Errors
/// The bucket's.
pub async fn delta_lake_versions(bucket: &Bucket, dataset: DatasetKey) -> Result<Vec<u64>, Error> {
    list_versions(bucket, &name_of(dataset)).await
}

/// Returns whether a table has a log whose newest version may let other programs write to it.
///
/// # Errors
/// The bucket's.
pub async fn is_delta_lake_writable(bucket: &Bucket, dataset: DatasetKey) -> Result<bool, Error> {
    let name = name_of(dataset);
    let Some(newest) = list_versions(bucket, &name).await?.pop() else { return Ok(false) };
    let commit = bucket.get(name.commit(newest).path()).await?;
    let snapshot = commit.as_deref().and_then(snapshot::Snapshot::parse);
    Ok(snapshot.is_none_or(|it| !actions::Features::of(&it.protocol).is_read_only))
}

async fn list_versions(bucket: &Bucket, name: &DeltaLakeName) -> Result<Vec<u64>, Error> {
    let listed = bucket.list_outside(&name.log()).await?;
    let mut versions: Vec<u64> = listed.iter().filter_map(|key| name.version(key)).collect();
    versions.sort_unstable();
    versions.dedup();
    Ok(versions)
}

/// Returns a file in which other programs would not find the columns as we do.
fn not_found_by_name(view: &dyn View, cut: &Cut, schema: &Schema) -> Result<Option<FileId>, Error> {
    for record in &cut.files {
        if record.schema_version == cut.dataset.schema_version {
            continue;
        }
        let key = cut.dataset.dataset;
        let own = catalog::schema(view, key, record.schema_version, LogIndex::MAX)?;
        if !columns::are_found_by_name(&own, schema) {
            return Ok(Some(record.file));
        }
    }
    Ok(None)
}

/// Returns a Parquet file of a few rows, for programs that are not ours.
fn file(rows: &RecordBatch) -> Result<Bytes, Error> {
    let written = StreamedFile::new(&rows.schema()).and_then(|mut file| {
        file.write(rows)?;
        file.finish()
    });
    written.map(Bytes::from).map_err(|source| Error::DeltaLake { source: Box::new(source) })
}

/// Returns the name that a file has in its directory.
fn file_name(dataset: DatasetKey, record: &FileRecord) -> String {
    let key = object_key(dataset, record.file, record.generation);
    key.filename().expect("a data file has a name").to_owned()
}

#[cfg(test)]
mod tests;
