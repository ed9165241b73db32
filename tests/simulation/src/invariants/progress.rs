//! INV-R37: while a fault lasts, every healthy majority commits writes, and seals are attested.
//! INV-R38: stalls that are shorter than the election timeout cause no election.

use std::collections::{BTreeMap, BTreeSet};

use super::{Violation, hold};

/// What a member did with the requests of the observed period.
#[derive(Debug, Default)]
pub(crate) struct Service {
    pub(crate) requests: u64,
    /// The requests whose write committed.
    pub(crate) committed: u64,
    /// The requests whose write committed, and whose read returned the table.
    pub(crate) served: u64,
    /// Whether it ever reported that it was not ready.
    pub(crate) was_unready: bool,
    /// The reasons in its last report.
    pub(crate) unready: Vec<String>,
}

/// Returns the smallest majorities in which every member `works_with` every member, itself included.
pub(crate) fn healthy_majorities(
    voters: &BTreeSet<u64>,
    works_with: impl Fn(u64, u64) -> bool,
) -> Vec<Vec<u64>> {
    let subset = |bits: u32| -> Vec<u64> {
        let members = voters.iter().zip(0_u32..).filter(|(_, place)| bits >> place & 1 == 1);
        members.map(|(id, _)| *id).collect()
    };
    let is_healthy = |ids: &Vec<u64>| ids.iter().all(|a| ids.iter().all(|b| works_with(*a, *b)));
    let subsets = (0..1 << voters.len()).map(subset);
    subsets.filter(|ids| ids.len() == voters.len() / 2 + 1).filter(is_healthy).collect()
}

/// Checks a period in which `attested` files were attested.
pub(crate) fn check_progress(
    majorities: &[Vec<u64>],
    services: &BTreeMap<u64, Service>,
    attested: u64,
) -> Result<(), Violation> {
    for majority in majorities {
        let commits = |id: &u64| services.get(id).is_some_and(|it| 0 < it.committed);
        hold("INV-R37", majority.iter().any(commits), || {
            format!("no write commits through the healthy majority {majority:?}: {services:?}")
        })?;
        hold("INV-R37", 0 < attested, || {
            format!("no file is attested, although the majority {majority:?} is healthy")
        })?;
    }
    Ok(())
}

/// Checks the terms before and after brief stalls.
pub(crate) fn check_no_election(before: u64, after: u64) -> Result<(), Violation> {
    hold("INV-R38", before == after, || {
        format!("brief stalls raised the term from {before} to {after}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_healthy_majority_has_no_broken_link_in_either_direction() {
        let check = |broken: &[(u64, u64)], expected: &[[u64; 2]]| {
            let found = healthy_majorities(&[1, 2, 3].into(), |a, b| !broken.contains(&(a, b)));
            assert_eq!(found, expected);
        };
        check(&[], &[[1, 2], [1, 3], [2, 3]]);
        check(&[(2, 1)], &[[1, 3], [2, 3]]);
        check(&[(3, 3)], &[[1, 2]]);
        check(&[(1, 2), (3, 3)], &[]);
    }
}
