//! The encodings of the vote, the committed index and the membership.
//!
//! `docs/internals/formats/raft-in-wal.md` describes them. Each value starts with a version, so
//! that a newer one is rejected and never misread. A round trip leaves a value unchanged.

use std::collections::{BTreeMap, BTreeSet};

use openraft::vote::RaftLeaderIdExt;

use alluvium_state_machine::record::AppliedEntry;
use alluvium_types::{LogIndex, NodeId, codec};

use crate::error::EntryFault;
use crate::type_config::{Address, LogId, Membership, StoredMembership, TypeConfig, Vote};

/// The version of every value here.
pub(crate) const FORMAT_VERSION: u16 = 1;

// Plain tuples: the codec encodes them as it does structs, and its library stays behind
// `types::codec`.

/// Term, leader, index.
pub(crate) type LogIdRecord = (u64, u64, u64);
/// Term, node, whether a quorum granted it.
type VoteRecord = (u64, u64, bool);
/// The voter sets (several in joint consensus), and every node with its peer address.
pub(crate) type MembershipRecord = (Vec<Vec<u64>>, Vec<(u64, String)>);
/// The log ID that set it, the membership, and the highest node ID ever used.
type StoredMembershipRecord = (Option<LogIdRecord>, MembershipRecord, u64);

/// A membership as the state machine stores it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct MembershipState {
    pub(crate) stored: StoredMembership,
    /// The highest node ID ever used. An ID is never given to two nodes.
    pub(crate) ids_used: u64,
}

impl MembershipState {
    /// Advances to a newer membership.
    pub(crate) fn advance(&mut self, stored: StoredMembership) {
        let ids = stored.membership().nodes().map(|(&id, _)| id);
        self.ids_used = ids.fold(self.ids_used, u64::max);
        self.stored = stored;
    }
}

/// Packs term and leader into the tag that the WAL stores with an entry.
#[must_use]
pub(crate) fn tag_of(id: &LogId) -> u128 {
    let leader = id.leader_id;
    u128::from(leader.term) << 64 | u128::from(leader.node_id)
}

/// Unpacks a tag.
#[must_use]
pub(crate) fn log_id_of(index: u64, tag: u128) -> LogId {
    let term = u64::try_from(tag >> 64).expect("the upper half of 128 bits has 64");
    let leader = u64::try_from(tag & u128::from(u64::MAX)).expect("masked to 64 bits");
    log_id(term, leader, index)
}

/// Converts a log ID to the state machine's form.
#[must_use]
pub(crate) fn applied_of(id: &LogId) -> AppliedEntry {
    let leader = id.leader_id;
    let index = LogIndex(id.index);
    AppliedEntry { term: leader.term, leader: NodeId(leader.node_id), index }
}

/// Converts the state machine's applied entry to a log ID.
#[must_use]
pub(crate) fn log_id_of_applied(applied: &AppliedEntry) -> LogId {
    log_id(applied.term, applied.leader.0, applied.index.0)
}

fn log_id(term: u64, leader: u64, index: u64) -> LogId {
    LogId::new(
        <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new_committed(term, leader),
        index,
    )
}

pub(crate) fn record_of_log_id(id: &LogId) -> LogIdRecord {
    (id.leader_id.term, id.leader_id.node_id, id.index)
}

pub(crate) fn log_id_of_record((term, leader, index): LogIdRecord) -> LogId {
    log_id(term, leader, index)
}

/// Encodes a vote.
#[must_use]
pub(crate) fn encode_vote(vote: &Vote) -> Vec<u8> {
    let leader = vote.leader_id();
    let record: VoteRecord = (leader.term, leader.node_id, vote.is_committed());
    versioned(codec::encode(&record))
}

/// Decodes a vote.
///
/// # Errors
/// If the bytes are not a valid vote.
pub(crate) fn decode_vote(bytes: &[u8]) -> Result<Vote, EntryFault> {
    let (term, node, granted): VoteRecord = codec::decode(value_of(bytes)?)?;
    match granted {
        true => Ok(Vote::new_committed(term, node)),
        false => Ok(Vote::new(term, node)),
    }
}

/// Encodes a log ID.
#[must_use]
pub(crate) fn encode_log_id(id: &LogId) -> Vec<u8> {
    versioned(codec::encode(&record_of_log_id(id)))
}

/// Decodes a log ID.
///
/// # Errors
/// If the bytes are not a valid log ID.
pub(crate) fn decode_log_id(bytes: &[u8]) -> Result<LogId, EntryFault> {
    Ok(log_id_of_record(codec::decode(value_of(bytes)?)?))
}

/// Encodes a membership.
#[must_use]
pub(crate) fn encode_membership(membership: &Membership) -> Vec<u8> {
    versioned(codec::encode(&record_of(membership)))
}

/// Decodes a membership.
///
/// # Errors
/// If the bytes are invalid, have an empty voter set or a voter without an address, or list a node
/// twice.
pub(crate) fn decode_membership(bytes: &[u8]) -> Result<Membership, EntryFault> {
    membership_of(codec::decode(value_of(bytes)?)?)
}

/// Encodes a membership and the log ID that set it.
#[must_use]
pub(crate) fn encode_kept_membership(kept: &MembershipState) -> Vec<u8> {
    let log_id = kept.stored.log_id().as_ref().map(record_of_log_id);
    let membership = record_of(kept.stored.membership());
    let record: StoredMembershipRecord = (log_id, membership, kept.ids_used);
    versioned(codec::encode(&record))
}

/// Decodes a membership and the log ID that set it. Empty bytes mean no membership yet.
///
/// # Errors
/// If the bytes are invalid.
pub(crate) fn decode_kept_membership(bytes: &[u8]) -> Result<MembershipState, EntryFault> {
    if bytes.is_empty() {
        return Ok(MembershipState::default());
    }
    let (log_id, membership, ids_used): StoredMembershipRecord = codec::decode(value_of(bytes)?)?;
    let membership = membership_of(membership)?;
    if membership.nodes().any(|(&id, _)| ids_used < id) {
        return Err(EntryFault::Membership);
    }
    let stored = StoredMembership::new(log_id.map(log_id_of_record), membership);
    Ok(MembershipState { stored, ids_used })
}

pub(crate) fn record_of(membership: &Membership) -> MembershipRecord {
    let configs = membership.get_joint_config().iter();
    let configs = configs.map(|voters| voters.iter().copied().collect()).collect();
    let node = |(&id, address): (&u64, &Address)| (id, address.peer.clone());
    (configs, membership.nodes().map(node).collect())
}

pub(crate) fn membership_of(record: MembershipRecord) -> Result<Membership, EntryFault> {
    let (configs, nodes) = record.clone();
    if configs.is_empty() && nodes.is_empty() {
        return Ok(Membership::default());
    }
    // `Membership::new` accepts an empty set of voters, which has no quorum.
    if configs.iter().any(Vec::is_empty) {
        return Err(EntryFault::Membership);
    }
    let nodes = nodes.into_iter().map(|(id, peer)| (id, Address { peer }));
    let nodes: BTreeMap<u64, Address> = nodes.collect();
    let configs = configs.into_iter().map(BTreeSet::from_iter).collect();
    let membership = Membership::new(configs, nodes);
    let membership = membership.map_err(|_invalid| EntryFault::Membership)?;
    // A membership that lists a node twice would re-encode differently.
    match record_of(&membership) == record {
        true => Ok(membership),
        false => Err(EntryFault::Membership),
    }
}

pub(crate) fn versioned(encoded: Result<Vec<u8>, alluvium_types::Error>) -> Vec<u8> {
    let encoded = encoded.expect("NODES_MAX addresses fit a header");
    [&FORMAT_VERSION.to_le_bytes()[..], &encoded].concat()
}

pub(crate) fn value_of(bytes: &[u8]) -> Result<&[u8], EntryFault> {
    let (version, value) = bytes.split_first_chunk::<2>().ok_or(EntryFault::Short)?;
    match u16::from_le_bytes(*version) {
        FORMAT_VERSION => Ok(value),
        found => Err(EntryFault::Version { found, supported: FORMAT_VERSION }),
    }
}

#[cfg(test)]
mod tests;
