//! Garbage collection of the object of a file that nothing refers to any more.
//!
//! It deletes only the key that the record names, or the directory of a dataset that has left the
//! bucket, and so spares the objects of fenced or newer writers. Deletion is idempotent.

use alluvium_state_machine::record::SweepRecord;
use alluvium_storage::Bucket;
use alluvium_storage::layout::lance::lance_directory;
use alluvium_storage::layout::outside::DeltaLakeName;
use alluvium_types::{DatasetKey, FileId};

use crate::context::object_key;
use crate::error::Error;

/// Deletes the object of a file; one that is gone already is no error.
///
/// # Errors
/// The bucket failed; the same call again is safe.
///
/// # Panics
/// When `bucket` is not the one that the record names: a file there would be another one's.
pub async fn sweep(
    bucket: &Bucket,
    dataset: DatasetKey,
    file: FileId,
    record: &SweepRecord,
) -> Result<(), Error> {
    assert!(bucket.name() == record.bucket, "file {file} is to be deleted from {}", record.bucket);
    bucket.delete(&object_key(dataset, file, record.generation)).await?;
    Ok(())
}

/// Deletes everything that a bucket has of a dataset which was moved to another one, and what other programs read of it first.
///
/// # Errors
/// The bucket failed; the same call again is safe.
pub async fn leave(bucket: &Bucket, dataset: DatasetKey) -> Result<(), Error> {
    let name = DeltaLakeName { dataset: dataset.id.uuid(), incarnation: dataset.incarnation.0 };
    for directory in [lance_directory(name.dataset, name.incarnation), name.log(), name.directory()]
    {
        bucket.clear(&directory).await?;
    }
    Ok(())
}
