//! The loop that runs a write again after a conflict.

use alluvium_types::Rejection;
use futures::future::BoxFuture;

use crate::api::Caller;
use crate::error::Error;
use crate::tables::ddl::Tables;
use crate::tables::write::read_set::ReadSet;

/// How often a write runs. A long run counts as several.
const TRIES_MAX: u32 = 32;
const TRIES_OF_LONG: u32 = 8;
const LONG_NS: u64 = 10_000_000_000;
/// The conflicts after which a write that depends on a whole table asks for priority.
const CONFLICTS_BEFORE_PRIORITY: u32 = 3;

/// What an attempt returns for a conflict that only it can recognize.
pub(crate) const STALE: Error = Error::Contended { tries: 1 };

/// Returns whether another attempt can have another result. After a sequence conflict, it finds the
/// result of an earlier request that has committed meanwhile.
fn is_race(caller: &Caller, error: &Error) -> bool {
    let is_conflict = matches!(error, Error::Rejected(Rejection::ExpectedIndex { .. }));
    (is_conflict && caller.expected_index.is_none())
        || matches!(
            error,
            Error::Contended { tries: 1 } | Error::Rejected(Rejection::SequenceConflict { .. })
        )
}

impl Tables {
    /// Makes attempts until one meets no concurrent write. Each gets `state`, and an empty read set
    /// whose snapshot it chooses.
    pub(crate) fn retry<'r, S: Send + 'r, T: Send + 'r>(
        &'r self,
        caller: &'r Caller,
        mut state: S,
        attempt: for<'a> fn(&'a mut S, &'a mut ReadSet) -> BoxFuture<'a, Result<T, Error>>,
    ) -> BoxFuture<'r, Result<T, Error>> {
        Box::pin(async move {
            let mut reads = ReadSet::default();
            loop {
                let (mut conflicts, begun_ns) = (reads.conflicts, self.cx.clock.monotonic_ns());
                let is_final = 0 < conflicts && self.proposer.is_recorded(caller)?;
                reads.can_restart = conflicts == 0 && caller.expected_index.is_none();
                let done = attempt(&mut state, &mut reads).await;
                let was_long = begun_ns + LONG_NS < self.cx.clock.monotonic_ns();
                match done {
                    Err(Error::Overtaken { .. }) => {}
                    Err(error) if is_race(caller, &error) && !is_final => {
                        conflicts += if was_long { TRIES_OF_LONG } else { 1 }
                    }
                    done => return done,
                }
                if TRIES_MAX <= conflicts {
                    return Err(Error::Contended { tries: TRIES_MAX });
                }
                let ReadSet { tables, overtaken, priority, .. } = reads;
                reads = ReadSet { conflicts, was_long, priority, ..ReadSet::default() };
                if CONFLICTS_BEFORE_PRIORITY <= conflicts && !was_long {
                    for dataset in Vec::from_iter(tables.into_keys().chain(overtaken)) {
                        reads.request_priority(self, caller, dataset).await?;
                    }
                }
            }
        })
    }
}
