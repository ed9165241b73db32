//! The entries that follow a clock which is behind log time: setbacks and rewinds (ADR 0105).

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

/// Records that this node's clock is behind log time, if it is. Moves log time back to it if the
/// node `may_rewind` from there.
pub(super) async fn begin(
    proposer: &Proposer,
    may_rewind: &(dyn Fn(u64) -> bool + Sync),
) -> Result<(), Error> {
    let cx = &proposer.cx;
    loop {
        let (log_ms, clock_ms) = (catalog::clock(cx.view())?, cx.clock.wall_ms());
        if log_ms.saturating_sub(clock_ms) <= LOG_TIME_AHEAD_MS_MAX {
            return Ok(());
        }
        if !open(cx)?.iter().any(|(_, it)| covers(it, log_ms, clock_ms)) {
            let right_until_ms = catalog::last_right_time(cx.view(), clock_ms)?;
            let repeated_until_ms = log_ms.min(clock_ms + REPEATED_MS_MAX);
            let setback = Setback { log_ms, clock_ms, right_until_ms, repeated_until_ms };
            propose(proposer, Maintenance::BeginSetback(setback)).await?;
        }
        if !may_rewind(log_ms) {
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

/// Ends the setbacks whose log time the clock has reached, on its way from `last_ms` to `now_ms`.
pub(super) async fn end_reached(
    proposer: &Proposer,
    last_ms: u64,
    now_ms: u64,
) -> Result<(), Error> {
    let step_ms = now_ms.saturating_sub(last_ms) + SKEW_MS_MAX;
    for (began, SetbackRecord { setback, stood_at_ms, .. }) in open(&proposer.cx)? {
        if setback.log_ms <= now_ms {
            // A rewind holds, unless the clock has gained all that it had lost.
            let has_skipped = stood_at_ms == setback.log_ms
                || setback.log_ms.saturating_sub(setback.clock_ms) <= step_ms;
            propose(proposer, Maintenance::EndSetback { began, has_skipped }).await?;
        }
    }
    Ok(())
}

/// Takes this node's clock to be right: moves log time back to it, and ends all setbacks.
pub(crate) async fn confirm(proposer: &Proposer) -> Result<(), Error> {
    begin(proposer, &|_| true).await?;
    if proposer.cx.log_time_ahead_ms()?.is_none() {
        for (began, record) in open(&proposer.cx)? {
            let has_skipped = record.setback.log_ms <= proposer.cx.clock.wall_ms();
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

fn covers(record: &SetbackRecord, log_ms: u64, clock_ms: u64) -> bool {
    record.stood_at_ms == log_ms
        && record.setback.right_until_ms <= clock_ms
        && log_ms.min(clock_ms + REPEATED_MS_MAX / 2) <= record.setback.repeated_until_ms
}

async fn propose(proposer: &Proposer, command: Maintenance) -> Result<(), Error> {
    proposer.propose(&Caller::system(), Command::Maintenance(command), &[]).await.map(drop)
}
