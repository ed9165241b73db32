//! The data files of a state, and copying them within a memory bound.

use alluvium_materialize::file_key;
use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::memory::scaled;
use alluvium_types::{DatasetKey, FileDigest, LogIndex};
use futures::StreamExt as _;
use futures::future::{self, BoxFuture};
use futures::stream::FuturesUnordered;
use object_store::path::Path;

use super::manifest::Object;
use crate::error::Error;
use crate::holders;

const COPIES_MAX: usize = 8;
/// The bytes of files in memory at once, unless one file is larger.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// An attested file, live or kept for reads of the past.
#[derive(Debug, Clone)]
pub(super) struct DataFile {
    pub(super) dataset: DatasetKey,
    pub(super) table: String,
    pub(super) bucket: String,
    pub(super) key: Path,
    pub(super) digest: FileDigest,
}

/// The size of a file, and the work on it, which returns a number of bytes.
pub(super) type Transfer<'a> = (u64, BoxFuture<'a, Result<u64, Error>>);

impl DataFile {
    pub(super) fn object(&self) -> Object {
        object_of(&self.digest)
    }

    pub(super) fn description(&self) -> String {
        format!("a data file of table {:?}", self.table)
    }
}

/// Returns the object under which a backup has a data file.
pub(super) fn object_of(digest: &FileDigest) -> Object {
    let blake3 = blake3::Hash::from_bytes(digest.blake3).to_string();
    Object { blake3, bytes: digest.len_bytes }
}

pub(super) fn data_files(view: &dyn View) -> Result<Vec<DataFile>, Error> {
    files_of(view, holders::tables(view)?)
}

pub(super) fn files_of(
    view: &dyn View,
    tables: Vec<DatasetRecord>,
) -> Result<Vec<DataFile>, Error> {
    let mut files = Vec::new();
    for table in tables {
        for record in catalog::files(view, table.dataset, LogIndex::MAX)? {
            files.extend(record.attested().map(|attested| DataFile {
                dataset: table.dataset,
                table: table.name.to_string(),
                bucket: table.bucket.clone(),
                key: file_key(table.dataset, &record),
                digest: attested.digest.clone(),
            }));
        }
    }
    // Clones share files.
    let mut seen = std::collections::BTreeSet::new();
    files.retain(|file| seen.insert(file.key.clone()));
    Ok(files)
}

/// Runs transfers concurrently until one fails, and sums their results.
pub(super) async fn run_transfers(transfers: Vec<Transfer<'_>>) -> Result<u64, Error> {
    let (mut waiting, mut running) = (transfers.into_iter(), FuturesUnordered::new());
    let (mut in_memory, mut total) = (0, 0);
    loop {
        let next = waiting.as_slice().first().map(|(bytes, _)| *bytes);
        let fits = next.is_some_and(|bytes| {
            running.is_empty() || in_memory + bytes <= scaled(BYTES_MAX) as u64
        });
        if fits && running.len() < COPIES_MAX {
            let (bytes, transfer) = waiting.next().expect("it was just seen");
            in_memory += bytes;
            running.push(future::join(future::ready(bytes), transfer));
            continue;
        }
        let Some((bytes, result)) = running.next().await else { return Ok(total) };
        in_memory -= bytes;
        match result {
            Ok(bytes) => total += bytes,
            Err(error) => {
                // A cancelled write would go on in the background, while the caller cleans up.
                while running.next().await.is_some() {}
                return Err(error);
            }
        }
    }
}
