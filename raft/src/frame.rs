//! The payload of a Raft entry: framed bytes that the leader encodes once, and that are identical
//! on every disk and on the wire.
//!
//! Commands are not inspected. `membership` is set exactly when the frame's kind is a membership.

use std::fmt;

use bytes::Bytes;
use openraft::entry::RaftPayload;

use alluvium_stdx::plant::is_awake;
use alluvium_types::{Entry, EntryKind};

use crate::encoding::{decode_membership, encode_membership};
use crate::error::EntryFault;
use crate::log_store::ReadAheadState;
use crate::type_config::{Address, Membership};

/// A framed entry, with its decoded membership if it is a membership entry.
#[derive(Clone)]
pub struct Frame {
    entry: Entry,
    membership: Option<Membership>,
    pub(crate) read_ahead: ReadAheadState,
}

impl PartialEq for Frame {
    fn eq(&self, other: &Self) -> bool {
        self.entry == other.entry && self.membership == other.membership
    }
}

impl Frame {
    /// Wraps an entry whose frame was already verified.
    ///
    /// # Errors
    /// If it is a membership entry that does not decode.
    pub fn new(entry: Entry) -> Result<Self, EntryFault> {
        let membership = match entry.kind() {
            EntryKind::Membership => Some(decode_membership(entry.header())?),
            EntryKind::Command | EntryKind::Blank => None,
        };
        Ok(Self { entry, membership, read_ahead: ReadAheadState::None })
    }

    /// Wraps a command.
    ///
    /// # Panics
    /// If it is another kind of entry. The caller has checked the kind.
    pub(crate) fn command(entry: Entry) -> Self {
        assert_eq!(entry.kind(), EntryKind::Command, "only commands are proposed");
        Self { entry, membership: None, read_ahead: ReadAheadState::None }
    }

    /// Parses and verifies bytes from the log or the network.
    ///
    /// # Errors
    /// If they are not a frame in a format that this version supports.
    pub fn parse(bytes: Bytes) -> Result<Self, EntryFault> {
        Self::new(Entry::parse(bytes)?)
    }

    /// Returns the entry.
    #[must_use]
    pub fn entry(&self) -> &Entry {
        &self.entry
    }

    /// Returns the entry without copying its bytes.
    #[must_use]
    pub fn into_entry(self) -> Entry {
        self.entry
    }

    /// Returns the membership of a membership entry.
    #[must_use]
    pub fn membership(&self) -> Option<&Membership> {
        self.membership.as_ref()
    }

    /// Describes a membership entry: `voters 1, 2, 3; learners 4`. A joint configuration needs a
    /// majority of each set: `voters 1, 2, 3 and 1, 2, 4`.
    #[must_use]
    pub fn members_in_words(&self) -> Option<String> {
        let membership = self.membership.as_ref()?;
        let sets = membership.get_joint_config().iter().map(|voters| numbers(voters.iter()));
        let mut words = format!("voters {}", sets.collect::<Vec<_>>().join(" and "));
        let learners: Vec<u64> = membership.non_write_voter_ids().collect();
        if !learners.is_empty() {
            words.push_str(&format!("; learners {}", numbers(learners.iter())));
        }
        Some(words)
    }
}

fn numbers<'a>(ids: impl Iterator<Item = &'a u64>) -> String {
    ids.map(u64::to_string).collect::<Vec<_>>().join(", ")
}

impl fmt::Debug for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Omit the bytes: they can be megabytes, and are user data.
        write!(f, "{:?} of {} bytes", self.entry.kind(), self.entry.as_bytes().len())
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl RaftPayload for Frame {
    type D = Self;
    type Membership = Membership;

    fn blank() -> Self {
        Self { entry: Entry::blank(), membership: None, read_ahead: ReadAheadState::None }
    }

    fn with_normal(self, data: Self) -> Self {
        data
    }

    fn with_membership(self, mut membership: Membership) -> Self {
        if is_awake("membership-in-one-step") {
            let newest = membership.get_joint_config().last().cloned();
            let nodes = membership.nodes().map(|(id, node)| (*id, node.clone()));
            let nodes: std::collections::BTreeMap<u64, Address> = nodes.collect();
            membership =
                Membership::new(newest.into_iter().collect(), nodes).expect("a part of it");
        }
        let entry = Entry::membership(&encode_membership(&membership))
            .expect("a membership has at most NODES_MAX short addresses, which fit a header");
        Self { entry, membership: Some(membership), read_ahead: ReadAheadState::None }
    }

    fn get_membership(&self) -> Option<Membership> {
        self.membership.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn a_membership_says_who_votes_and_who_learns() {
        let words = |sets: &[&[u64]]| {
            let sets = sets.iter().map(|set| set.iter().copied().collect::<BTreeSet<u64>>());
            let nodes = (1..=4).map(|id| (id, Address { peer: format!("127.0.0.1:{id}") }));
            let nodes: BTreeMap<u64, Address> = nodes.collect();
            let membership = Membership::new(sets.collect(), nodes).expect("a legal membership");
            Frame::blank().with_membership(membership).members_in_words()
        };
        assert_eq!(words(&[&[1, 2, 3]]).as_deref(), Some("voters 1, 2, 3; learners 4"));
        let joint = words(&[&[1, 2, 3], &[1, 2, 4]]);
        assert_eq!(joint.as_deref(), Some("voters 1, 2, 3 and 1, 2, 4"));
        assert_eq!(Frame::blank().members_in_words(), None);
    }
}
