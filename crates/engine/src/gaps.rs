//! Which rows are gone with entries that no log has intact, in words for whoever must load them again.
//!
//! It must not guess: what an entry held that was never applied here, nobody can say. Invariant: it names only rows that are in no data file.

use alluvium_raft::Gap;
use alluvium_state_machine::{MetaStore, catalog};
use alluvium_types::LogIndex;

use crate::Error;

/// Says what the entries of `gaps` held, by a state: a line for each write whose rows were there alone.
pub(crate) fn rows_in_gaps(state: &dyn MetaStore, gaps: &[Gap]) -> Result<Vec<String>, Error> {
    let is_gone = |index| gaps.iter().any(|(first, last)| (*first..=*last).contains(&index));
    let mut lines = Vec::new();
    for dataset in catalog::list(state, LogIndex::MAX)? {
        for (index, delta) in catalog::deltas(state, dataset.dataset, LogIndex::MAX)? {
            let gone = delta.entries.iter().filter(|entry| is_gone(entry.index));
            let rows: u64 = gone.map(|entry| u64::from(entry.rows)).sum();
            if 0 < rows {
                let name = &dataset.name;
                lines.push(format!(
                    "{name}: {rows} rows that entry {index} wrote are in no data file"
                ));
            }
        }
    }
    let applied = state.raft().applied.map_or(LogIndex(0), |applied| applied.index);
    if gaps.iter().any(|(_, last)| applied < *last) {
        lines.push(format!("what the missing entries behind {applied} wrote is not known here"));
    }
    Ok(lines)
}
