//! Buckets and their locations.
//!
//! The proposer has checked that a bucket is reachable. Invariant: a bucket cannot be dropped while
//! it holds a dataset's files, including those that await deletion.

use alluvium_types::limits::BUCKETS_MAX;
use alluvium_types::{
    BucketChange, BucketName, BucketPlace, DatasetName, Outcome, Rejection, bucket_of,
};

use crate::record::BucketRecord;
use crate::{Key, Table, catalog};

use super::draft::{Draft, Stop};

/// Datasets that a refusal names.
const NAMED_MAX: usize = 8;

pub(super) fn apply(draft: &mut Draft<'_>, change: &BucketChange) -> Result<Outcome, Stop> {
    let (name, place) = match change {
        BucketChange::Rescue { name } => return rescue(draft, name.as_ref()),
        BucketChange::Put { name, place, replaces } => (name, Some((place, *replaces))),
        BucketChange::Drop { name } => (name, None),
    };
    let found = catalog::bucket(draft.view(), name.as_str())?;
    let is_new = found.is_none();
    let before = found.and_then(|record| record.place);
    let place = match place {
        Some((place, replaces)) => {
            place.validate().map_err(|error| draft.illegal_value(&error))?;
            if before.as_ref() == Some(place) {
                return Ok(Outcome::BucketsChanged);
            }
            if before.is_some() && !replaces {
                return Err(Rejection::BucketExists { name: name.clone() }.into());
            }
            // A file that is put while its bucket moves would be left behind.
            // So would those of a bucket of the settings whose name one in memory takes.
            if before.map_or(place.is_memory(), |before| !is_same_place(&before, place)) {
                check_unused(draft, name)?;
            }
            check_alone(draft, name, place)?;
            if is_new && BUCKETS_MAX <= catalog::buckets(draft.view())?.len() {
                return Err(draft.illegal("there were 1,024 names of buckets already"));
            }
            Some(place.clone())
        }
        None => {
            if before.is_none() {
                return Err(Rejection::BucketNotFound { name: name.to_string() }.into());
            }
            check_unused(draft, name)?;
            None
        }
    };
    let record = BucketRecord { place, changed_at: draft.index };
    draft.put(Table::Bucket, Key::bucket(name.as_str()), &record)?;
    Ok(Outcome::BucketsChanged)
}

/// Names the bucket that has a copy of what is in the others.
fn rescue(draft: &mut Draft<'_>, name: Option<&BucketName>) -> Result<Outcome, Stop> {
    let Some(name) = name else {
        draft.delete(Table::Rescue, Key::empty());
        return Ok(Outcome::BucketsChanged);
    };
    let found = catalog::bucket(draft.view(), name.as_str())?;
    let Some(place) = found.and_then(|found| found.place) else {
        return Err(Rejection::BucketNotFound { name: name.to_string() }.into());
    };
    if place.is_memory() {
        return Err(draft.illegal("a bucket in memory keeps no copies of others"));
    }
    draft.put(Table::Rescue, Key::empty(), &name.to_string())?;
    Ok(Outcome::BucketsChanged)
}

/// Refuses a second name for a place, and a place within another: the files of the one would be strangers to the other.
fn check_alone(draft: &Draft<'_>, name: &BucketName, place: &BucketPlace) -> Result<(), Stop> {
    for (other, record) in catalog::buckets(draft.view())? {
        let Some(its) = record.place.filter(|_| other != *name) else { continue };
        if is_same_place(&its, place) && !place.is_memory() {
            return Err(draft.illegal(&format!("bucket \"{other}\" is at that place")));
        }
        if its.is_nested_with(place) {
            let reason = format!("bucket \"{other}\" is within that place, or around it");
            return Err(draft.illegal(&reason));
        }
    }
    Ok(())
}

fn is_same_place(one: &BucketPlace, other: &BucketPlace) -> bool {
    let address = |place: &BucketPlace| place.url.trim_end_matches('/').to_owned();
    address(one) == address(other) && one.endpoint == other.endpoint
}

/// Refuses a bucket that was removed for a dataset that is to be made. One that the log never heard of is in the settings of the
/// nodes.
pub(super) fn check_there(draft: &Draft<'_>, name: &str) -> Result<(), Stop> {
    match catalog::bucket(draft.view(), name)? {
        Some(record) if record.place.is_none() => {
            Err(Rejection::BucketNotFound { name: name.to_owned() }.into())
        }
        Some(_) | None => Ok(()),
    }
}

fn check_unused(draft: &Draft<'_>, name: &BucketName) -> Result<(), Stop> {
    if catalog::rescue(draft.view())?.as_ref() == Some(name) {
        return Err(Rejection::BucketProtected { name: name.clone() }.into());
    }
    if let Some((blob, _)) = catalog::blobs(draft.view(), name.as_str(), "", 1)?.pop() {
        return Err(Rejection::BucketHasBlobs { name: name.clone(), blob }.into());
    }
    let is_it = |location: &str| bucket_of(location) == name.as_str();
    let all = catalog::stored(draft.view())?.into_iter();
    let in_it = all.filter(|dataset| is_it(&dataset.bucket)).map(|dataset| dataset.name);
    let datasets: Vec<DatasetName> = in_it.take(NAMED_MAX).collect();
    let mut left = catalog::sweepable(draft.view())?.into_iter();
    let is_left = catalog::leaving(draft.view())?.iter().any(|(_, it)| is_it(&it.bucket));
    let is_to_sweep = left.any(|(_, _, file)| is_it(&file.bucket));
    if datasets.is_empty() && !is_left && !is_to_sweep {
        return Ok(());
    }
    Err(Rejection::BucketInUse { name: name.clone(), datasets }.into())
}
