//! Why a corrupt log cannot be repaired, described for the operator.
//!
//! It does not guess what was lost. The listed indexes are missing, but others may be too.

use alluvium_types::LogIndex;

/// The first and the last index of consecutive missing entries.
pub type Gap = (LogIndex, LogIndex);

/// Why a corrupt log cannot be repaired.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Irreparable {
    /// This node was a majority by itself at some time, so what it committed then was stored
    /// nowhere else.
    #[error(
        "this node was a majority by itself and has lost {missing}{end}",
        missing = in_words(.missing),
        end = if *.is_end_known { "" } else { ", and possibly later entries" }
    )]
    Alone {
        /// Each gap after the newest snapshot.
        missing: Vec<Gap>,
        /// Whether the last entry is known.
        is_end_known: bool,
    },
    /// The cluster has removed this node.
    #[error("node {node} is no longer a member of the cluster")]
    Removed {
        /// This node.
        node: u64,
    },
}

pub(super) fn in_words(gaps: &[Gap]) -> String {
    if gaps.is_empty() {
        return "its vote or its last entries".to_owned();
    }
    let gap = |(first, last): &Gap| match first == last {
        true => first.to_string(),
        false => format!("{first} to {last}"),
    };
    format!("entries {}", gaps.iter().map(gap).collect::<Vec<_>>().join(", "))
}
