//! What protects views and profiles while the state is below format 15, in which apply does not.

use std::borrow::Cow;

use alluvium_state_machine::{Preview, catalog};
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    CatalogChange, Command, Definition, KeyedWrite, PutViewOver, Rejection, RowWrite, SchemaChange,
    Step,
};

use crate::error::Error;
use crate::log::proposer::Proposer;

impl Proposer {
    /// Refuses a type that would change what a view shows. On a single node, it also raises the
    /// format before a name leaves a table while there are profiles.
    pub(super) async fn protect_dependents(&self, command: &Command) -> Result<(), Error> {
        let steps = steps_of(command);
        let (retypes, frees) = (steps.iter().any(may_retype), steps.iter().any(frees_name));
        if !(retypes || frees) || DEPENDENCY_FORMAT <= self.cluster_format()? {
            return Ok(());
        }
        self.who.check_permitted(command)?;
        if retypes {
            let mut preview = Preview::new(Box::pin(self.linearizable()).await?);
            for step in steps.iter() {
                match preview.apply(self.names(), step)? {
                    None => {}
                    Some(needed) if is_about_type(&needed) => {
                        return Err(Error::Rejected(needed));
                    }
                    // Apply decides: the command may be the retry of one that has succeeded.
                    Some(_) => break,
                }
            }
        }
        if frees && self.cx.is_single_node() && !catalog::profiles(self.cx.view())?.is_empty() {
            Box::pin(self.require_format(DEPENDENCY_FORMAT)).await?;
        }
        Ok(())
    }
}

/// Returns the steps of a transaction, or the one that does what a change of the catalog does.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others change no type and free no name")]
pub(super) fn steps_of(command: &Command) -> Cow<'_, [Step]> {
    let step = match command {
        Command::Transaction(transaction)
        | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. }) => {
            return Cow::Borrowed(&transaction.steps);
        }
        Command::Evolve(evolve) => Step::Evolve(evolve.clone()),
        Command::PutView(put) | Command::PutViewOver(PutViewOver { put, .. }) => {
            Step::Define(Definition::PutView(put.clone()))
        }
        Command::DropView(view) => Step::Define(Definition::DropView(view.name.clone())),
        Command::Drop(table) => Step::Drop(table.clone()),
        Command::Catalog(change) => Step::Catalog(change.clone()),
        _ => return Cow::Borrowed(&[]),
    };
    Cow::Owned(vec![step])
}

fn may_retype(step: &Step) -> bool {
    let widens = |change: &SchemaChange| matches!(change, SchemaChange::Widen { .. });
    matches!(step, Step::Evolve(evolve) if evolve.changes.iter().any(widens))
        || matches!(step, Step::Define(Definition::PutView(put)) if put.replaces)
}

fn frees_name(step: &Step) -> bool {
    matches!(
        step,
        Step::Drop(_)
            | Step::Catalog(CatalogChange::Trash { .. })
            | Step::Define(
                Definition::Rename(..) | Definition::DropView(_) | Definition::DropViewIfExists(_)
            )
    )
}

fn is_about_type(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::ViewsNeed { what, .. } if what.starts_with("the type of column"))
}
