//! The text of a change of definitions in `system.log`.

use alluvium_types::{
    ColumnChange, ConsumerAction, ConsumerChange, Definition, MaterializedViewChange, Object,
    Property, PutView, Reshape, SequenceChange, StreamChange,
};

use super::TableNames;

pub(super) fn reshape(Reshape { dataset, change }: &Reshape, name_of: TableNames<'_>) -> String {
    let table = name_of(*dataset);
    match change {
        None => format!("new schema version of {table}"),
        Some(ColumnChange::Nullable(column, true)) => {
            format!("{table}: drop not null of {column:?}")
        }
        Some(ColumnChange::Nullable(column, false)) => {
            format!("{table}: set not null of {column:?}")
        }
        Some(ColumnChange::Type(column, to)) => format!("{table}: change {column:?} to {to}"),
        Some(ColumnChange::Computed(column)) => format!("{table}: compute {column:?}"),
        Some(ColumnChange::MaybeComputed(column)) => {
            format!("{table}: possibly compute {column:?}")
        }
        Some(ColumnChange::Key { columns, .. }) => {
            format!("{table}: set key ({})", columns.join(", "))
        }
        Some(ColumnChange::Enforced(true)) => format!("{table}: enforce the key"),
        Some(ColumnChange::Enforced(false)) => format!("{table}: stop enforcing the key"),
        Some(ColumnChange::Rename { column, to, .. }) => {
            format!("{table}: rename {column:?} to {to:?}")
        }
    }
}

pub(super) fn stream(table: &str, change: &StreamChange) -> String {
    match change {
        StreamChange::Enable { .. } => format!("make {table} a stream table"),
        StreamChange::Disable => format!("make {table} an ordinary table"),
        StreamChange::FreeStart(_) => format!("set first_version of {table}"),
        StreamChange::Append(_) => format!("move heads of {table}"),
        StreamChange::Expire => format!("apply the TTL of {table}"),
    }
}

pub(super) fn consumer(name: &str, change: &ConsumerChange) -> String {
    match change {
        ConsumerChange::Create { .. } => format!("create consumer {name}"),
        ConsumerChange::Alter(_, ConsumerAction::Advance { to, .. }) => {
            format!("advance consumer {name} to index {to}")
        }
        ConsumerChange::Alter(_, ConsumerAction::SetHold(_)) => {
            format!("set hold of consumer {name}")
        }
        ConsumerChange::Alter(_, ConsumerAction::Drop) => format!("drop consumer {name}"),
    }
}

/// An error can quote a row, so it is left out.
pub(super) fn materialized_view(view: &str, change: &MaterializedViewChange) -> String {
    match change {
        MaterializedViewChange::Create { .. } => format!("make {view} a materialized view"),
        MaterializedViewChange::SetRefresh(_) => format!("set refresh of {view}"),
        MaterializedViewChange::Refresh(it) => format!("refresh {view} to index {}", it.read_at),
        MaterializedViewChange::Clear { .. } => format!("leave {view} without data"),
        MaterializedViewChange::Fail { .. } => format!("the refresh of {view} has failed"),
        MaterializedViewChange::DiscardHistory => format!("discard the history of {view}"),
    }
}

pub(super) fn definition(change: &Definition, name_of: TableNames<'_>) -> String {
    let named = |object: &Object| match object {
        Object::Dataset(dataset) => name_of(*dataset),
        Object::View(name) => format!("view {name}"),
    };
    match change {
        Definition::ExpectTable { name, .. } | Definition::ExpectView { name, .. } => {
            format!("definition of {name} unchanged")
        }
        Definition::CreateSchema(name) => format!("create schema {name}"),
        Definition::DropSchema(name) => format!("drop schema {name}"),
        Definition::CommentSchema(name, _) => format!("comment on schema {name}"),
        // Only the table's current name is known here.
        Definition::Rename(Object::Dataset(_), to) => format!("rename a table to {to}"),
        Definition::Rename(object, to) => format!("rename {} to {to}", named(object)),
        Definition::PutView(PutView { name, .. }) | Definition::PutQueryView { name, .. } => {
            format!("define view {name}")
        }
        Definition::ExpectSchema(name) => format!("require schema {name}"),
        Definition::DropView(name) | Definition::DropViewIfExists(name) => {
            format!("drop view {name}")
        }
        Definition::DropIndex(_, name) => format!("drop index {name}"),
        Definition::Sequence(_, SequenceChange::Create(name, _)) => {
            format!("create sequence {name}")
        }
        Definition::Sequence(id, SequenceChange::Drop) => format!("drop sequence {}", id.0),
        Definition::Sequence(id, SequenceChange::ExpectNotPast(position)) => {
            format!("require sequence {} not past {}", id.0, position.value)
        }
        Definition::Sequence(id, _) => format!("alter sequence {}", id.0),
        Definition::SetProperty(object, Property::AddConstraint(new)) => {
            format!("add constraint {} to {}", new.name, named(object))
        }
        Definition::SetProperty(object, Property::DropConstraint(name)) => {
            format!("drop constraint {name} of {}", named(object))
        }
        Definition::SetProperty(object, _) => format!("set a property of {}", named(object)),
        Definition::SetDialect(dialect) => format!("dialect = {}", dialect.name()),
        Definition::EnforceKeysByDefault(is_on) => format!("enforce_keys = {is_on}"),
    }
}
