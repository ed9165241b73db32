//! The alarm and the notice about this node's clock.

use alluvium_state_machine::catalog;
use alluvium_types::limits::LOG_TIME_AHEAD_MS_MAX;

use super::probes::roughly;
use super::{Alarm, AlarmKind, HealthChecker, Notice};
use crate::clock::{Comparison, Doubt};
use crate::error::Error;

const CONFIRM: &str = "ALTER SYSTEM CONFIRM CLOCK";
const SHOW_TIME: &str = "timedatectl status";

impl HealthChecker {
    pub(super) fn clock_alarm(&self) -> Option<Alarm> {
        let confirm = || format!("alluvium sql \"{CONFIRM}\"");
        let (message, command) = match (self.cx.clock.comparison(), self.cx.clock.doubt()) {
            (Comparison::Outlier { by_ms }, _) => {
                let message = format!("its clock is {} those of a majority", offset(by_ms));
                (message, SHOW_TIME.to_owned())
            }
            (Comparison::Differs { node, by_ms }, _) => {
                let offset = offset(by_ms);
                let message =
                    format!("its clock is {offset} that of node {node}, and no majority agrees");
                (message, SHOW_TIME.to_owned())
            }
            (_, Some(Doubt::Ahead { by_ms, wait_ms, is_since_start: false })) => {
                let (by, wait) = (roughly(by_ms / 1_000), roughly(wait_ms / 1_000));
                (
                    format!(
                        "its clock has jumped {by} ahead; deletion by age ignores that for {wait}"
                    ),
                    confirm(),
                )
            }
            (_, Some(Doubt::Behind { by_ms })) if LOG_TIME_AHEAD_MS_MAX < by_ms => {
                (behind(by_ms), confirm())
            }
            _ => (behind(self.cx.log_time_ahead_ms().ok()??), confirm()),
        };
        Some(Alarm::new(AlarmKind::ClockSkew, self.node_object(), message, command))
    }

    /// A long stop looks like a jump, and is no fault.
    pub(super) fn clock_notice(&self) -> Option<Notice> {
        let Doubt::Ahead { by_ms, wait_ms, is_since_start: true } = self.cx.clock.doubt()? else {
            return None;
        };
        let (by, wait) = (roughly(by_ms / 1_000), roughly(wait_ms / 1_000));
        self.deletes_by_age().ok()?.then(|| Notice {
            object: self.node_object(),
            message: format!(
                "its clock shows {by} of downtime; deletion by age ignores that gap for {wait}"
            ),
            command: CONFIRM.to_owned(),
        })
    }

    fn deletes_by_age(&self) -> Result<bool, Error> {
        let view = self.cx.view();
        for (_, table) in catalog::names(view, self.cx.applied())? {
            if catalog::layout(view, table)?.ttl.is_some()
                || catalog::policy(view, table)?.policy.retention_ms.is_some()
            {
                return Ok(true);
            }
        }
        Ok(!catalog::trash(view)?.is_empty())
    }
}

fn behind(by_ms: u64) -> String {
    let by = roughly(by_ms / 1_000);
    format!("its clock is {by} behind a recorded time; set it, or confirm it if it is right")
}

fn offset(by_ms: i64) -> String {
    let direction = if 0 < by_ms { "ahead of" } else { "behind" };
    format!("{} {direction}", roughly(by_ms.unsigned_abs() / 1_000))
}
