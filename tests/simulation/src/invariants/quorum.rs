//! INV-R15: what is applied anywhere is on the disks of a majority of those who vote.
//!
//! A leader that changes the voters decides by the new ones as soon as its own log has them. Who led is not known here, so
//! any later set of voters will do: there is none but while they change.

use std::collections::BTreeSet;

use super::committed::Committed;
use super::members::{Members, decides};
use super::{Violation, hold};

/// Judges an entry that was applied for the first time, and is on the disks of `holders`.
pub(super) fn check(
    members: &Members,
    index: u64,
    tag: u128,
    committed: &Committed,
    holders: &BTreeSet<u64>,
) -> Result<(), Violation> {
    let is_kept = members.deciding(index, committed).any(|voters| decides(voters, holders));
    hold("INV-R15", is_kept, || {
        format!("{tag:x} at index {index} is applied, and on the disks of {holders:?} alone")
    })
}
