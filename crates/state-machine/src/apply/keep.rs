//! The `Keep` command: the location of a dataset's files, and whether they are pinned in memory.
//!
//! The proposer of a move has verified the copies, or else each node fetches its own. Invariants:
//! an attested file is at its dataset's location, or readable at the previous one; a dataset never
//! returns to a shared location, because a former leader may still be deleting there. So each move
//! into a shared bucket generates a new location.

use alluvium_types::{
    BucketName, DatasetKey, Keep, KeepChange, LogIndex, MoveFault, Outcome, Rejection, bucket_of,
};

use crate::record::{KeepRecord, LeavesRecord};
use crate::view::Effect;
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};
use super::{buckets, register};

pub(super) fn apply(draft: &mut Draft<'_>, command: &Keep) -> Result<Outcome, Stop> {
    let dataset = command.dataset;
    let kept = catalog::kept(draft.view(), dataset)?;
    let changed = match &command.change {
        KeepChange::Move { bucket, files } => {
            let Some(changed) = moved(draft, dataset, kept, bucket, *files)? else {
                return Ok(Outcome::Kept);
            };
            draft.effect(Effect::Sweep { dataset });
            changed
        }
        KeepChange::Left => {
            // A dropped dataset, too: its files are deleted after it ended.
            if catalog::dataset(draft.view(), dataset, LogIndex::MAX)?.is_none() {
                return Err(Rejection::DatasetNotFound { dataset }.into());
            }
            KeepRecord { leaves: None, ..kept }
        }
        KeepChange::Detach => {
            draft.stored_dataset(dataset)?;
            KeepRecord { bucket: Some("local".to_owned()), leaves: None, ..kept }
        }
        KeepChange::Pin { is_pinned } => {
            draft.live_dataset(dataset)?;
            KeepRecord { is_pinned: *is_pinned, ..kept }
        }
    };
    draft.put(Table::Keep, Key::dataset(dataset), &changed)?;
    Ok(Outcome::Kept)
}

/// Returns how a dataset is kept after its move; nothing when it is there already.
fn moved(
    draft: &Draft<'_>,
    dataset: DatasetKey,
    kept: KeepRecord,
    bucket: &str,
    files: u128,
) -> Result<Option<KeepRecord>, Stop> {
    register::check_bucket(bucket).map_err(|error| draft.illegal_value(&error))?;
    let record = draft.live_dataset(dataset)?;
    if record.bucket == bucket {
        return Ok(None);
    }
    buckets::check_there(draft, bucket_of(bucket))?;
    let refused = |reason| Err(Rejection::NotMovable { reason }.into());
    if kept.leaves.is_some() {
        return refused(MoveFault::Leaving);
    }
    if kept.past.iter().any(|past| past == bucket) {
        return refused(MoveFault::Returning);
    }
    if catalog::shares_files(draft.view(), dataset)? {
        return refused(MoveFault::Shared);
    }
    if catalog::files_hash(draft.view(), dataset)? != files {
        return refused(MoveFault::Changed);
    }
    let mut past = kept.past;
    if record.bucket.parse::<BucketName>().is_ok() {
        past.push(record.bucket.clone());
    }
    let leaves = Some(LeavesRecord { bucket: record.bucket, since: draft.index });
    Ok(Some(KeepRecord { bucket: Some(bucket.to_owned()), leaves, past, ..kept }))
}
