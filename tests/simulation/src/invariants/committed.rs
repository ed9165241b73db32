//! INV-R3, leader completeness: who begins to lead has every entry that was committed before. INV-R4, state machine
//! safety: what one node applied at an index, no node applies otherwise.

use std::collections::BTreeMap;

use super::matching::Mirror;
use super::{Name, Violation, hold};

/// An entry that a node has applied.
#[derive(Debug, Clone, Copy)]
struct Applied {
    tag: u128,
    name: Option<Name>,
    /// The lowest leadership that a node knew which had applied it: it was committed under that one, or an earlier one.
    under: u128,
}

/// Every entry that a node has applied.
#[derive(Debug, Default)]
pub(crate) struct Committed(BTreeMap<u64, Applied>);

impl Committed {
    /// Notes an entry that a node has applied; says whether none had before.
    pub(super) fn note(
        &mut self,
        node: u64,
        index: u64,
        tag: u128,
        name: Option<Name>,
        under: u128,
    ) -> Result<bool, Violation> {
        let is_new = !self.0.contains_key(&index);
        let applied = self.0.entry(index).or_insert(Applied { tag, name, under });
        applied.under = applied.under.min(under);
        let known = applied.tag;
        hold("INV-R4", known == tag, || {
            format!("node {node} applied {tag:x} at index {index}, where {known:x} was applied")
        })?;
        Ok(is_new)
    }

    /// Checks the log of a node at the first entry of its leadership. It may lack an old entry that only a later leader has
    /// committed: several lead in one term, and the votes for an earlier one may arrive last.
    pub(super) fn check_leader(&self, leader: u128, log: &Mirror) -> Result<(), Violation> {
        let earlier = self.0.iter().filter(|(_, applied)| applied.under < leader);
        let missing = { earlier }.find(|(index, applied)| !log.has(**index, applied.tag));
        hold("INV-R3", missing.is_none(), || {
            let term = leader >> 64;
            format!("the leader of term {term} lacks {missing:x?}, which is committed")
        })
    }

    /// Says whether an entry is committed, as far as any node has shown.
    pub(crate) fn has(&self, index: u64, tag: u128) -> bool {
        self.0.get(&index).is_some_and(|applied| applied.tag == tag)
    }

    /// Returns the command at an index.
    pub(crate) fn name_at(&self, index: u64) -> Option<Name> {
        self.0.get(&index)?.name
    }

    /// Returns every command with its index.
    pub(crate) fn names(&self) -> impl Iterator<Item = (u64, Name)> {
        self.0.iter().filter_map(|(index, applied)| Some((*index, applied.name?)))
    }
}
