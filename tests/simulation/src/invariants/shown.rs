//! INV-R34, nothing is lost: a read shows each row of the log that nothing hides. INV-R35, tombstone order: it shows no other one.

use std::collections::BTreeSet;

use super::model::Placed;
use super::{Violation, hold};

/// Judges what a node read of a dataset.
pub(crate) fn check(
    node: u64,
    dataset: &str,
    found: &BTreeSet<Placed>,
    expected: &BTreeSet<Placed>,
) -> Result<(), Violation> {
    let missing = expected.difference(found).next();
    hold("INV-R34", missing.is_none(), || {
        let (has, must) = (found.len(), expected.len());
        format!("node {node} lacks {missing:?} of {dataset}: it reads {has} rows of {must}")
    })?;
    let hidden = found.difference(expected).next();
    hold("INV-R35", hidden.is_none(), || {
        format!("node {node} shows {hidden:?} of {dataset}, which is hidden or was never written")
    })
}
