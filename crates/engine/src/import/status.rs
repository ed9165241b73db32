//! What a follower reports to the `import` job.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_state_machine::record::FollowPhase;
use alluvium_types::DatasetKey;

use super::sources::FollowedTable;

/// A working stream measures its lag more often than this. Any longer silence counts as lag.
const SILENCE: Duration = Duration::from_secs(2);

/// What can fail by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Stream,
    Publication,
    RetainedLog,
    RepeatedVerification,
    Discovery,
    Copy(DatasetKey),
    Verification(DatasetKey),
}

#[derive(Debug, Default)]
pub(super) struct Status {
    /// The lag of an open stream, with the monotonic time at which it was measured.
    pub(super) lag: Option<(Duration, Duration)>,
    /// See [`alluvium_import::Survey::is_filtered`].
    pub(super) is_filtered: bool,
    /// The table whose rows are being copied.
    pub(super) copying: Option<DatasetKey>,
    pub(super) failures: BTreeMap<Subject, String>,
}

impl Status {
    /// Returns why a table makes no progress.
    pub(super) fn failure_of(&self, table: &FollowedTable) -> Option<&String> {
        let own = if table.is_streamed() { Subject::Verification } else { Subject::Copy };
        self.failures.get(&own(table.dataset)).filter(|_| table.is_running())
    }

    pub(super) fn progress_of(&self, table: &FollowedTable, now: Duration) -> String {
        let is_failing = self.failures.contains_key(&Subject::Stream)
            || (!table.is_streamed() && self.failure_of(table).is_some());
        let state = match (table.state.phase, self.lag) {
            _ if !table.is_running() => "paused",
            _ if is_failing => "retrying",
            _ if self.copying == Some(table.dataset) => "copying",
            (FollowPhase::Copying | FollowPhase::Repairing, _) => "waiting to copy",
            (_, None) => "connecting",
            (FollowPhase::CatchingUp, _) => "catching up",
            _ if table.state.differs() => "diverged",
            _ if table.state.suspect_at.is_some() => "verifying",
            (FollowPhase::Following, Some((lag, at))) => {
                let silence = now.checked_sub(at).filter(|it| SILENCE < *it).unwrap_or_default();
                return format!("lag {} ms", (lag + silence).as_millis());
            }
        };
        state.to_owned()
    }
}
