//! INV-R19: what a node has under way, what waits for its disk and what its log keeps in memory are bounded, whatever it went through.

use alluvium_wal::SteppedService;

use super::{Violation, hold};

/// Tasks of a process at any moment: those of openraft, its connections, and what other nodes ask.
const TASKS_MAX: usize = 1_000;
/// Tasks of a process at the end of a run, when nobody asks anything.
const IDLE_TASKS_MAX: usize = 100;
/// Appends that wait for a disk, however slow: a few bursts, far below the limit at which the log makes callers wait.
const WAITING_MAX: usize = 1_000;

/// Judges how many tasks a process has, besides those of `callers`.
pub(crate) fn check_tasks(
    node: u64,
    names: &[&str],
    callers: usize,
    is_idle: bool,
) -> Result<(), Violation> {
    let tasks = names.len().saturating_sub(callers);
    let most = if is_idle { IDLE_TASKS_MAX } else { TASKS_MAX };
    hold("INV-R19", tasks <= most, || {
        let counted =
            names.iter().map(|name| (names.iter().filter(|it| *it == name).count(), name));
        format!("node {node} has {tasks} tasks, more than {most}; most are {:?}", counted.max())
    })
}

/// Judges what a log has in memory.
pub(crate) fn check_log(
    node: u64,
    log: &SteppedService,
    cache_bytes: u64,
) -> Result<(), Violation> {
    let (waiting, cached) = (log.waiting(), log.cached_bytes());
    hold("INV-R19", waiting <= WAITING_MAX && cached <= cache_bytes, || {
        format!(
            "{waiting} appends wait at node {node}, and it keeps {cached} of {cache_bytes} bytes"
        )
    })
}
