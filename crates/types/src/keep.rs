//! Commands for the location and pinning of a dataset's files, and for blobs.
//!
//! The log only identifies files; their bytes are in a bucket. A name that passes
//! [`Blob::check_name`] has no segment that leads to a parent directory.

use bincode::{Decode, Encode};

use crate::limits::BLOB_NAME_BYTES_MAX;
use crate::{BucketName, DatasetKey, Error};

/// Changes how a dataset is kept.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Keep {
    /// The dataset.
    pub dataset: DatasetKey,
    /// What changes.
    pub change: KeepChange,
}

/// What changes of how a dataset is kept.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum KeepChange {
    /// Its files are in another bucket from now on.
    Move {
        /// The new location: the bucket, or [`location_in`] it.
        bucket: String,
        /// A hash over the files that are known to be there, or that each node will fetch.
        files: u128,
    },
    /// None of its files is in the bucket any more that it was moved from.
    Left,
    /// Each node keeps its files in memory, or does not.
    Pin {
        /// Whether it does.
        is_pinned: bool,
    },
    /// Records that a restore has put its files into the bucket `local`. Unlike a move, it applies
    /// to tables that share files, because a restore detaches them all.
    Detach,
}

/// Changes what users keep in a bucket under a name.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BlobChange {
    /// The bucket.
    pub bucket: BucketName,
    /// The name.
    pub name: String,
    /// What is there from now on, if anything.
    pub blob: Option<Blob>,
}

/// Bytes that users keep in a bucket. They were put there before the log hears of them.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Blob {
    /// Names the object in the bucket; drawn anew for each put, so that none is ever replaced.
    pub id: u128,
    /// How many bytes.
    pub len_bytes: u64,
    /// BLAKE3 of them.
    pub blake3: [u8; 32],
}

impl Blob {
    /// Refuses a name that is too long, or means another one on some systems.
    ///
    /// # Errors
    /// [`Error::BlobName`].
    pub fn check_name(name: &str) -> Result<(), Error> {
        let refused = |reason| Err(Error::BlobName { reason });
        if name.is_empty() || BLOB_NAME_BYTES_MAX < name.len() {
            return refused("it has 1 to 1,024 bytes");
        }
        if name.contains(char::is_control) {
            return refused("it has no control characters");
        }
        if name.split('/').any(|part| matches!(part, "" | "." | "..")) {
            return refused("no part of it between slashes is empty, \".\" or \"..\"");
        }
        Ok(())
    }
}

/// Returns a new location within a bucket, for a dataset that moves there. Each attempt passes
/// another `random` number.
#[must_use]
pub fn location_in(bucket: &str, random: u64) -> String {
    format!("{bucket}/{random:016x}")
}

/// Returns the bucket that a location is in: itself, or what [`location_in`] was given.
#[must_use]
pub fn bucket_of(location: &str) -> &str {
    location.split_once('/').map_or(location, |(bucket, _)| bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_location_says_in_which_bucket_it_is_and_is_no_name_of_one() {
        let location = location_in("lake", 0xabc);
        assert_eq!((location.as_str(), bucket_of(&location)), ("lake/0000000000000abc", "lake"));
        assert_eq!(bucket_of("local"), "local");
        location.parse::<BucketName>().expect_err("nobody can call a bucket so");
    }

    #[test]
    fn a_name_that_is_endless_or_goes_up_is_refused() {
        for name in ["a", "a/b.csv", "Über uns/2024 (1).pdf", ".hidden", "a/..b"] {
            Blob::check_name(name).expect(name);
        }
        Blob::check_name(&"n".repeat(BLOB_NAME_BYTES_MAX)).expect("the limit itself is legal");
        let long = "n".repeat(BLOB_NAME_BYTES_MAX + 1);
        for name in ["", "/a", "a/", "a//b", "a/../b", "..", "a/.", "a\nb", "a\0", &long] {
            let refused = Blob::check_name(name).expect_err(name);
            assert!(refused.to_string().starts_with("invalid object name"), "{refused}");
        }
    }
}
