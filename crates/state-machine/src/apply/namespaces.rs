//! Schemas, in the sense of `CREATE SCHEMA`, on the main branch and on others.
//!
//! Invariant: creating or dropping a schema never moves a table into or out of it, on any branch.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::limits::VIEWS_MAX;
use alluvium_types::{DefinitionFault, LogIndex, NamespaceChange, Rejection, is_schema_name};

use super::draft::{Draft, Stop};
use crate::record::BranchNamespace;
use crate::{Key, OnBranch, Table, catalog};

pub(super) fn apply(
    draft: &mut Draft<'_>,
    branch: Option<&str>,
    name: &str,
    change: &NamespaceChange,
) -> Result<(), Stop> {
    let before = catalog::namespace(draft.view(), branch, name)?;
    let current = match change {
        NamespaceChange::Create => {
            check_new(draft, branch, name)?;
            Some(None)
        }
        NamespaceChange::Drop | NamespaceChange::Expect | NamespaceChange::Comment(_)
            if before.is_none() =>
        {
            return Err(refused(DefinitionFault::SchemaNotFound(name.to_owned())));
        }
        NamespaceChange::Expect => return Ok(()),
        NamespaceChange::Drop => match first_member(draft, branch, name)? {
            Some(member) => {
                return Err(refused(DefinitionFault::SchemaNotEmpty(name.to_owned(), member)));
            }
            None => None,
        },
        NamespaceChange::Comment(comment) => Some(comment.clone()),
    };
    if DEPENDENCY_FORMAT <= catalog::format(draft.view())? {
        let (table, key) = (Table::NamespaceId, catalog::namespace_id_key(branch, name));
        if before.is_none() {
            draft.put(table, key, &catalog::NamespaceId(draft.index))?;
        } else if current.is_none() && draft.view().get(table, &key)?.is_some() {
            if branch.is_none() {
                disown_dropped_tables(draft, name)?;
            }
            draft.delete(table, key);
        }
    }
    let Some(branch) = branch else {
        match current {
            Some(comment) => draft.put(Table::Namespace, Key::namespace(name), &comment)?,
            None => {
                draft.delete(Table::Namespace, Key::namespace(name));
                super::access::forget_schema(draft, name)?;
            }
        }
        return Ok(());
    };
    let base = catalog::branch_namespace(draft.view(), branch, name)?.map_or(before, |it| it.base);
    let key = Key::branch_name(branch, name);
    match base.is_some() || current.is_some() {
        true => draft.put(Table::BranchNamespace, key, &BranchNamespace { base, current })?,
        false => draft.delete(Table::BranchNamespace, key),
    }
    Ok(())
}

/// If this entry has created a schema that it drops, a successor could get the same identity. The
/// tables that were dropped from it then get one that no schema has.
fn disown_dropped_tables(draft: &mut Draft<'_>, schema: &str) -> Result<(), Stop> {
    let own = Some(catalog::NamespaceId(draft.index));
    if catalog::namespace_id(draft.view(), schema)? != own {
        return Ok(());
    }
    let prefix = format!("{schema}.");
    for (dataset, _) in catalog::trash(draft.view())? {
        let (table, key) =
            (catalog::dataset(draft.view(), dataset, LogIndex::MAX)?, Key::dataset(dataset));
        if table.is_some_and(|it| it.name.as_str().starts_with(&prefix))
            && draft.record(Table::TrashNamespace, &key)? == Some(own)
        {
            draft.put(Table::TrashNamespace, key, &Some(catalog::NamespaceId(LogIndex::MAX)))?;
        }
    }
    Ok(())
}

/// Gives a new branch the schemas of the main branch.
pub(super) fn copy_to(draft: &mut Draft<'_>, branch: &str) -> Result<(), Stop> {
    for (name, comment) in catalog::namespaces(draft.view())? {
        let record = BranchNamespace { base: Some(comment.clone()), current: Some(comment) };
        draft.put(Table::BranchNamespace, Key::branch_name(branch, &name), &record)?;
    }
    Ok(())
}

fn refused(fault: DefinitionFault) -> Stop {
    Rejection::Definition(fault).into()
}

fn check_new(draft: &Draft<'_>, branch: Option<&str>, name: &str) -> Result<(), Stop> {
    let view = OnBranch::new(draft.view(), branch);
    if !is_schema_name(name) {
        return Err(refused(DefinitionFault::SchemaName(name.to_owned())));
    }
    if catalog::has_namespace(&view, name)? {
        return Err(refused(DefinitionFault::SchemaExists(name.to_owned())));
    }
    if VIEWS_MAX <= catalog::namespaces(&view)?.len() {
        return Err(draft.illegal("a cluster can have at most 4,096 schemas"));
    }
    match first_member(draft, branch, name)? {
        Some(member) => Err(refused(DefinitionFault::SchemaShadows(name.to_owned(), member))),
        None => Ok(()),
    }
}

/// Returns a table or view whose name begins with that of a schema, and that would be moved by
/// creating or dropping that schema on a branch.
fn first_member(
    draft: &Draft<'_>,
    branch: Option<&str>,
    schema: &str,
) -> Result<Option<String>, Stop> {
    let (view, prefix) = (draft.view(), format!("{schema}."));
    let tables = match branch {
        Some(_) => catalog::names(&OnBranch::new(view, branch), LogIndex::MAX)?,
        None => catalog::all_names(view, LogIndex::MAX)?,
    };
    for (name, _) in tables {
        let is_moved = match name.split_once('/') {
            Some((other, name)) => {
                name.starts_with(&prefix)
                    && catalog::branch_namespace(view, other, schema)?.is_none()
            }
            None => name.starts_with(&prefix),
        };
        if is_moved {
            return Ok(Some(name));
        }
    }
    // Views are in the schemas of the main branch, so becoming like that branch moves none.
    let [here, on_main] = [branch, None].map(|branch| catalog::namespace(view, branch, schema));
    if here?.is_some() != on_main?.is_some() {
        return Ok(None);
    }
    let sequences = catalog::sequences(view)?.into_iter().map(|(_, record)| record);
    let unowned = sequences.filter(|it| it.owner.is_none()).map(|it| it.name);
    let mut shared = catalog::view_names(view)?.into_iter().chain(unowned).map(|it| it.to_string());
    Ok(shared.find(|name| name.starts_with(&prefix)))
}
