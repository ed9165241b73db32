//! Reads of the results that sessions keep for retries.

use alluvium_types::limits::SESSION_WINDOW;
use alluvium_types::{LogIndex, SessionRef};

use crate::record::{PAGE_RESULTS, ResultPage, ResultRecord, SessionRecord};
use crate::view::{View, ViewError, record_at};
use crate::{Key, Table};

/// Returns the result of a sequence number, if it has one and is within its session's window.
///
/// # Errors
/// A local fault.
pub fn session_result(
    view: &dyn View,
    SessionRef { id, sequence }: SessionRef,
) -> Result<Option<ResultRecord>, ViewError> {
    let session: Option<SessionRecord> =
        record_at(view, Table::Session, &Key::session(id), LogIndex::MAX)?;
    let age = session.and_then(|it| it.sequence_max.0.checked_sub(sequence.0));
    if age.is_none_or(|age| SESSION_WINDOW <= age) {
        return Ok(None);
    }
    let key = Key::result_page(id, sequence.0 / PAGE_RESULTS);
    let page: Option<ResultPage> = record_at(view, Table::ResultPage, &key, LogIndex::MAX)?;
    match page.into_iter().flatten().find(|(own, _)| *own == sequence) {
        Some((_, result)) => Ok(Some(result)),
        None => {
            record_at(view, Table::SessionResult, &Key::session_result(id, sequence), LogIndex::MAX)
        }
    }
}
