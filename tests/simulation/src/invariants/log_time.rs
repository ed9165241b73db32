//! INV-R40: log time follows the clocks of a majority, and a member whose clock differs does not lead.

use std::collections::BTreeMap;

use super::{Violation, hold};

/// By how much clocks may differ and still agree (ADR 0105).
const SKEW_MS: u64 = 5_000;
/// How old the newest entry may be while requests are sent.
const AGE_MS: u64 = 5_000;

/// What the wall clocks of the machines show, by node. At most one is wrong.
pub(crate) struct Clocks(pub(crate) BTreeMap<u64, u64>);

impl Clocks {
    fn majority_ms(&self) -> u64 {
        let mut shown = Vec::from_iter(self.0.values().copied());
        shown.sort_unstable();
        shown[shown.len() / 2]
    }

    /// Checks a node's log time at any moment.
    pub(crate) fn check_not_ahead(&self, node: u64, log_ms: u64) -> Result<(), Violation> {
        hold("INV-R40", log_ms <= self.majority_ms() + SKEW_MS, || {
            format!("log time on node {node} is {log_ms}, ahead of the clocks {:?}", self.0)
        })
    }

    /// Checks the leader, once the cluster has had time to adapt.
    pub(crate) fn check_leader(&self, leader: u64, log_ms: u64) -> Result<(), Violation> {
        hold("INV-R40", self.0[&leader].abs_diff(self.majority_ms()) <= SKEW_MS, || {
            format!("node {leader} leads, although its clock is the outlier of {:?}", self.0)
        })?;
        hold("INV-R40", self.majority_ms() <= log_ms + SKEW_MS + AGE_MS, || {
            format!("log time on node {leader} is {log_ms}, behind the clocks {:?}", self.0)
        })
    }
}
