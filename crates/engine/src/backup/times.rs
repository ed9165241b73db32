//! Which backup has a time, also after a clock was wrong (ADR 0105).

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::SetbackRecord;
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;
use alluvium_types::{ErrorKind, LogIndex};

use super::fault_with_hint;
use super::manifest::ManifestName;
use super::repository::Repository;
use super::staging::Staging;
use super::state::State;
use crate::error::Error;

/// Returns the backup whose state or log has a time. Fails if a setback has made the time unknown.
pub(super) async fn covering_time<'a>(
    repository: &Repository,
    names: &'a [ManifestName],
    time_ms: u64,
    now_ms: u64,
    staging: &Staging,
) -> Result<Option<&'a ManifestName>, Error> {
    let Some(right) = first_since(names, time_ms, now_ms) else {
        let has_wrong = names.last().is_some_and(|it| time_ms <= it.time_ms);
        return if has_wrong { Err(time_is_unknown()) } else { Ok(None) };
    };
    let (setbacks, newest_ms) = newest_setbacks(repository, names, staging).await?;
    // The log of a backup that was made while log time was ahead begins before the jump.
    let has_time = |name: &&ManifestName| {
        let (earlier, later) = setbacks.split_at(setbacks.partition_point(|it| it.0 <= name.index));
        let uncorrected = earlier.last().filter(|it| name.time_ms <= it.1.setback.former_ms);
        time_ms <= name.time_ms
            && uncorrected.or(later.first()).is_some_and(|it| time_ms < it.1.setback.clock_ms)
    };
    let covering = names.iter().take_while(|it| *it != right).find(has_time).unwrap_or(right);
    let is_unknown = setbacks.iter().any(|(began, it)| {
        // A backup from before a wrong time shows that nothing else had changed until then.
        let is_earlier = covering.index < *began && covering.time_ms <= it.setback.clock_ms;
        !is_earlier && it.uncertain_at(time_ms, newest_ms).is_some()
    });
    if is_unknown { Err(time_is_unknown()) } else { Ok(Some(covering)) }
}

pub(super) fn time_is_unknown() -> Error {
    let message =
        "a clock was wrong, so the times of the changes around the restore point are unknown";
    fault_with_hint(ErrorKind::OutOfRange, message.to_owned(), "give a log index with --to")
}

/// Returns the first backup from a time on. One whose time is in the future, or after that of a
/// later backup, was made while a clock was ahead, and is skipped.
fn first_since(names: &[ManifestName], time_ms: u64, now_ms: u64) -> Option<&ManifestName> {
    let (mut first, mut next_ms) = (None, now_ms);
    for name in names.iter().rev() {
        if name.time_ms <= next_ms.saturating_add(LOG_TIME_AHEAD_MS_MAX) {
            next_ms = next_ms.min(name.time_ms);
            first = Some(name).filter(|it| time_ms <= it.time_ms).or(first);
        }
    }
    first
}

/// Returns the setbacks and the time of the newest intact backup. It also has those that came after
/// the restore point.
async fn newest_setbacks(
    repository: &Repository,
    names: &[ManifestName],
    staging: &Staging,
) -> Result<(Vec<(LogIndex, SetbackRecord)>, u64), Error> {
    for name in names.iter().rev() {
        let Some(manifest) = repository.intact_manifest(name).await? else { continue };
        match State::load(repository, &manifest, &staging.scratch()).await {
            Err(error) if error.kind() == ErrorKind::Corrupt => {
                tracing::warn!("skipping a backup: {error}");
            }
            state => return Ok((catalog::setbacks(state?.store.as_ref())?, manifest.time_ms)),
        }
    }
    Ok((Vec::new(), 0))
}
