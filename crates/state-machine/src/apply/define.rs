//! Dispatches a [`Definition`], and keeps the list of schemas.
//!
//! Invariant: creating or dropping a schema never moves a table or view into or out of it.

use alluvium_types::limits::VIEWS_MAX;
use alluvium_types::{
    Definition, DefinitionFault, DropView, LogIndex, Object, Rejection, is_schema_name,
};

use super::draft::{Draft, Stop};
use super::{properties, query_views, rename, views};
use crate::{Key, Table, catalog};

pub(super) fn apply(draft: &mut Draft<'_>, definition: &Definition) -> Result<(), Stop> {
    let conflict = |expected, actual| Err(Rejection::ExpectedIndex { expected, actual }.into());
    match definition {
        Definition::ExpectTable { dataset, name, schema_version } => {
            let found = catalog::dataset(draft.view(), *dataset, LogIndex::MAX)?;
            match found.filter(|it| !it.dropped && it.schema_version == *schema_version) {
                Some(table) if table.name == *name => Ok(()),
                Some(_) | None => conflict(LogIndex(dataset.incarnation.0), draft.index),
            }
        }
        Definition::ExpectView { name, changed_at } => {
            match catalog::view_changed_at(draft.view(), name)? {
                Some(actual) if actual == *changed_at => Ok(()),
                actual => conflict(*changed_at, actual.unwrap_or(draft.index)),
            }
        }
        Definition::CreateSchema(name) => create_schema(draft, name),
        Definition::DropSchema(name) => {
            check_schema(draft, name)?;
            if let Some(member) = first_member(draft, name)? {
                return Err(refused(DefinitionFault::SchemaNotEmpty(name.clone(), member)));
            }
            draft.delete(Table::Namespace, Key::namespace(name));
            Ok(())
        }
        Definition::CommentSchema(name, comment) => {
            check_schema(draft, name)?;
            draft.put(Table::Namespace, Key::namespace(name), comment)
        }
        Definition::Rename(Object::Dataset(dataset), to) => {
            rename::table(draft, draft.resolved(*dataset), to)
        }
        Definition::Rename(Object::View(name), to) => rename::view(draft, name, to),
        Definition::PutView(put) => views::put(draft, put).map(drop),
        Definition::PutQueryView { name, view, replaces } => {
            query_views::put(draft, name, view, *replaces)
        }
        Definition::DropView(name) => views::end(draft, &DropView { name: name.clone() }).map(drop),
        Definition::SetProperty(Object::Dataset(dataset), property) => {
            properties::set(draft, &Object::Dataset(draft.resolved(*dataset)), property)
        }
        Definition::SetProperty(view @ Object::View(_), property) => {
            properties::set(draft, view, property)
        }
        Definition::EnforceKeysByDefault(is_on) => {
            match (is_on, catalog::enforces_keys(draft.view())?) {
                (true, false) => draft.put_bytes(Table::EnforceKeys, Key::empty(), Vec::new()),
                (false, true) => draft.delete(Table::EnforceKeys, Key::empty()),
                (true, true) | (false, false) => {}
            }
            Ok(())
        }
    }
}

fn refused(fault: DefinitionFault) -> Stop {
    Rejection::Definition(fault).into()
}

fn create_schema(draft: &mut Draft<'_>, name: &str) -> Result<(), Stop> {
    if !is_schema_name(name) {
        return Err(refused(DefinitionFault::SchemaName(name.to_owned())));
    }
    if catalog::has_namespace(draft.view(), name)? {
        return Err(refused(DefinitionFault::SchemaExists(name.to_owned())));
    }
    if VIEWS_MAX <= catalog::namespaces(draft.view())?.len() {
        return Err(draft.illegal("a cluster can have at most 4,096 schemas"));
    }
    if let Some(member) = first_member(draft, name)? {
        return Err(refused(DefinitionFault::SchemaShadows(name.to_owned(), member)));
    }
    draft.put(Table::Namespace, Key::namespace(name), &None::<String>)
}

fn check_schema(draft: &Draft<'_>, name: &str) -> Result<(), Stop> {
    match catalog::has_namespace(draft.view(), name)? {
        true => Ok(()),
        false => Err(refused(DefinitionFault::SchemaNotFound(name.to_owned()))),
    }
}

/// Returns a view, or a table of any branch, whose name begins with that of a schema.
fn first_member(draft: &Draft<'_>, schema: &str) -> Result<Option<String>, Stop> {
    let tables = catalog::all_names(draft.view(), LogIndex::MAX)?.into_iter().map(|(name, _)| name);
    let views = catalog::view_names(draft.view())?.into_iter().map(|name| name.to_string());
    let prefix = format!("{schema}.");
    let is_member =
        |name: &String| name.rsplit('/').next().is_some_and(|it| it.starts_with(&prefix));
    Ok(tables.chain(views).find(is_member))
}
