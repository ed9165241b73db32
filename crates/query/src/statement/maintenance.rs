//! `ALTER TABLE .. SET` and `RESET`, `PIN TABLE` and `UNPIN TABLE`, and `ALTER SYSTEM PAUSE JOB`
//! and `RESUME JOB`.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::ObjectName;

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_sql::parser::ddl::ParsedMaintenance;

use super::Change;
use crate::plan::Planner;

impl Planner {
    /// Resolves the table of a maintenance statement.
    pub(crate) fn maintenance_change(
        &self,
        text: ParsedMaintenance,
        scope: &Arc<QueryScope>,
    ) -> Result<Change, Error> {
        Ok(match text {
            ParsedMaintenance::Pause { job, is_paused } => Change::PauseJob { job, is_paused },
            ParsedMaintenance::ConfirmClock => Change::ConfirmClock,
            ParsedMaintenance::Pin { table, is_pinned } => {
                let name = self.dataset(&ObjectName::from(table), scope)?.name().to_owned();
                Change::Pin { name, is_pinned }
            }
            ParsedMaintenance::Policy { table, settings } => {
                let name = self.dataset(&ObjectName::from(table), scope)?.name().to_owned();
                Change::SetPolicy { name, settings }
            }
        })
    }
}
