//! Reads of the objects that have a name and no history: simple views, users, buckets and sessions.

use std::str::FromStr;

use alluvium_types::{BucketName, DatasetName, LogIndex, SessionId, UserName};

use crate::record::{BucketRecord, UserRecord, ViewRecord};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// Returns a view as it is defined now.
///
/// # Errors
/// A local fault.
pub fn view_named(view: &dyn View, name: &DatasetName) -> Result<Option<ViewRecord>, ViewError> {
    record_at(view, Table::View, &Key::name(name), LogIndex::MAX)
}

/// Returns all views as they are defined now, by name.
///
/// # Errors
/// A local fault.
pub fn views(view: &dyn View) -> Result<Vec<(DatasetName, ViewRecord)>, ViewError> {
    by_name(view, Table::View)
}

/// Returns a user as it is now.
///
/// # Errors
/// A local fault.
pub fn user(view: &dyn View, name: &UserName) -> Result<Option<UserRecord>, ViewError> {
    record_at(view, Table::User, &Key::user(name), LogIndex::MAX)
}

/// Returns a bucket as it is now, also one that was removed; nothing when the log never had one of that name.
///
/// # Errors
/// A local fault.
pub fn bucket(view: &dyn View, name: &str) -> Result<Option<BucketRecord>, ViewError> {
    record_at(view, Table::Bucket, &Key::bucket(name), LogIndex::MAX)
}

/// Returns all buckets of the log, by name, with those that were removed.
///
/// # Errors
/// A local fault.
pub fn buckets(view: &dyn View) -> Result<Vec<(BucketName, BucketRecord)>, ViewError> {
    by_name(view, Table::Bucket)
}

/// Returns the user whose a session is; nothing for one that is anybody's, or is not open.
///
/// # Errors
/// A local fault.
pub fn session_owner(view: &dyn View, id: SessionId) -> Result<Option<UserName>, ViewError> {
    record_at(view, Table::SessionOwner, &Key::session(id), LogIndex::MAX)
}

/// Says whether somebody may use a session: to everybody but its user it is not there.
///
/// # Errors
/// A local fault.
pub fn is_session_of(view: &dyn View, id: SessionId, actor: &str) -> Result<bool, ViewError> {
    Ok(session_owner(view, id)?.is_none_or(|owner| owner.as_str() == actor))
}

/// Returns all users as they are now, by name.
///
/// # Errors
/// A local fault.
pub fn users(view: &dyn View) -> Result<Vec<(UserName, UserRecord)>, ViewError> {
    by_name(view, Table::User)
}

/// Returns the newest records of a table whose keys are names.
pub(super) fn by_name<N: FromStr, R: bincode::Decode<()>>(
    view: &dyn View,
    table: Table,
) -> Result<Vec<(N, R)>, ViewError> {
    let mut found = Vec::new();
    for (key, value) in view.scan_prefix(table, &Key::empty(), LogIndex::MAX)? {
        let name = String::from_utf8(key.0).ok().and_then(|name| name.parse().ok());
        let name = name.ok_or(ViewError::Dangling { table })?;
        found.push((name, decode_record(table, &value)?));
    }
    Ok(found)
}
