//! INV-R22: of two memberships that follow each other in a log, none can decide without the other.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_simulated_raft::Frame;

use super::committed::Committed;
use super::matching::Logged;
use super::{Violation, hold};

/// A majority of each set decides. While voters change, there are two.
pub(super) type Voters = Vec<BTreeSet<u64>>;

/// Every membership that any log ever had.
#[derive(Debug, Default)]
pub(super) struct Members(BTreeMap<(u64, u128), Voters>);

impl Members {
    /// Notes an entry that no log had before; `has` says whether its log has another one.
    pub(super) fn note(
        &mut self,
        entry: &Logged,
        has: impl Fn(u64, u128) -> bool,
    ) -> Result<(), Violation> {
        let Ok(frame) = Frame::parse(entry.payload().clone()) else { return Ok(()) };
        let Some(membership) = frame.membership() else { return Ok(()) };
        let voters = membership.get_joint_config().clone();
        let earlier = self.0.range(..(entry.index, 0)).rev();
        let before = { earlier }.find(|((index, tag), _)| has(*index, *tag));
        let before = before.map(|(_, before)| before);
        let is_apart = before.is_some_and(|before| can_part(before, &voters));
        hold("INV-R22", !is_apart, || {
            format!("{before:?} and {voters:?} at {} decide without each other", entry.index)
        })?;
        self.0.insert((entry.index, entry.tag), voters);
        Ok(())
    }

    /// Returns who may decide what stands at an index of the log: the last committed membership up to there, and every later one.
    pub(super) fn deciding(
        &self,
        index: u64,
        committed: &Committed,
    ) -> impl Iterator<Item = &Voters> {
        let mut earlier = self.0.range(..=(index, u128::MAX)).rev();
        let before = earlier.find(|((at, tag), _)| committed.has(*at, *tag));
        let later = self.0.range((index.saturating_add(1), 0)..);
        before.into_iter().chain(later).map(|(_, voters)| voters)
    }
}

pub(super) fn decides(voters: &Voters, present: &BTreeSet<u64>) -> bool {
    voters.iter().all(|set| set.len() < 2 * set.intersection(present).count())
}

/// Says whether all nodes can be divided so that both memberships decide.
fn can_part(one: &Voters, other: &Voters) -> bool {
    let nodes: BTreeSet<u64> = one.iter().chain(other).flatten().copied().collect();
    (0_u32..1 << nodes.len()).any(|side| {
        let (here, there): (Vec<_>, Vec<_>) =
            nodes.iter().enumerate().partition(|(place, _)| side & 1 << place != 0);
        let ids = |side: Vec<(usize, &u64)>| side.into_iter().map(|(_, id)| *id).collect();
        decides(one, &ids(here)) && decides(other, &ids(there))
    })
}

#[cfg(test)]
mod tests {
    use super::can_part;

    #[test]
    fn memberships_part_when_their_majorities_need_nobody_in_common() {
        let check = |one: &[&[u64]], other: &[&[u64]], expected: bool| {
            let voters = |sets: &[&[u64]]| {
                sets.iter().map(|set| set.iter().copied().collect()).collect::<Vec<_>>()
            };
            assert_eq!(can_part(&voters(one), &voters(other)), expected, "{one:?} {other:?}");
        };
        check(&[&[1]], &[&[1, 2, 3]], true);
        check(&[&[1]], &[&[1, 2]], false);
        check(&[&[1]], &[&[1], &[1, 2, 3]], false);
        check(&[&[1], &[1, 2, 3]], &[&[1, 2, 3]], false);
        check(&[&[1, 2, 3]], &[&[1, 2, 4]], true);
        check(&[&[1, 2, 3]], &[&[1, 2, 3, 4]], false);
    }
}
