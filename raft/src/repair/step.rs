//! The current step of a repair, described for the operator.
//!
//! It never advises an action that loses entries if another would do: it suggests a new cluster
//! only if no majority is running.

use std::fmt;

use alluvium_types::LogIndex;

use super::irreparable::{Gap, in_words};
use crate::error::LeaderHint;

/// The current step of a repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RepairStep {
    /// It waits for other members.
    WaitsFor {
        /// Members that do not respond.
        silent: Vec<LeaderHint>,
        /// Members that are repairing their own logs.
        repairing: Vec<LeaderHint>,
        /// Entries that are intact neither here nor on any member that responds.
        lost: Vec<Gap>,
        /// How to resolve the deadlock, if this member and one of those both may have amnesia.
        way_out: Option<WayOut>,
    },
    /// It waits until these voters know of a leader that also responds.
    WaitsForLeader(Vec<u64>),
    /// It waits until a member has this entry intact.
    WaitsForEntry(LogIndex),
    /// It writes the new log.
    Writes {
        /// The last entry.
        end: LogIndex,
        /// The member that has the missing entries, if any are missing.
        source: Option<u64>,
    },
}

/// How an operator can resolve a deadlock between repairing members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WayOut {
    /// A majority is running, and can remove all of them but one. Nothing is lost.
    Remove,
    /// A minority is running: start more members, or force a new cluster from a running one.
    Recover,
    /// No member is running.
    Restore,
}

impl RepairStep {
    /// Returns the entries that no responding member has intact.
    #[must_use]
    pub fn lost(&self) -> Vec<Gap> {
        match self {
            Self::WaitsFor { lost, .. } => lost.clone(),
            Self::WaitsForEntry(index) => vec![(*index, *index)],
            Self::WaitsForLeader(_) | Self::Writes { .. } => Vec::new(),
        }
    }
}

impl fmt::Display for RepairStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |members: &[LeaderHint]| {
            let named = |member: &LeaderHint| format!("{} at {}", member.node, member.address);
            members.iter().map(named).collect::<Vec<_>>().join(", ")
        };
        match self {
            Self::WaitsFor { silent, repairing, lost, way_out } => {
                f.write_str("repair is waiting for nodes")?;
                if !silent.is_empty() {
                    write!(f, " {}, which are unreachable", list(silent))?;
                }
                if !repairing.is_empty() {
                    let and = if silent.is_empty() { "" } else { "; and" };
                    write!(f, "{and} {}, whose logs are also corrupt", list(repairing))?;
                }
                if let Some(way_out) = way_out {
                    write!(
                        f,
                        ": each may have lost what the other needs, so they are deadlocked; {way_out}"
                    )?;
                }
                if !lost.is_empty() {
                    write!(f, "; no reachable member has {}", in_words(lost))?;
                }
                Ok(())
            }
            Self::WaitsForLeader(voters) => {
                let voters = voters.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
                write!(f, "repair is waiting for nodes {voters} to elect a leader")
            }
            Self::WaitsForEntry(index) => {
                write!(f, "repair is waiting for entry {index}, which no reachable member has")
            }
            Self::Writes { end, source } => {
                write!(f, "rebuilding the log up to entry {end}")?;
                match source {
                    Some(source) => write!(f, ", with entries from node {source}"),
                    None => Ok(()),
                }
            }
        }
    }
}

impl fmt::Display for WayOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Remove => {
                "a majority is running, so remove all but one of the repairing nodes with `alluvium cluster remove`; no data is lost"
            }
            Self::Recover => {
                "start the other members, or run `alluvium cluster recover` on a member with an intact log to force a new cluster"
            }
            Self::Restore => "start a member with an intact log, or restore a backup",
        })
    }
}
