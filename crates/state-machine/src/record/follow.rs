//! The records of followed tables and schemas (ADR 0071).

use alluvium_types::{
    DatasetName, LogIndex, LogWitness, SchemaConnector, SourceRevision, Verification,
    VerifySchedule,
};
use bincode::{Decode, Encode};

/// How far a followed table is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum FollowPhase {
    /// It waits for a copy of all rows.
    #[default]
    Copying,
    /// It waits for a copy of the key ranges that differ.
    Repairing,
    /// It gets changes, but shows another point of the source than the rest of its stream.
    CatchingUp,
    /// It changes together with the rest of its stream.
    Following,
}

/// What a table's connector records beside its [`super::ConnectorRecord`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct FollowRecord {
    /// How far it is.
    pub phase: FollowPhase,
    /// The schema whose connector has added it.
    pub schema: Option<DatasetName>,
    /// The evidence for its position.
    pub witness: LogWitness,
    /// Completes its shape; `None` if an older version has recorded that.
    pub revision: Option<SourceRevision>,
    /// The entry of its last copy or repair.
    pub copied_at: LogIndex,
    /// The last entry that made it suspect, until it is verified or copied.
    pub suspect_at: Option<LogIndex>,
    /// The last open request for a verification, and whether any of them includes a repair.
    pub request: Option<(LogIndex, bool)>,
    /// When it is verified without a request.
    pub schedule: Option<VerifySchedule>,
    /// Its last verification, with the log time of the result.
    pub verified: Option<(Verification, u64)>,
}

impl FollowRecord {
    /// Returns whether the stream applies its changes, unless it is paused.
    #[must_use]
    pub fn is_streamed(&self) -> bool {
        matches!(self.phase, FollowPhase::CatchingUp | FollowPhase::Following)
    }

    /// Returns whether a verification has found a difference that no copy has removed since.
    #[must_use]
    pub fn differs(&self) -> bool {
        self.verified.is_some_and(|(it, _)| 0 < it.differing_ranges && self.copied_at <= it.begun)
    }
}

/// The connector of a schema. Each of its tables has a connector of its own.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SchemaConnectorRecord {
    /// The schema here.
    pub name: DatasetName,
    /// The tables that it follows.
    pub connector: SchemaConnector,
    /// The source tables whose connectors were dropped, and which it must not add again.
    pub dropped: Vec<String>,
    /// The user who created it.
    pub actor: String,
    /// The entry that last defined it.
    pub defined_at: LogIndex,
    /// Why it adds no tables, if it is paused.
    pub pause: Option<String>,
    /// The schedule that its new tables get.
    pub schedule: Option<VerifySchedule>,
}
