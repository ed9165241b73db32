//! What a caller can do about an error, where its message does not say it.
//!
//! A hint must name a command or a setting that exists.

use alluvium_types::Rejection;

use super::Error;
use crate::PlaceFault;

impl Error {
    /// Returns what the caller can do, where that is not plain from the message.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "most messages need no hint")]
    pub fn hint(&self) -> Option<String> {
        if let Self::DatasetNotFound { similar: Some(similar), .. } = self {
            return Some(format!("a dataset named {similar:?} exists"));
        }
        if let Self::Rejected(Rejection::SchemaConflict { name, .. }) = self {
            return Some(format!("compare with `alluvium dataset show {name}`"));
        }
        let fixed = match self {
            Self::Rejected(Rejection::ExpectedIndex { .. }) => "read it again, then decide",
            Self::BucketNotFound { .. } | Self::Rejected(Rejection::BucketNotFound { .. }) => {
                "`alluvium bucket add` adds one for all members; one of their settings must be said to each: --bucket NAME=s3://BUCKET[/PREFIX]"
            }
            Self::Place(PlaceFault::Unusable(source)) if is_of_another(source) => {
                "a bucket that was removed leaves its marker: if it is none of another cluster, add it under the name that it had, or delete the object _alluvium/bucket there"
            }
            Self::Invalid(alluvium_types::Error::BucketName { .. }) => {
                "up to 63 small letters, digits and dashes; `local` is each member's own"
            }
            Self::DirectoryLocked { .. } => {
                "a running server has it: connect to that server, or stop it first"
            }
            Self::NotFounded { .. } => {
                "say --join HOST:PORT; `alluvium cluster init` makes the first node of a new cluster"
            }
            Self::Member { .. } | Self::Raft(alluvium_raft::Error::OtherMembership) => {
                "serve it with --peer ADDRESS, and connect to that server"
            }
            Self::NodeRuns { .. } => {
                "end the other process, or remove this directory: a member is never copied"
            }
            Self::OlderLog { .. } => {
                "a member is replaced and never restored: remove it, and join with an empty directory"
            }
            Self::CopyLeaves { .. } => {
                "try again when `alluvium status` of those that stay shows no files_missing; their job errors say what is in the way"
            }
            Self::RowsLost { .. } => {
                "load it again under another name, and drop it: `alluvium status` says what is lost"
            }
            Self::FormatTooOld { .. } => {
                "start every member with this release, or remove those that are gone for good"
            }
            Self::PartLost { .. } => "it took no effect: send it again under a new number",
            Self::Backlog { .. } => "look at the job errors of `alluvium status`; rows are safe",
            _ => return None,
        };
        Some(fixed.to_owned())
    }
}

fn is_of_another(error: &alluvium_storage::Error) -> bool {
    matches!(error, alluvium_storage::Error::WrongBucket { .. })
}
