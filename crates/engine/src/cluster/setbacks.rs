//! The entries that follow a clock which has gone back: setbacks and rewinds (ADR 0105).

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::SetbackRecord;
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use alluvium_types::{Command, LogIndex, Maintenance, RewindClock, Setback};

use crate::api::Caller;
use crate::clock::SKEW_MS_MAX;
use crate::context::Context;
use crate::error::Error;
use crate::log::proposer::Proposer;

/// How far past the clock a setback makes times unknown. It is renewed after half of that. With a
/// bound, a clock that was reset by years does not hide all history.
const REPEATED_MS_MAX: u64 = 24 * 60 * 60 * 1_000;

/// The shortest jump that can undo a setback which has ended. A shorter one is more likely a pause
/// of the machine, and would hide all history since the setback.
const JUMP_MS_MIN: u64 = 5 * 60 * 1_000;

/// A step ahead that a running node has seen.
#[derive(Debug, Clone, Copy)]
pub(super) struct Jump {
    from_ms: u64,
    by_ms: u64,
}

impl Jump {
    pub(super) fn between(from_ms: u64, to_ms: u64) -> Option<Self> {
        let by_ms = to_ms.saturating_sub(from_ms);
        (JUMP_MS_MIN <= by_ms).then_some(Self { from_ms, by_ms })
    }

    /// The sizes may differ by a tenth: a setback across a restart looks shorter than it was.
    fn undoes(self, setback: &Setback) -> bool {
        let size_ms = setback.former_ms.saturating_sub(setback.clock_ms);
        setback.former_ms <= self.from_ms && self.by_ms.abs_diff(size_ms) <= size_ms / 10
    }
}

/// Records that this node's clock is behind log time or a time that it has `shown_ms`, if it is.
/// Moves log time back to it if the node `may_rewind` from there.
pub(crate) async fn begin(
    proposer: &Proposer,
    shown_ms: u64,
    may_rewind: &(dyn Fn(u64) -> bool + Sync),
) -> Result<(), Error> {
    let cx = &proposer.cx;
    loop {
        let (log_ms, clock_ms) = (catalog::clock(cx.view())?, cx.clock.wall_ms());
        if let Some(setback) = unrecorded(cx, log_ms, log_ms.max(shown_ms), clock_ms)? {
            propose(proposer, Maintenance::BeginSetback(setback)).await?;
        }
        if !is_ahead(log_ms, clock_ms) || !may_rewind(log_ms) {
            return Ok(());
        }
        let rewind = RewindClock { from_ms: log_ms, to_ms: cx.clock.wall_ms() };
        propose(proposer, Maintenance::RewindClock(rewind)).await?;
        tracing::info!(by_ms = log_ms - clock_ms, "rewinding log time");
        if log_ms < catalog::clock(cx.view())? {
            // The leader's clock is the one that is ahead.
            return Ok(());
        }
    }
}

/// Begins again the setbacks that had ended before a `jump` of their size: the clock may have been
/// behind all along. [`end_reached`] then ends them as skipped.
pub(super) async fn reopen_undone(proposer: &Proposer, jump: Jump) -> Result<(), Error> {
    let records = catalog::setbacks(proposer.cx.view())?;
    let had_ended = |setback: &Setback| {
        let mut copies = records.iter().filter(|(_, it)| it.setback == *setback);
        copies.all(|(_, it)| it.skipped_until_ms.is_some_and(|end_ms| end_ms <= jump.from_ms))
    };
    for (_, SetbackRecord { setback, .. }) in &records {
        if jump.undoes(setback) && had_ended(setback) {
            propose(proposer, Maintenance::BeginSetback(*setback)).await?;
        }
    }
    Ok(())
}

/// Ends the setbacks whose former time the clock has reached, on its way from `last_ms` to `now_ms`.
pub(super) async fn end_reached(
    proposer: &Proposer,
    last_ms: u64,
    now_ms: u64,
) -> Result<(), Error> {
    for (began, record) in open(&proposer.cx)? {
        let Setback { former_ms, clock_ms, changes_from_ms, .. } = record.setback;
        if former_ms <= now_ms {
            // The clock was set, unless it was seen behind and has advanced by less than that.
            let was_seen = changes_from_ms < last_ms && last_ms < former_ms;
            let has_skipped =
                !was_seen || former_ms.saturating_sub(clock_ms) <= now_ms - last_ms + SKEW_MS_MAX;
            propose(proposer, Maintenance::EndSetback { began, has_skipped }).await?;
        }
    }
    Ok(())
}

fn open(cx: &Context) -> Result<Vec<(LogIndex, SetbackRecord)>, Error> {
    let mut setbacks = catalog::setbacks(cx.view())?;
    setbacks.retain(|(_, it)| it.skipped_until_ms.is_none());
    Ok(setbacks)
}

/// Returns the setback from `former_ms` to `clock_ms`, unless it is small or an open one covers it.
fn unrecorded(
    cx: &Context,
    log_ms: u64,
    former_ms: u64,
    clock_ms: u64,
) -> Result<Option<Setback>, Error> {
    // A clock that is likely to be the wrong one casts no doubt on the times of the others.
    let margin_ms = if cx.clock.is_unfit() { 0 } else { REPEATED_MS_MAX };
    let needed_ms = log_ms.min(clock_ms + margin_ms / 2);
    let covers = |it: &Setback| {
        it.former_ms.abs_diff(former_ms) <= LOG_TIME_AHEAD_MS_MAX
            && !is_ahead(it.clock_ms, clock_ms)
            && (needed_ms <= it.repeated_until_ms || !is_ahead(needed_ms, clock_ms))
    };
    if !is_ahead(former_ms, clock_ms) || open(cx)?.iter().any(|(_, it)| covers(&it.setback)) {
        return Ok(None);
    }
    let (changes_from_ms, repeated_from_ms, repeated_until_ms) = if is_ahead(log_ms, clock_ms) {
        (log_ms, catalog::last_right_time(cx.view(), clock_ms)?, log_ms.min(clock_ms + margin_ms))
    } else {
        // No recorded time is repeated, and the clock may have dated changes already.
        (clock_ms.saturating_sub(LOG_TIME_AHEAD_MS_MAX), 0, 0)
    };
    Ok(Some(Setback { former_ms, clock_ms, changes_from_ms, repeated_from_ms, repeated_until_ms }))
}

fn is_ahead(time_ms: u64, clock_ms: u64) -> bool {
    LOG_TIME_AHEAD_MS_MAX < time_ms.saturating_sub(clock_ms)
}

async fn propose(proposer: &Proposer, command: Maintenance) -> Result<(), Error> {
    proposer.propose(&Caller::system(), Command::Maintenance(command), &[]).await.map(drop)
}
