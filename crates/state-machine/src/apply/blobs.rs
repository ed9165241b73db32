//! Blobs: objects that users store in buckets beside datasets.
//!
//! The proposer has written the bytes already. Invariant: a name refers to one object, whose hash
//! is known.

use alluvium_types::{Blob, BlobChange, Outcome, Rejection};

use crate::record::BlobRecord;
use crate::{Key, Table, catalog};

use super::buckets;
use super::draft::{Draft, Stop};

pub(super) fn apply(draft: &mut Draft<'_>, change: &BlobChange) -> Result<Outcome, Stop> {
    let BlobChange { bucket, name, blob } = change;
    Blob::check_name(name).map_err(|error| draft.illegal_value(&error))?;
    let key = Key::blob(bucket.as_str(), name);
    match blob {
        Some(blob) => {
            buckets::check_there(draft, bucket.as_str())?;
            let (blob, changed_at, changed_at_ms) = (blob.clone(), draft.index, draft.now_ms);
            draft.put(Table::Blob, key, &BlobRecord { blob, changed_at, changed_at_ms })?;
        }
        None => {
            if catalog::blob(draft.view(), bucket.as_str(), name)?.is_none() {
                let (bucket, name) = (bucket.clone(), name.clone());
                return Err(Rejection::BlobNotFound { bucket, name }.into());
            }
            draft.delete(Table::Blob, key);
        }
    }
    Ok(Outcome::BlobChanged)
}
