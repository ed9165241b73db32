//! What a member reports about itself when another one polls it.

use alluvium_proto::peer::v1 as wire;
use alluvium_raft::AppliedState;
use alluvium_state_machine::StateDigest;
use alluvium_types::LogIndex;
use bytes::Bytes;

use crate::leader_client::format_of;

/// A member's report of its own state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberReport {
    /// Whether it is in quarantine.
    pub is_quarantined: bool,
    /// The newest entry format that it supports.
    pub format: u16,
    /// Its state digest at its newest checkpoint. An older binary reports none.
    pub checkpoint: Option<AppliedState>,
    /// Whether it refuses writes.
    pub refuses_writes: bool,
    /// Its [`Host::health`](crate::Host::health). An older binary reports none.
    pub health: Bytes,
    /// Its [`Host::wall_ms`](crate::Host::wall_ms) when it responded.
    pub wall_ms: Option<u64>,
}

impl MemberReport {
    pub(crate) fn of(reply: &wire::ProgressReply) -> Self {
        let checkpoint =
            reply.checkpoint.as_ref().and_then(|wire::Checkpoint { index, digest }| {
                let digest = StateDigest::from_bytes(digest.as_ref().try_into().ok()?);
                Some(AppliedState { index: LogIndex(*index), digest })
            });
        Self {
            is_quarantined: reply.is_quarantined,
            format: format_of(reply.format),
            checkpoint,
            refuses_writes: reply.refuses_writes,
            health: reply.health.clone(),
            wall_ms: reply.wall_ms,
        }
    }
}

pub(crate) fn checkpoint_to_wire(state: AppliedState) -> wire::Checkpoint {
    wire::Checkpoint { index: state.index.0, digest: state.digest.to_bytes().to_vec().into() }
}
