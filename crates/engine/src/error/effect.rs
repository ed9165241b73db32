//! Whether a failed request may still have taken effect.

use alluvium_state_machine::ViewError;
use alluvium_types::{ErrorKind, LogIndex};

use super::Error;

impl Error {
    /// Returns whether the call failed before anything was proposed, so that it can never take
    /// effect: there was no leader, no capacity or too few copies, or rows are lost.
    #[must_use]
    pub fn is_before_the_log(&self) -> bool {
        use alluvium_raft::Error as Raft;
        matches!(
            self,
            Self::Place(_)
                | Self::Search(_)
                | Self::Import { .. }
                | Self::Backup(_)
                | Self::Backlog { .. }
                | Self::Contended { .. }
                | Self::Overtaken { .. }
                | Self::UploadAborted
                | Self::CopyLeaves { .. }
                | Self::RowsLost { .. }
                | Self::PartLost { .. }
                | Self::Raft(
                    Raft::NotLeader { .. }
                        | Raft::Unavailable
                        | Raft::LeaderBusy { .. }
                        | Raft::Removed { .. }
                )
        )
    }

    /// Makes an error retryable if an expiry took the index `at`, which the caller did not choose.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other error is about the floor")]
    pub(crate) fn overtaken_at(self, at: LogIndex) -> Self {
        match self {
            Self::Query(alluvium_query::Error::BelowFloor { dataset, asked, floor })
            | Self::View(ViewError::BelowFloor { dataset, asked, floor })
                if asked == at =>
            {
                Self::Overtaken { dataset, floor }
            }
            other => other,
        }
    }

    /// Returns the error of a later part of a call whose first entry is committed: that nothing happened is no longer so.
    pub(crate) fn after_an_entry(self) -> Self {
        if self.is_before_the_log() {
            return Self::Raft(alluvium_raft::Error::Ambiguous);
        }
        if self.had_no_effect() { Self::Begun { source: Box::new(self) } } else { self }
    }

    /// Returns whether a call of one entry that failed with this error certainly changed nothing.
    pub(crate) fn had_no_effect(&self) -> bool {
        match self.kind() {
            ErrorKind::InvalidArgument
            | ErrorKind::NotFound
            | ErrorKind::Conflict
            | ErrorKind::Precondition
            | ErrorKind::Unauthenticated
            | ErrorKind::PermissionDenied
            | ErrorKind::ResourceExhausted
            | ErrorKind::StorageFull => true,
            ErrorKind::Unavailable
            | ErrorKind::DeadlineExceeded
            | ErrorKind::Corrupt
            | ErrorKind::OutOfRange
            | ErrorKind::Internal => self.is_before_the_log(),
        }
    }
}
