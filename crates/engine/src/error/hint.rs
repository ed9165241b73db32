//! Hints: what the user can do about an error.

use alluvium_types::{DefinitionFault, ErrorKind, Rejection};

use super::{Error, PlaceFault};

impl Error {
    /// Returns advice for the caller, if the message does not make it obvious.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "most messages need no hint")]
    pub fn hint(&self) -> Option<String> {
        if let Self::DatasetNotFound { similar: Some(similar), .. } = self {
            return Some(format!("did you mean {similar:?}?"));
        }
        if let Self::Rejected(Rejection::SchemaConflict { name, .. }) = self {
            return Some(format!(
                "run `alluvium dataset show {name}` to see the current schema and options"
            ));
        }
        let fixed = match self {
            Self::Rejected(Rejection::ExpectedIndex { .. }) | Self::WriteConflict { .. } => {
                "the table was changed concurrently; read it again before you retry"
            }
            Self::Rejected(Rejection::SchemaVersion { .. }) => {
                "the columns of the table were changed concurrently; retry the write"
            }
            Self::Rejected(Rejection::Definition(DefinitionFault::WrongVersion(_))) => {
                "the head includes the earlier rows of this write, so sort those of a stream by version"
            }
            Self::Rejected(Rejection::LanceColumn { .. }) => {
                "rename or replace the column, or use the table with lance = 'off'"
            }
            Self::BucketNotFound { .. } | Self::Rejected(Rejection::BucketNotFound { .. }) => {
                "`alluvium bucket list` shows the buckets; add one with `alluvium bucket add`, or start every member with --bucket NAME=s3://BUCKET[/PREFIX]"
            }
            Self::Place(PlaceFault::Unusable(source)) if is_of_another(source) => {
                "a removed bucket leaves its marker behind; unless another cluster uses this location, add it under its former name or delete the object _alluvium/bucket there"
            }
            Self::Invalid(alluvium_types::Error::BucketName { .. }) => {
                "use up to 63 lowercase letters, digits and dashes; the name `local` is reserved"
            }
            Self::DirectoryLocked { .. } => {
                "connect to the running server with --connect, or stop it first"
            }
            Self::NotFounded { .. } => {
                "use --join HOST:PORT to join a cluster, or `alluvium cluster init` to bootstrap a new one"
            }
            Self::Member { .. } | Self::Raft(alluvium_raft::Error::OtherMembership) => {
                "start a server on it with --peer ADDRESS and connect to that server"
            }
            Self::NodeRuns { .. } => {
                "stop the other process or delete this directory; never run a copy of a member's data directory"
            }
            Self::OlderLog { .. } => {
                "a member cannot be restored from a copy; remove it from the cluster and join again with an empty directory"
            }
            Self::CopyLeaves { .. } => {
                "retry when `alluvium status` shows no files_missing on the remaining nodes; their job errors show the cause"
            }
            Self::RowsLost { .. } => {
                "`alluvium status` shows what was lost; reload the data under another name and drop this table"
            }
            Self::FormatTooOld { .. } => {
                "upgrade every member to this release, or remove members that are permanently down"
            }
            Self::LogMissing { .. } => {
                "if the log is lost, replace the member (`alluvium cluster remove`), or use `alluvium backup restore`"
            }
            Self::Unmeasured { .. } => {
                "see `alluvium status`; on a single node, save your tables with `alluvium export` before you restart it"
            }
            Self::Import { hint, .. } => (*hint)?,
            Self::Backup(fault) => fault.hint?,
            Self::PartLost { .. } => "the write had no effect; retry it with a new sequence number",
            Self::Backlog { .. } => "no rows are lost; check the job errors in `alluvium status`",
            _ => self.incident_hint()?,
        };
        Some(fixed.to_owned())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most errors are no incident")]
    fn incident_hint(&self) -> Option<&'static str> {
        Some(match self {
            Self::Raft(alluvium_raft::Error::Unavailable) => {
                "`alluvium cluster status` shows which members respond; `alluvium sql --local` reads without a quorum"
            }
            Self::Rejected(Rejection::LastAdmin { .. }) => {
                "one administrator must keep a secret that does not expire"
            }
            Self::Query(alluvium_query::Error::Memory { .. }) => {
                "--memory and --query-memory set the limits of a node"
            }
            Self::Raft(alluvium_raft::Error::Quarantined) => {
                "use another member, and run `alluvium cluster reinstall` on this one"
            }
            Self::DiskFull { .. } | Self::Raft(alluvium_raft::Error::LeaderFull { .. }) => {
                "`alluvium status` names the full disks; add space, or free some with `alluvium expire`"
            }
            _ if self.kind() == ErrorKind::Corrupt => {
                "`alluvium verify` lists the corruption, and repairs what has an intact copy; `alluvium file repair` also takes data files from a backup"
            }
            _ if alluvium_storage::Error::find_in(self)
                .is_some_and(alluvium_storage::Error::is_transient) =>
            {
                "`alluvium bucket list` shows the state of each bucket"
            }
            _ => return None,
        })
    }
}

fn is_of_another(error: &alluvium_storage::Error) -> bool {
    matches!(error, alluvium_storage::Error::WrongBucket { .. })
}
