//! What the rescue bucket must have a copy of, and how much of that it lacks.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_materialize::file_key;
use alluvium_state_machine::{View, catalog};
use alluvium_storage::Copies;
use alluvium_types::{Blob, DatasetKey, FileId, LogIndex, bucket_of};
use object_store::path::Path;

use crate::buckets::blob_chunks;
use crate::buckets::blobs::places;
use crate::error::Error;
use crate::store::bucket_registry::BucketRegistry;

/// The most objects for which a scrape of the metrics counts a known backlog again.
#[cfg(not(simulation))]
const SCRAPED_OBJECTS_MAX: u64 = 10_000;

/// An object that must have a copy.
#[derive(Debug, Clone)]
pub(super) struct RequiredCopy {
    pub(super) bucket: Arc<str>,
    pub(super) len_bytes: u64,
    pub(super) content: Content,
}

#[derive(Debug, Clone)]
pub(super) enum Content {
    File(DatasetKey, FileId),
    Blob(Blob),
}

/// Returns the backlog, or `None` if there is no rescue bucket. It is counted on the current state,
/// because the mirror's own count lacks what was written since its last round.
#[cfg(not(simulation))]
pub(crate) fn current(buckets: &BucketRegistry) -> Option<Copies> {
    let noted = buckets.copies()?;
    let counted = recount(buckets, &noted);
    let problem = |error| Some(crate::error::error_chain(&error));
    Some(counted.unwrap_or_else(|error| Copies { problem: problem(error), ..noted }))
}

/// As [`current`], but returns the mirror's last count if that shows a backlog and counting would
/// take long. Zero is always counted on the current state, and is left out if that fails.
#[cfg(not(simulation))]
pub(crate) fn for_metrics(buckets: &BucketRegistry) -> Option<Copies> {
    let noted = buckets.copies()?;
    if SCRAPED_OBJECTS_MAX < noted.objects && 0 < noted.missing {
        return Some(noted);
    }
    recount(buckets, &noted).ok()
}

#[cfg(not(simulation))]
fn recount(buckets: &BucketRegistry, noted: &Copies) -> Result<Copies, Error> {
    let (copies, _) = count(buckets, &noted.bucket)?;
    let behind_ms = if copies.missing == 0 { 0 } else { noted.behind_ms };
    Ok(Copies { behind_ms, problem: noted.problem.clone(), ..copies })
}

/// Counts the required copies, and returns those that are not known to exist.
pub(super) fn count(
    buckets: &BucketRegistry,
    rescue: &str,
) -> Result<(Copies, BTreeMap<Path, RequiredCopy>), Error> {
    let mut required = required_copies(buckets.view(), rescue)?;
    let size = |all: &BTreeMap<Path, RequiredCopy>| {
        (all.len() as u64, all.values().map(|it| it.len_bytes).sum::<u64>())
    };
    let (objects, bytes) = size(&required);
    if let Some((changed_at, _)) = buckets.rescue()?
        && let Some(listing) = buckets.listing().as_ref().filter(|it| it.is_of(rescue, changed_at))
    {
        required.retain(|key, it| listing.lengths.get(key) != Some(&it.len_bytes));
    }
    let ((missing, missing_bytes), bucket) = (size(&required), rescue.to_owned());
    Ok((Copies { bucket, objects, bytes, missing, missing_bytes, ..Copies::default() }, required))
}

/// Returns the attested files and the user objects of all other buckets.
pub(super) fn required_copies(
    view: &dyn View,
    rescue: &str,
) -> Result<BTreeMap<Path, RequiredCopy>, Error> {
    let mut all = BTreeMap::new();
    for dataset in catalog::stored(view)? {
        if bucket_of(&dataset.bucket) == rescue {
            continue;
        }
        let (key, bucket) = (dataset.dataset, Arc::<str>::from(dataset.bucket));
        for record in catalog::files(view, key, LogIndex::MAX)? {
            let Some(attested) = record.attested() else { continue };
            let len_bytes = attested.digest.len_bytes;
            let content = Content::File(key, record.file);
            let one = RequiredCopy { bucket: Arc::clone(&bucket), len_bytes, content };
            all.insert(file_key(key, &record), one);
        }
    }
    for (name, bucket) in places(view)? {
        if bucket.as_ref() == rescue {
            continue;
        }
        for (_, record) in catalog::blobs(view, &name, "", usize::MAX)? {
            for (key, len_bytes) in blob_chunks::objects_of(&record.blob) {
                let (bucket, content) = (Arc::clone(&bucket), Content::Blob(record.blob.clone()));
                all.insert(key, RequiredCopy { bucket, len_bytes, content });
            }
        }
    }
    Ok(all)
}
