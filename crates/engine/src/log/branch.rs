//! A proposer on a branch: where it resolves table names, and what becomes of its commands.

use std::sync::Arc;

use alluvium_state_machine::{OnBranch, View};
use alluvium_types::{
    AccessChange, CatalogChange, Command, Definition, KeyedWrite, Maintenance, Object,
    RegisterWith, Rejection, RowWrite, Step,
};

use crate::error::Error;
use crate::log::proposer::Proposer;

impl Proposer {
    /// Returns a handle on a branch; `None` is the main one.
    pub(crate) fn on_branch(&self, branch: Option<&str>) -> Self {
        let view = |name| Arc::new(OnBranch::new(Arc::clone(&self.cx.store), Some(name)));
        let mut proposer = self.clone();
        proposer.branch = branch.map(view);
        proposer
    }

    /// Returns the metadata with the table names of this handle's branch.
    pub(crate) fn names(&self) -> &dyn View {
        match &self.branch {
            Some(branch) => branch.as_ref(),
            None => self.cx.view(),
        }
    }

    /// Makes a command create its tables and schemas on this handle's branch, and refuses one that
    /// would change the main branch. Other commands name a table by its key, which belongs to one
    /// branch.
    pub(super) fn for_branch(&self, mut command: Command) -> Result<Command, Error> {
        let Some(branch) = self.names().branch() else { return Ok(command) };
        if let Some(what) = main_only(&command) {
            let reason = format!("{what} can be changed only on the main branch");
            return Err(Error::Rejected(Rejection::Illegal { command: command.kind(), reason }));
        }
        let on_branch = |table| CatalogChange::RegisterOn { branch: branch.to_owned(), table };
        let plain = |register| on_branch(RegisterWith { register, settings: Vec::new() });
        #[expect(clippy::wildcard_enum_match_arm, reason = "few steps contain a name")]
        let of_step = |step: &Step| match step {
            Step::Create(register) => Some(plain(register.clone())),
            Step::CreateWith(table) => Some(on_branch(table.clone())),
            Step::Define(definition) => definition.namespace_change().map(|(name, change)| {
                let (branch, name) = (branch.to_owned(), name.to_owned());
                CatalogChange::NamespaceOn { branch, name, change }
            }),
            _ => None,
        };
        #[expect(clippy::wildcard_enum_match_arm, reason = "few commands contain a name")]
        match &mut command {
            Command::Register(register) => return Ok(Command::Catalog(plain(register.clone()))),
            Command::RegisterWith(table) => return Ok(Command::Catalog(on_branch(table.clone()))),
            Command::Transaction(transaction)
            | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. }) => {
                for step in &mut transaction.steps {
                    if let Some(change) = of_step(step) {
                        *step = Step::Catalog(change);
                    }
                }
            }
            _ => {}
        }
        Ok(command)
    }
}

/// Returns what a command changes, if all branches share that.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are about tables, or storage")]
fn main_only(command: &Command) -> Option<&'static str> {
    match command {
        Command::PutView(_) | Command::PutViewOver(_) | Command::DropView(_) => Some("views"),
        Command::Access(AccessChange::Grant { .. }) => Some("privileges"),
        Command::Access(_) => Some("users"),
        Command::Maintenance(Maintenance::CreateTag { .. } | Maintenance::DropTag { .. }) => {
            Some("tags")
        }
        Command::Maintenance(Maintenance::Profile(_)) => Some("search profiles"),
        Command::Maintenance(Maintenance::PauseJob { .. }) => Some("system settings"),
        Command::Transaction(transaction)
        | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. }) => {
            transaction.steps.iter().find_map(|step| match step {
                Step::Define(definition) => main_only_definition(definition),
                Step::MaterializedView(..) => Some("materialized views"),
                Step::Connector(..) | Step::Follow(_) => Some("connectors"),
                _ => None,
            })
        }
        _ => None,
    }
}

fn main_only_definition(definition: &Definition) -> Option<&'static str> {
    match definition {
        Definition::PutView(_)
        | Definition::PutQueryView { .. }
        | Definition::DropView(_)
        | Definition::DropViewIfExists(_)
        | Definition::Rename(Object::View(_), _)
        | Definition::SetProperty(Object::View(_), _) => Some("views"),
        Definition::EnforceKeysByDefault(_) | Definition::SetDialect(_) => Some("system settings"),
        Definition::ExpectTable { .. }
        | Definition::ExpectView { .. }
        | Definition::CreateSchema(_)
        | Definition::DropSchema(_)
        | Definition::ExpectSchema(_)
        | Definition::CommentSchema(..)
        | Definition::DropIndex(..)
        // A serial column needs these. SQL refuses the others on a branch.
        | Definition::Sequence(..)
        | Definition::Rename(Object::Dataset(_), _)
        | Definition::SetProperty(Object::Dataset(_), _) => None,
    }
}
