//! The wait for seals: of a node that stops, and of a large commit under a small memory budget.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileContent;
use alluvium_types::{DatasetKey, FileId, LogIndex};
use tokio::time::timeout_at;

use crate::error::Error;
use crate::tables::ddl::Tables;

/// The bucket of a seal may be slow.
const SEAL_WAIT_MAX: Duration = Duration::from_secs(10);

/// Waits until the planned seals are written or have failed, unless one of them is overdue.
pub(crate) async fn await_seals(tables: &Tables) -> Result<(), Error> {
    /// The last seal that a commit has waited for in vain. The later ones wait behind it.
    static OVERDUE: Mutex<Option<(DatasetKey, FileId)>> = Mutex::new(None);
    let overdue = || OVERDUE.lock().unwrap_or_else(PoisonError::into_inner);
    let planned = catalog::planned(tables.cx.view())?;
    if overdue().is_some_and(|it| planned.contains(&it)) {
        return Ok(());
    }
    let deadline = tokio::time::Instant::now() + SEAL_WAIT_MAX;
    for (dataset, file) in planned {
        let plan = catalog::file(tables.cx.view(), dataset, file, LogIndex::MAX)?;
        if plan.is_some_and(|it| matches!(it.content, FileContent::Seal { .. })) {
            match timeout_at(deadline, tables.inventory.await_file(dataset, file)).await {
                Ok(Ok(_) | Err(Error::JobFailed { .. })) => {}
                Ok(Err(error)) => return Err(error),
                Err(_elapsed) => {
                    *overdue() = Some((dataset, file));
                    break;
                }
            }
        }
    }
    Ok(())
}
