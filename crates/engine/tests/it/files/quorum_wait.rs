//! When the leader adopts other members' version of a data file.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_engine::internals::{Fingerprint, Holders};

/// The members with other bytes, the sets of voters, and whether the leader adopts the bytes.
type Case = (&'static [u64], &'static [&'static [u64]], bool);

#[test]
fn the_leader_adopts_bytes_that_two_members_wrote_and_that_reach_a_majority_with_it() {
    let bytes = Fingerprint::of(&[7]);
    let cases: [Case; 6] = [
        (&[2, 3], &[&[1, 2, 3]], true),
        (&[2], &[&[1, 2, 3]], false),
        (&[2, 3], &[&[1, 2, 3, 4, 5]], true),
        (&[2, 3], &[&[1, 2, 3, 4, 5, 6]], false),
        (&[2, 3], &[&[1, 2, 3], &[3, 4, 5]], false),
        (&[3, 4], &[&[1, 2, 3], &[3, 4, 5]], true),
    ];
    for (nodes, voters, expected) in cases {
        let set = |nodes: &[u64]| nodes.iter().copied().collect::<BTreeSet<u64>>();
        let mut holders = Holders(BTreeMap::from([(bytes, set(nodes))]));
        let voters: Vec<_> = voters.iter().copied().map(set).collect();
        let adopted = holders.take_adoptable(1, &voters);
        assert_eq!(adopted.is_some(), expected, "{nodes:?} of {voters:?}");
    }
}
