//! Dispatches a [`Definition`].

use alluvium_types::{Definition, DropView, IndexChange, LogIndex, Object, Rejection};

use super::draft::{Draft, Stop};
use super::{indexes, namespaces, properties, query_views, rename, sequences, views};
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
            // A branch takes a materialized view for a plain one.
            let stored = catalog::named_on_main(draft.view(), name)?.map(|it| it.query.changed_at);
            match catalog::view_changed_at(draft.view(), name)?.or(stored) {
                Some(actual) if actual == *changed_at => Ok(()),
                actual => conflict(*changed_at, actual.unwrap_or(draft.index)),
            }
        }
        Definition::CreateSchema(_)
        | Definition::DropSchema(_)
        | Definition::CommentSchema(..)
        | Definition::ExpectSchema(_) => {
            let (name, change) = definition.namespace_change().expect("it is about a schema");
            namespaces::apply(draft, None, name, &change)
        }
        Definition::Rename(Object::Dataset(dataset), to) => {
            rename::table(draft, draft.resolved(*dataset), to)
        }
        Definition::Rename(Object::View(name), to) => rename::view(draft, name, to),
        Definition::PutView(put) => views::put(draft, put).map(drop),
        Definition::PutQueryView { name, view, replaces } => {
            query_views::put(draft, name, view, *replaces)
        }
        Definition::DropViewIfExists(name)
            if catalog::view_changed_at(draft.view(), name)?.is_none() =>
        {
            Ok(())
        }
        Definition::DropView(name) | Definition::DropViewIfExists(name) => {
            views::end(draft, &DropView { name: name.clone() }).map(drop)
        }
        Definition::SetProperty(Object::Dataset(dataset), property) => {
            properties::set(draft, &Object::Dataset(draft.resolved(*dataset)), property)
        }
        Definition::SetProperty(view @ Object::View(_), property) => {
            properties::set(draft, view, property)
        }
        Definition::DropIndex(dataset, name) => {
            indexes::alter(draft, draft.resolved(*dataset), name, &IndexChange::Drop).map(drop)
        }
        Definition::Sequence(id, change) => sequences::apply(draft, *id, change),
        Definition::SetDialect(dialect) => draft.put(Table::Dialect, Key::empty(), dialect),
        Definition::EnforceKeysByDefault(is_on) => {
            match (is_on, draft.view().get(Table::EnforceKeys, &Key::empty())?.is_some()) {
                (true, false) => draft.put_bytes(Table::EnforceKeys, Key::empty(), Vec::new()),
                (false, true) => draft.delete(Table::EnforceKeys, Key::empty()),
                (true, true) | (false, false) => {}
            }
            Ok(())
        }
    }
}
