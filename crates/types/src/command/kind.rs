//! The kinds of commands, and their names.

use bincode::{Decode, Encode};

/// The kinds of commands, for logs, metrics and `system.log`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[expect(missing_docs, reason = "each is the command of the same name")]
pub enum CommandKind {
    OpenSession,
    Register,
    Evolve,
    Stage,
    Append,
    Upsert,
    Tombstone,
    Seal,
    Compact,
    Attest,
    Expire,
    Swept,
    Drop,
    Checkpoint,
    Transaction,
    PutView,
    DropView,
    Access,
    Bucket,
    Keep,
    Blob,
    Maintenance,
}

impl CommandKind {
    /// Returns the kind's name in lower case, as `system.log` shows it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OpenSession => "open_session",
            Self::Register => "register",
            Self::Evolve => "evolve",
            Self::Stage => "stage",
            Self::Append => "append",
            Self::Upsert => "upsert",
            Self::Tombstone => "tombstone",
            Self::Seal => "seal",
            Self::Compact => "compact",
            Self::Attest => "attest",
            Self::Expire => "expire",
            Self::Swept => "swept",
            Self::Drop => "drop",
            Self::Checkpoint => "checkpoint",
            Self::Transaction => "transaction",
            Self::PutView => "put_view",
            Self::DropView => "drop_view",
            Self::Access => "access",
            Self::Bucket => "bucket",
            Self::Keep => "keep",
            Self::Blob => "blob",
            Self::Maintenance => "maintenance",
        }
    }
}
