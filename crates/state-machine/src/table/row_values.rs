//! Which tables of the metadata hold values of rows (ADR 0087).

use super::Table;

/// The values of rows that a table of the metadata holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowValues {
    /// The keys of deleted and replaced rows.
    Tombstones,
    /// The lowest and highest values of a data file.
    FileStatistics,
    /// The keys of a write that has not committed.
    StagedKeys,
    /// The keys that an erasure is looking for.
    ErasureKeys,
    /// The error with which a connector has paused, or a refresh has failed. It can quote a value.
    PauseReasons,
    /// Hashes of keys, with which a guess can be tested.
    KeyHashes,
    /// SQL and comments that users have written. They can have literals.
    UserText,
}

impl Table {
    /// Returns what the table holds of rows. A record that stores an error message holds values.
    #[must_use]
    #[rustfmt::skip]
    pub fn row_values(self) -> Option<RowValues> {
        match self {
            Self::Tombstone => Some(RowValues::Tombstones),
            Self::File => Some(RowValues::FileStatistics),
            Self::Upload | Self::UploadKeys => Some(RowValues::StagedKeys),
            Self::ErasurePart => Some(RowValues::ErasureKeys),
            Self::Connector | Self::ViewProgress => Some(RowValues::PauseReasons),
            // Apply decodes no rows, so a stored response quotes none.
            Self::Erasure | Self::RecentWrite | Self::RowLock | Self::UploadPart
            | Self::SessionResult | Self::ResultPage | Self::StreamHead => Some(RowValues::KeyHashes),
            Self::View | Self::QueryView | Self::Properties | Self::Constraints | Self::Lineage
            | Self::Namespace | Self::BranchNamespace | Self::BranchBase | Self::Profile
            | Self::ProfileOptions | Self::FormerDefinition
            | Self::MaterializedView => Some(RowValues::UserText),
            Self::Clock | Self::Session | Self::SessionByActivity | Self::SessionCount
            | Self::SessionOwner | Self::Name | Self::Dataset | Self::Schema | Self::Counters
            | Self::Delta | Self::Planned | Self::Sweep | Self::User | Self::UserExtension
            | Self::Bucket | Self::Keep | Self::Rescue | Self::Blob | Self::Format | Self::Load
            | Self::Policy | Self::PausedJob | Self::Lance | Self::Index | Self::Trial
            | Self::Personal | Self::ChangeTime | Self::Tag | Self::Trash | Self::Clone
            | Self::Family | Self::Branch | Self::BranchName | Self::BranchOf | Self::ErasureQueue
            | Self::Rewritten | Self::BackupLocation | Self::EnforceKeys | Self::FormerName
            | Self::Dialect | Self::DeclaredTypes | Self::CopyOnWrite | Self::Follow
            | Self::SchemaConnector | Self::Layout | Self::Sequence | Self::AdvisoryLock
            | Self::InheritedIndex | Self::Tuning | Self::NamespaceId | Self::TrashNamespace
            | Self::RetiredSequence | Self::Dependency | Self::ComputedColumn
            | Self::RecordedSince | Self::StreamTable | Self::StreamCounters | Self::FirstPosition
            | Self::RetiredHeads | Self::Consumer | Self::Setback => None,
        }
    }
}
