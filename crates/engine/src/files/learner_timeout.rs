//! The time after which garbage collection stops waiting for a silent learner.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::api::Member;

const DEFAULT: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(crate) struct LearnerTimeout(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    timeout: Option<Duration>,
    /// Since when this leader has waited for the first response of a member, in nanoseconds.
    unheard: BTreeMap<u64, u64>,
}

impl LearnerTimeout {
    pub(crate) fn set(&self, timeout: Duration) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).timeout = Some(timeout);
    }

    /// Removes the learners that have timed out. Only a leader knows of any.
    pub(super) fn retain_awaited(&self, members: &mut Vec<Member>, leads: bool, now_ns: u64) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (timeout, before) =
            (state.timeout.unwrap_or(DEFAULT), std::mem::take(&mut state.unheard));
        members.retain(|member| {
            let unheard_for = || {
                let since_ns = before.get(&member.node).copied().unwrap_or(now_ns);
                state.unheard.insert(member.node, since_ns);
                Duration::from_nanos(now_ns.saturating_sub(since_ns))
            };
            !leads || member.votes || member.silent_for.unwrap_or_else(unheard_for) < timeout
        });
    }
}
