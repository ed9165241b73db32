//! The alarm for a materialized view whose refresh has failed.

use alluvium_state_machine::catalog::{self, MaterializedView};

use super::HealthChecker;
use super::alarm::{Alarm, AlarmKind};

const LIST_VIEWS: &str = "alluvium sql \"SELECT name, last_error FROM system.materialized_views\"";

impl HealthChecker {
    /// The error can quote a row, so the alarm does not have it. Metadata that cannot be read has its
    /// own alarm.
    pub(super) fn view_alarms(&self) -> Vec<Alarm> {
        let alarm = |view: MaterializedView| {
            view.progress.error?;
            let message = match view.definition.populated_at {
                Some(_) => "its refresh fails, and it keeps its earlier rows",
                None => "its query has failed, and it has no data",
            };
            let object = match self.may_see_details() {
                true => format!("materialized view {}", view.table.name),
                false => "a materialized view".to_owned(),
            };
            Some(Alarm::new(AlarmKind::RefreshFailing, object, message, LIST_VIEWS))
        };
        let all = catalog::materialized_views(self.cx.view()).unwrap_or_default();
        all.into_iter().filter_map(alarm).collect()
    }
}
