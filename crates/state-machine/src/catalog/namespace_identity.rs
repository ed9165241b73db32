//! The identity of a schema. A role on a schema covers no table of another schema of that name.

use std::collections::BTreeMap;

use alluvium_types::{DefinitionFault, LogIndex};
use bincode::{Decode, Encode};

use super::{PUBLIC_SCHEMA, namespace, user_extension, users};
use crate::record::{DatasetRecord, TrashRecord};
use crate::view::{View, ViewError, decode_record, record_at};
use crate::{Key, Table};

/// The index that created a schema; zero for one from before format 15.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct NamespaceId(pub LogIndex);

/// Returns the key of [`Table::NamespaceId`]. No branch has an empty name.
pub(crate) fn namespace_id_key(branch: Option<&str>, name: &str) -> Key {
    Key::branch_name(branch.unwrap_or_default(), name)
}

/// Returns the identity of a schema of the main branch, if that has one of this name.
pub(crate) fn namespace_id(view: &dyn View, name: &str) -> Result<Option<NamespaceId>, ViewError> {
    let id = record_at(view, Table::NamespaceId, &namespace_id_key(None, name), LogIndex::MAX)?;
    Ok(namespace(view, None, name)?.map(|_| id.unwrap_or_default()))
}

/// Returns the schemas that were created on a branch from format 15 on.
pub(super) fn namespace_ids(
    view: &dyn View,
    branch: Option<&str>,
) -> Result<BTreeMap<String, NamespaceId>, ViewError> {
    let (table, prefix) = (Table::NamespaceId, namespace_id_key(branch, ""));
    let decode = |(key, value): (Key, Vec<u8>)| {
        let name = String::from_utf8(key.0[prefix.0.len()..].to_vec());
        let name = name.map_err(|_not_text| ViewError::Dangling { table })?;
        Ok((name, decode_record(table, &value)?))
    };
    view.scan_prefix(table, &prefix, LogIndex::MAX)?.into_iter().map(decode).collect()
}

/// Returns whether any user has a role on a schema.
///
/// # Errors
/// A local fault.
pub fn is_granted(view: &dyn View, schema: &str) -> Result<bool, ViewError> {
    may_be_granted_since(view, schema, LogIndex(0))
}

/// Returns whether a user has a role on a schema, and was last changed at an index or later.
fn may_be_granted_since(view: &dyn View, schema: &str, at: LogIndex) -> Result<bool, ViewError> {
    for (name, user) in users(view)? {
        if at <= user.changed_at && user_extension(view, &name)?.schemas.contains_key(schema) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns why a dropped table cannot come back: its schema is gone, or it would come under the
/// roles on another one.
///
/// # Errors
/// A local fault.
pub fn undrop_fault(
    view: &dyn View,
    table: &DatasetRecord,
    trashed: &TrashRecord,
) -> Result<Option<DefinitionFault>, ViewError> {
    let Some((schema, _)) = table.name.as_str().split_once('.') else { return Ok(None) };
    let key = Key::dataset(table.dataset);
    let then: Option<Option<NamespaceId>> =
        record_at(view, Table::TrashNamespace, &key, LogIndex::MAX)?;
    let now = namespace_id(view, schema)?;
    let is_own = match (then, now) {
        (Some(Some(_)), None) => {
            return Ok(Some(DefinitionFault::SchemaNotFound(schema.to_owned())));
        }
        (Some(then), now) => then == now,
        // It was dropped before format 15, so the schema may be a successor without an identity.
        // Dropping a schema revokes its roles, so those on a successor are newer than the drop.
        (None, now) => {
            now == Some(NamespaceId::default())
                && !may_be_granted_since(view, schema, trashed.dropped_at)?
        }
    };
    let entered = if now.is_some() { schema } else { PUBLIC_SCHEMA };
    let fault = DefinitionFault::OtherSchema(table.name.to_string(), entered.to_owned());
    Ok((!is_own && is_granted(view, entered)?).then_some(fault))
}
