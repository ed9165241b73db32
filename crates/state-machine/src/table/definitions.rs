//! Which tables of the metadata a plan can depend on (ADR 0100).

use super::Table;

impl Table {
    /// Returns whether a change of it can change what a statement means, or who may run it. That
    /// is assumed of each table that row writes and background jobs do not change all the time.
    #[must_use]
    #[rustfmt::skip]
    pub fn has_definitions(self) -> bool {
        !matches!(
            self,
            Self::Clock | Self::Session | Self::SessionResult | Self::SessionByActivity
                | Self::SessionCount | Self::SessionOwner | Self::ResultPage
                | Self::Upload | Self::UploadPart | Self::UploadKeys | Self::Load
                | Self::Counters | Self::Delta | Self::File | Self::Tombstone | Self::Planned
                | Self::Sweep | Self::Blob | Self::Lance | Self::CopyOnWrite
                | Self::RecentWrite | Self::Lineage | Self::ChangeTime
                | Self::Connector | Self::Follow | Self::Trial | Self::Tuning
                | Self::Sequence | Self::AdvisoryLock | Self::RowLock
                | Self::StreamCounters | Self::StreamHead | Self::FirstPosition
                | Self::RetiredHeads | Self::Consumer | Self::ViewProgress
        )
    }
}
