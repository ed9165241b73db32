//! Finds names with a space in a command. A binary before format 14 cannot decode them.

#![expect(clippy::wildcard_enum_match_arm, reason = "the others have no name, or need format 14")]

use crate::{
    AccessChange, CatalogChange, Command, DatasetName, Definition, DropView, Maintenance, Object,
    ProfileChange, PutView, PutViewOver, RegisterWith, Step,
};

fn has_space(name: &DatasetName) -> bool {
    name.as_str().contains(' ')
}

fn in_view(put: &PutView) -> bool {
    has_space(&put.name) || has_space(&put.definition.base)
}

fn in_object(object: &Object) -> bool {
    matches!(object, Object::View(name) if has_space(name))
}

fn in_catalog(change: &CatalogChange) -> bool {
    change.new_table().is_some_and(has_space)
}

pub(super) fn in_command(command: &Command) -> bool {
    match command {
        Command::Register(register) | Command::RegisterWith(RegisterWith { register, .. }) => {
            has_space(&register.name)
        }
        Command::PutView(put) | Command::PutViewOver(PutViewOver { put, .. }) => in_view(put),
        Command::DropView(DropView { name }) => has_space(name),
        Command::Access(AccessChange::Grant { object, .. }) => in_object(object),
        Command::Catalog(change) => in_catalog(change),
        Command::Maintenance(Maintenance::Profile(ProfileChange::Put { profile, .. })) => {
            profile.tables.iter().any(has_space)
        }
        Command::Transaction(transaction) => transaction.steps.iter().any(in_step),
        _ => false,
    }
}

fn in_step(step: &Step) -> bool {
    match step {
        Step::Create(register) | Step::CreateWith(RegisterWith { register, .. }) => {
            has_space(&register.name)
        }
        Step::Catalog(change) => in_catalog(change),
        Step::Define(definition) => in_definition(definition),
        _ => false,
    }
}

fn in_definition(definition: &Definition) -> bool {
    match definition {
        Definition::ExpectTable { name, .. }
        | Definition::ExpectView { name, .. }
        | Definition::DropView(name) => has_space(name),
        Definition::CreateSchema(name) => name.contains(' '),
        Definition::Rename(object, name) => in_object(object) || has_space(name),
        Definition::PutView(put) => in_view(put),
        Definition::PutQueryView { name, view, .. } => {
            has_space(name) || view.sources.iter().any(|source| has_space(&source.name))
        }
        Definition::SetProperty(object, _) => in_object(object),
        _ => false,
    }
}
