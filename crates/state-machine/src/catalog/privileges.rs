//! The privileges of a user, with the roles on schemas resolved to tables and views.

use std::collections::BTreeMap;

use alluvium_types::{Grant, LogIndex, Object, Rights, Role, SecretName, UserName};
use bincode::{Decode, Encode};

use super::{has_namespace, names, view_names};
use crate::record::UserRecord;
use crate::view::{View, ViewError, record_at};
use crate::{Key, OnBranch, Table};

/// The schema of the names without one.
pub const PUBLIC_SCHEMA: &str = "public";

/// What [`UserRecord`] lacks, whose encoding is released. An empty one is not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserExtension {
    /// When secrets expire, in milliseconds since 1970.
    pub expiries: BTreeMap<SecretName, u64>,
    /// The roles on schemas.
    pub schemas: BTreeMap<String, Role>,
}

/// Returns the rest of a user's record.
///
/// # Errors
/// If the metadata cannot be read.
pub fn user_extension(view: &dyn View, name: &UserName) -> Result<UserExtension, ViewError> {
    Ok(record_at(view, Table::UserExtension, &Key::user(name), LogIndex::MAX)?.unwrap_or_default())
}

/// Returns a user's privileges. A role on a schema applies to what is in it now, on the main branch.
///
/// # Errors
/// If the metadata cannot be read.
pub fn rights(view: &dyn View, name: &UserName, user: &UserRecord) -> Result<Rights, ViewError> {
    let (mut grants, main) = (user.grants.clone(), OnBranch::new(view, None));
    for (schema, role) in user_extension(view, name)?.schemas {
        let prefix = if schema == PUBLIC_SCHEMA { String::new() } else { format!("{schema}.") };
        let is_member = |rest: &str| match rest.split_once('.') {
            Some((other, _)) if prefix.is_empty() => has_namespace(&main, other).map(|it| !it),
            Some(_) | None => Ok(true),
        };
        for (rest, table) in
            names::names_in(view, Table::Name, &Key(prefix.clone().into_bytes()), LogIndex::MAX)?
        {
            grants.extend(
                is_member(&rest)?.then_some(Grant { object: Object::Dataset(table), role }),
            );
        }
        for name in view_names(view)? {
            if name.as_str().strip_prefix(&prefix).map_or(Ok(false), is_member)? {
                grants.push(Grant { object: Object::View(name), role: Role::Reader });
            }
        }
    }
    Ok(Rights::of(user.role, grants))
}
