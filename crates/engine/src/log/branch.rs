//! A proposer on a branch: where it resolves table names, and what becomes of its commands.

use std::sync::Arc;

use alluvium_state_machine::{OnBranch, View};
use alluvium_types::{
    AccessChange, CatalogChange, Command, Definition, KeyedWrite, Object, RegisterWith, Rejection,
    RowWrite, Step,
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

    /// Makes a command create its tables on this handle's branch. Other commands name a table by
    /// its key, which belongs to one branch.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few commands contain a table's name")]
    pub(super) fn for_branch(&self, mut command: Command) -> Result<Command, Error> {
        let Some(branch) = self.names().branch() else { return Ok(command) };
        let on_branch = |table| CatalogChange::RegisterOn { branch: branch.to_owned(), table };
        let plain = |register| on_branch(RegisterWith { register, settings: Vec::new() });
        let kind = command.kind();
        let refused = |what: &str| {
            let reason = format!("{what} can be changed only on the main branch");
            Err(Error::Rejected(Rejection::Illegal { command: kind, reason }))
        };
        match &mut command {
            Command::Register(register) => return Ok(Command::Catalog(plain(register.clone()))),
            Command::RegisterWith(table) => return Ok(Command::Catalog(on_branch(table.clone()))),
            Command::PutView(_) | Command::PutViewOver(_) | Command::DropView(_) => {
                return refused("views");
            }
            Command::Access(AccessChange::Grant { .. }) => return refused("privileges"),
            Command::Transaction(transaction)
            | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. }) => {
                for step in &mut transaction.steps {
                    match step {
                        Step::Create(register) => *step = Step::Catalog(plain(register.clone())),
                        Step::CreateWith(table) => *step = Step::Catalog(on_branch(table.clone())),
                        Step::Define(
                            Definition::PutView(_)
                            | Definition::PutQueryView { .. }
                            | Definition::DropView(_)
                            | Definition::Rename(Object::View(_), _),
                        ) => return refused("views"),
                        Step::Connector(..) => return refused("connectors"),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
        Ok(command)
    }
}
