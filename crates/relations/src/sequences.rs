//! Name resolution and privilege checks for sequences.
//!
//! A user has a role on a sequence globally, or through a table whose default calls it.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Int64Array, RecordBatch};

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::syntax::{Relation, normalized};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::SequenceRecord;
use alluvium_types::{Role, SequenceId, SequencePosition, TEMPORARY_SCHEMA};

use crate::schemas;

pub type Found = (SequenceId, SequenceRecord);

pub(crate) fn has_role(id: SequenceId, role: Role, scope: &QueryScope) -> Result<bool, Error> {
    Ok(scope.rights.everywhere(role)
        || scope.pending.counters.contains_key(&id)
        || catalog::sequence_users(scope.sources.view.as_ref(), id)?
            .iter()
            .any(|(table, _)| scope.rights.on_dataset(table.dataset, role)))
}

/// Refuses a call of a function that changes a sequence, or a default with one, without the role.
pub fn check_writer(function: &str, id: SequenceId, scope: &QueryScope) -> Result<(), Error> {
    let is_permitted = match function {
        "nextval" => has_role(id, Role::Writer, scope)?,
        _ => scope.rights.everywhere(Role::Writer) || scope.pending.counters.contains_key(&id),
    };
    let action = format!("{function}() of this sequence");
    is_permitted.then_some(()).ok_or(Error::RoleRequired { action, role: Role::Writer })
}

/// Finds a sequence by its name in the catalog, if the user may read it.
pub fn by_name(name: &str, scope: &QueryScope) -> Result<Option<Found>, Error> {
    match catalog::sequence_named(scope.sources.view.as_ref(), name)? {
        Some(found) if has_role(found.0, Role::Reader, scope)? => Ok(Some(found)),
        Some(_) | None => Ok(None),
    }
}

/// Finds the sequence that a statement names.
pub fn find(relation: &Relation, scope: &QueryScope) -> Result<Option<Found>, Error> {
    let path = match schemas::schema_of(relation, scope)? {
        Some(schema) => vec![schema],
        None => [vec![TEMPORARY_SCHEMA.to_owned()], schemas::search_path(scope)?].concat(),
    };
    let name = normalized(relation.parts.last().expect("a name has a part"));
    let mut found = path.iter().map(|schema| by_name(&schemas::stored(schema, &name), scope));
    found.find_map(Result::transpose).transpose()
}

pub fn existing(relation: &Relation, scope: &QueryScope) -> Result<Found, Error> {
    let name = || Vec::from_iter(relation.parts.iter().map(normalized)).join(".");
    find(relation, scope)?.ok_or_else(|| not_found(&name(), scope))
}

pub fn not_found(name: &str, scope: &QueryScope) -> Error {
    match scope.can_read_all() {
        true => Error::refused("42P01", format!("sequence {name:?} does not exist")),
        false => Error::NotPermitted { what: format!("sequence {name:?}") },
    }
}

/// Refuses to change a sequence from a branch, unless it is this transaction's or session's own.
pub fn check_main(id: Option<SequenceId>, scope: &QueryScope) -> Result<(), Error> {
    let is_own = id.is_some_and(|id| scope.pending.counters.contains_key(&id));
    match scope.sources.view.branch().is_some() && !is_own {
        true => {
            Err(unsupported("changing a sequence on a branch; all branches share it, so use main"))
        }
        false => Ok(()),
    }
}

pub fn position((id, record): &Found, scope: &QueryScope) -> SequencePosition {
    scope.pending.counters.get(id).map_or(record.position, |counter| *counter.position())
}

/// Returns the one row that a sequence has as a table.
pub fn row(SequencePosition { value, is_called }: SequencePosition) -> RecordBatch {
    let columns: [(_, ArrayRef); 3] = [
        ("last_value", Arc::new(Int64Array::from(vec![value]))),
        ("log_cnt", Arc::new(Int64Array::from(vec![0]))),
        ("is_called", Arc::new(BooleanArray::from(vec![is_called]))),
    ];
    RecordBatch::try_from_iter(columns).expect("each column has one row")
}
