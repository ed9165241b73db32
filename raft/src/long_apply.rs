//! Keeps a long apply from delaying heartbeats, which may share its only runtime worker (ADR 0103).
//!
//! Handing the worker's tasks to another thread costs more than a small write does. So only what
//! can take long pays for it.

use alluvium_types::{Command, RowWrite, RunSource, Step, StreamChange};

/// The most entries, and bytes of them, that are applied without handing the worker over.
pub(crate) const BRIEF_ENTRIES_MAX: usize = 32;
pub(crate) const BRIEF_BYTES_MAX: usize = 512 * 1024;

/// Returns whether a command only writes rows, so that its cost depends little on the state.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other command may take long")]
pub(crate) fn is_brief(command: &Command) -> bool {
    let transaction = match command {
        Command::Stage(_) | Command::Append(_) | Command::Upsert(_) | Command::Tombstone(_) => {
            return true;
        }
        Command::Transaction(transaction) => transaction,
        Command::Keyed(keyed) => match &keyed.write {
            RowWrite::Transaction(transaction) => transaction,
            RowWrite::Events(_, heads) | RowWrite::Requested { heads: Some(heads), .. } => {
                return matches!(heads.runs, RunSource::Inline(_));
            }
            _ => return true,
        },
        _ => return false,
    };
    transaction.steps.iter().all(|step| match step {
        Step::Stream(_, StreamChange::Append(heads)) => matches!(heads.runs, RunSource::Inline(_)),
        Step::Append(_) | Step::Upsert(_) | Step::Tombstone(_) | Step::Consumer(..) => true,
        Step::Unchanged { .. } | Step::AllUnchanged(_) | Step::NotErased { .. } => true,
        Step::LockRows(_) | Step::Report(_) | Step::Request(_) => true,
        _ => false,
    })
}

/// Runs `work` on this thread, while another runs the tasks of its worker.
pub(crate) fn beside_the_worker<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(not(simulation))]
    {
        use tokio::runtime::{Handle, RuntimeFlavor};
        if Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread) {
            return tokio::task::block_in_place(work);
        }
    }
    work()
}
