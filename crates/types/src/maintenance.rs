//! Maintenance commands: the cluster format, large uploads, table settings, paused jobs, indexes,
//! profiles and tags.
//!
//! They need entry format 8, the Lance setting, indexes and profiles 9, tags 11, and reservations,
//! holds, files by reference, allocations and locks 14. The order of variants and fields is part of the format.

use bincode::{Decode, Encode};

use crate::{
    AttestIn, DatasetKey, IndexChange, LogIndex, NewIndex, ProfileChange, SchemaVersion, UploadId,
};

/// A command that changes how data is stored or maintained, and never which rows a table has.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Maintenance {
    /// Raises the cluster format. The leader proposes it once every member reads that format.
    RaiseFormat {
        /// The new format.
        format: u16,
    },
    /// Plans a data file for the parts of an append that no file covers, so that they can leave
    /// the log. The file is invisible until the append commits.
    SealUpload {
        /// The dataset.
        dataset: DatasetKey,
        /// The upload.
        upload: UploadId,
    },
    /// Discards an upload with its files. Does nothing if there is no such upload.
    AbortUpload {
        /// The dataset.
        dataset: DatasetKey,
        /// The upload.
        upload: UploadId,
        /// The index at which the aborting attempt sent its first part. An upload that a retry has
        /// taken over since then is kept. [`LogIndex::MAX`] aborts unconditionally.
        begun_at: LogIndex,
    },
    /// Changes settings of a table.
    SetPolicy {
        /// The dataset.
        dataset: DatasetKey,
        /// The settings, applied in order.
        settings: Vec<PolicySetting>,
    },
    /// Records the time of this index, and expires the history that is older than the table's
    /// retention. Unlike `Expire`, it conflicts with no conditional write.
    EnforceRetention {
        /// The dataset.
        dataset: DatasetKey,
    },
    /// Pauses or resumes a periodic job on all members.
    PauseJob {
        /// The name of the job.
        job: String,
        /// Whether it is paused from now on.
        is_paused: bool,
    },
    /// Defines an index, and turns Lance on to store it.
    CreateIndex {
        /// The dataset.
        dataset: DatasetKey,
        /// The definition.
        index: NewIndex,
    },
    /// Changes or drops an index.
    AlterIndex {
        /// The dataset.
        dataset: DatasetKey,
        /// The index.
        name: String,
        /// What changes.
        change: IndexChange,
    },
    /// Changes the search profiles.
    Profile(ProfileChange),
    /// Names a log index, and keeps the history of all tables from there on.
    CreateTag {
        /// The tag.
        name: String,
        /// The index; `None` for that of this entry.
        index: Option<LogIndex>,
    },
    /// Drops a tag.
    DropTag {
        /// The tag.
        name: String,
    },
    /// Opens an upload of rows whose table, or whose columns, a transaction has yet to commit. They
    /// are staged under [`crate::SchemaVersion::provisional`], and can be sealed.
    Reserve {
        /// The upload.
        upload: UploadId,
        /// The table.
        table: Reservation,
        /// The columns as the transaction leaves them, with their ids.
        schema: crate::Schema,
    },
    /// Opens an upload without parts, or keeps any upload from expiring. The compaction job skips a
    /// table that has an upload without parts.
    Hold {
        /// The dataset.
        dataset: DatasetKey,
        /// The upload.
        upload: UploadId,
        /// What it does.
        kind: HoldKind,
    },
    /// Plans a data file that the proposer writes itself, from parts that are not in the log.
    PlanFile(PlanFile),
    /// Attests such a file, and adds its parts to its upload.
    StageFile {
        /// The file, and where it was written.
        written: AttestIn,
        /// The parts that it holds, in order.
        parts: Vec<FilePart>,
    },
    /// Allocates values of a sequence.
    Allocate(crate::Allocation),
    /// Takes, renews or releases advisory locks.
    Lock(crate::AdvisoryLocks),
    /// Deletes some heads of tables that are no stream tables any more. It needs entry format 15.
    SweepHeads,
    /// Removes leases of advisory locks, each named by its holder and serial number. One that was
    /// renewed since stays. It needs entry format 15.
    ExpireLeases(Vec<(u128, u64)>),
    /// Moves log time back, after a clock was ahead. It needs entry format 15.
    RewindClock(RewindClock),
    /// As [`Self::EnforceRetention`], but measures age from an earlier time than the log's. It
    /// needs entry format 15.
    EnforceRetentionAt {
        /// The dataset.
        dataset: DatasetKey,
        /// The latest time that the leader trusts.
        trusted_ms: u64,
    },
    /// Any other command, with a condition. It is here because [`crate::Command`] cannot grow
    /// (ADR 0064).
    Fenced(crate::Fenced),
    /// Records that the clock has gone back. It needs entry format 15.
    BeginSetback(Setback),
    /// Ends a setback. It needs entry format 15.
    EndSetback {
        /// The entry that began it.
        began: LogIndex,
        /// Whether the clock may have been set ahead again, instead of catching up.
        has_skipped: bool,
    },
}

/// A clock that is behind a former time. Either of them may be the wrong one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Setback {
    /// Log time, or a later time that the clock has shown.
    pub former_ms: u64,
    /// The leader's time.
    pub clock_ms: u64,
    /// The earliest log time of the changes since. If log time is lower, the command does nothing.
    pub changes_from_ms: u64,
    /// The start of the recorded times that the clock may show again: the last change before them.
    pub repeated_from_ms: u64,
    /// Their end.
    pub repeated_until_ms: u64,
}

/// The arguments of [`Maintenance::RewindClock`]. One entry corrects a bounded number of recorded
/// times, and log time moves with the entry that corrects the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct RewindClock {
    /// The log time that the leader saw. With any other, the command does nothing.
    pub from_ms: u64,
    /// The new log time.
    pub to_ms: u64,
}

/// The arguments of [`Maintenance::PlanFile`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct PlanFile {
    /// The dataset.
    pub dataset: DatasetKey,
    /// The upload. The file with part zero opens it.
    pub upload: UploadId,
    /// The schema of the rows.
    pub schema_version: SchemaVersion,
    /// The number of the file's first part.
    pub first_part: u32,
    /// The number of rows.
    pub rows: u64,
}

/// A part of an upload that a file holds in place of a [`crate::Stage`] entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct FilePart {
    /// The number of rows.
    pub rows: u32,
    /// The payload hash of that entry, so that a retry may take either way.
    pub payload_hash: u128,
}

/// What a [`Maintenance::Hold`] does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum HoldKind {
    /// Keeps an open upload from expiring.
    Renew,
    /// Also opens it, if it is not open.
    Open,
    /// Also seals the unsealed rows up to an index, without the later ones.
    Seal(LogIndex),
    /// Also abandons the planned compactions.
    Rewrite(LogIndex),
}

/// The table of a [`Maintenance::Reserve`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Reservation {
    /// One that exists.
    Existing(DatasetKey),
    /// One that gets its identity now and its name at the commit. It is removed with the upload.
    New {
        /// The name under which it will be registered.
        name: crate::DatasetName,
        /// The bucket of its files.
        bucket: String,
        /// Its options.
        options: crate::DatasetOptions,
    },
}

impl Maintenance {
    /// Returns the dataset that the command names, if it does.
    #[must_use]
    pub fn dataset(&self) -> Option<DatasetKey> {
        match self {
            Self::RaiseFormat { .. }
            | Self::PauseJob { .. }
            | Self::Profile(_)
            | Self::Allocate(_)
            | Self::Lock(_)
            | Self::SweepHeads
            | Self::ExpireLeases(_)
            | Self::RewindClock(_)
            | Self::BeginSetback(_)
            | Self::EndSetback { .. }
            | Self::CreateTag { .. }
            | Self::Reserve { table: Reservation::New { .. }, .. }
            | Self::DropTag { .. } => None,
            Self::Fenced(fenced) => fenced.command.dataset(),
            Self::StageFile { written, .. } => Some(written.attest.dataset),
            Self::SealUpload { dataset, .. }
            | Self::PlanFile(PlanFile { dataset, .. })
            | Self::AbortUpload { dataset, .. }
            | Self::Reserve { table: Reservation::Existing(dataset), .. }
            | Self::Hold { dataset, .. }
            | Self::SetPolicy { dataset, .. }
            | Self::CreateIndex { dataset, .. }
            | Self::AlterIndex { dataset, .. }
            | Self::EnforceRetentionAt { dataset, .. }
            | Self::EnforceRetention { dataset } => Some(*dataset),
        }
    }
}

/// What the leader does to a table without being told.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct TablePolicy {
    /// The age at which unsealed rows are sealed. With `None`, only their size seals them.
    pub seal_after_ms: Option<u64>,
    /// Whether small files and files with many hidden rows are compacted.
    pub auto_compact: bool,
    /// How long history stays readable. With `None`, it stays until it is expired manually.
    pub retention_ms: Option<u64>,
}

/// One setting of a table: a field of its [`TablePolicy`], or whether it has a Lance table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum PolicySetting {
    /// See [`TablePolicy::seal_after_ms`].
    SealAfter(Option<u64>),
    /// See [`TablePolicy::auto_compact`].
    AutoCompact(bool),
    /// See [`TablePolicy::retention_ms`].
    Retention(Option<u64>),
    /// Whether a Lance table is derived from the data files. Off by default.
    Lance(bool),
}

impl TablePolicy {
    /// The policy of a table whose owner set none.
    pub const DEFAULT: Self =
        Self { seal_after_ms: Some(60_000), auto_compact: true, retention_ms: None };

    /// The shortest age and retention that can be set.
    pub const DURATION_MS_MIN: u64 = 1_000;

    /// Changes one field. [`PolicySetting::Lance`] changes none: it is stored separately.
    pub fn set(&mut self, setting: PolicySetting) {
        match setting {
            PolicySetting::SealAfter(ms) => self.seal_after_ms = ms,
            PolicySetting::AutoCompact(is_on) => self.auto_compact = is_on,
            PolicySetting::Retention(ms) => self.retention_ms = ms,
            PolicySetting::Lance(_) => {}
        }
    }
}

/// Returns whether a tag may have this name: 1 to 63 ASCII letters, digits, `_`, `-` and `.`.
#[must_use]
pub fn is_tag_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    (1..=crate::limits::WORD_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}
