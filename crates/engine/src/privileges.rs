//! Authorization: who a client is, and which role each command requires.
//!
//! Every command passes [`Identity::check_permitted`] in the proposer, whatever protocol it came
//! by. An identity holds the privileges that the log had when it was created, so a server creates
//! one for each call.

use alluvium_state_machine::record::DatasetRecord;
use alluvium_types::{
    Command, ConsumerAction, ConsumerChange, DatasetKey, Definition, IndexChange, KeepChange,
    LogIndex, Maintenance, Rights, Role, Step, StreamChange, UserName,
};

use crate::error::Error;

/// A client and its privileges.
///
/// The default is the program that embeds the node, which has full access.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Identity {
    /// The authenticated user.
    pub user: Option<UserName>,
    /// The client's privileges.
    pub rights: Rights,
}

impl Identity {
    /// Returns an anonymous identity without privileges.
    #[must_use]
    pub fn nobody() -> Self {
        Self { user: None, rights: Rights::none() }
    }

    /// Writes to the audit log that a request of this client was denied.
    pub fn audit_denial(&self, reason: &str) {
        if let Some(user) = &self.user {
            tracing::info!(target: "alluvium::audit", %user, reason, "denied");
        }
    }
}

impl Identity {
    /// Refuses somebody without a role on everything.
    pub(crate) fn check_role(&self, role: Role) -> Result<(), Error> {
        needs(self.rights.everywhere(role), role, "all tables")
    }

    /// Refuses a client that may not change the rows of a table that it can see.
    pub(crate) fn check_writer_of(&self, table: &DatasetRecord) -> Result<(), Error> {
        match self.rights.on_dataset(table.dataset, Role::Writer) {
            true => Ok(()),
            false => Err(Error::NotWritable { table: table.name.to_string() }),
        }
    }

    /// The same without the table's name, which the client may not be allowed to know.
    fn check_writer(&self, dataset: DatasetKey) -> Result<(), Error> {
        needs(self.rights.on_dataset(dataset, Role::Writer), Role::Writer, "the table")
    }

    fn check_maintenance(&self, command: &Maintenance) -> Result<(), Error> {
        match command {
            Maintenance::SealUpload { dataset, .. }
            | Maintenance::AbortUpload { dataset, .. }
            | Maintenance::Hold { dataset, .. } => self.check_writer(*dataset),
            Maintenance::Fenced(fenced) => self.check_permitted(&fenced.command),
            Maintenance::PlanFile(plan) => self.check_writer(plan.dataset),
            Maintenance::StageFile { written, .. } => self.check_writer(written.attest.dataset),
            // The query has checked the role on the sequence.
            Maintenance::Allocate(_) | Maintenance::Lock(_) | Maintenance::ExpireLeases(_) => {
                self.check_any_writer()
            }
            // A retention gives up history, as an expire does.
            Maintenance::SetPolicy { .. } => self.check_role(Role::Writer),
            Maintenance::AlterIndex {
                change: IndexChange::Measured(_) | IndexChange::Trial(_),
                ..
            } => self.check_role(Role::Admin),
            Maintenance::CreateIndex { .. }
            | Maintenance::Reserve { .. }
            | Maintenance::AlterIndex { .. } => self.check_role(Role::Writer),
            Maintenance::RaiseFormat { .. }
            | Maintenance::Profile(_)
            | Maintenance::CreateTag { .. }
            | Maintenance::DropTag { .. }
            | Maintenance::EnforceRetention { .. }
            | Maintenance::EnforceRetentionAt { .. }
            | Maintenance::RewindClock(_)
            | Maintenance::BeginSetback(_)
            | Maintenance::EndSetback { .. }
            | Maintenance::SweepHeads
            | Maintenance::PauseJob { .. } => self.check_role(Role::Admin),
        }
    }

    /// Refuses a command that the one whom this handle acts for may not have done.
    pub(crate) fn check_permitted(&self, command: &Command) -> Result<(), Error> {
        match command {
            // Nobody else has a use for one, and there is room for so many.
            Command::OpenSession(_) | Command::OpenSessionOf(_) => {
                self.check_any_writer()
            }
            Command::Register(_)
            | Command::RegisterWith(_)
            | Command::Evolve(_)
            | Command::Expire(_)
            | Command::Drop(_)
            // The role includes reading every table, so a clone reveals nothing.
            | Command::Catalog(_)
            | Command::PutView(_)
            | Command::PutViewOver(_)
            | Command::DropView(_) => self.check_role(Role::Writer),
            Command::Stage(_)
            | Command::Append(_)
            | Command::Upsert(_)
            | Command::Tombstone(_)
            | Command::Seal(_)
            | Command::Compact(_) => {
                self.check_writer(command.dataset().expect("these name a dataset"))
            }
            Command::Attest(_)
            | Command::AttestIn(_)
            | Command::Swept(_)
            | Command::Checkpoint(_)
            | Command::Access(_)
            | Command::Erasure(_)
            | Command::Bucket(_) => self.check_role(Role::Admin),
            Command::Keyed(keyed) => self.check_permitted(&keyed.write.command()),
            Command::Blob(_) => self.check_role(Role::Writer),
            Command::Maintenance(command) => self.check_maintenance(command),
            Command::Keep(keep) => match keep.change {
                KeepChange::Pin { .. } => self.check_writer(keep.dataset),
                KeepChange::Move { .. } | KeepChange::Left | KeepChange::Detach => self.check_role(Role::Admin),
            },
            Command::Transaction(it) => it.steps.iter().try_for_each(|it| self.check_step(it)),
        }
    }

    fn check_step(&self, step: &Step) -> Result<(), Error> {
        match step {
            Step::Unchanged { .. }
            | Step::AllUnchanged(_)
            | Step::NotErased { .. }
            | Step::Request(_)
            | Step::Report(_) => Ok(()),
            Step::Define(Definition::EnforceKeysByDefault(_) | Definition::SetDialect(_)) => {
                self.check_role(Role::Admin)
            }
            // During an upgrade, a delete by key has this condition.
            Step::Define(Definition::ExpectTable { dataset, .. }) => self.check_writer(*dataset),
            Step::Stream(dataset, StreamChange::Append(_)) => self.check_writer(*dataset),
            Step::Stream(_, StreamChange::Disable | StreamChange::Expire) => {
                self.check_role(Role::Admin)
            }
            // The transaction has checked whose consumer it is.
            Step::Consumer(_, ConsumerChange::Alter(_, ConsumerAction::Advance { .. })) => {
                self.check_any_writer()
            }
            Step::Create(_)
            | Step::Stream(..)
            | Step::Consumer(..)
            | Step::MaterializedView(..)
            | Step::CreateWith(_)
            | Step::CreateIndex(..)
            | Step::Catalog(_)
            | Step::Evolve(_)
            | Step::Reshape(_)
            | Step::Fill(_)
            | Step::Adopt(_)
            | Step::Define(_)
            | Step::Drop(_) => self.check_role(Role::Writer),
            Step::Tombstone(tombstone) => self.check_writer(tombstone.dataset),
            Step::LockRows(locks) => self.check_writer(locks.keys.dataset),
            Step::Append(append) => self.check_writer(append.dataset),
            Step::Upsert(upsert) => self.check_writer(upsert.dataset),
            Step::Truncate(dataset)
            | Step::CopyOnWrite(dataset)
            | Step::RemoveFiles(dataset, _)
            | Step::Lineage(dataset, _) => self.check_writer(*dataset),
            Step::Connector(..) | Step::Follow(_) => self.check_role(Role::Admin),
        }
    }

    pub(crate) fn check_any_writer(&self) -> Result<(), Error> {
        needs(self.rights.somewhere(Role::Writer), Role::Writer, "something")
    }

    pub(crate) fn audit_names(&self, index: LogIndex, names: &str) {
        if let Some(user) = &self.user {
            tracing::info!(target: "alluvium::audit", %user, %index, %names, "read");
        }
    }
}

fn needs(is_held: bool, role: Role, on: &'static str) -> Result<(), Error> {
    match is_held {
        true => Ok(()),
        false => Err(Error::NotPermitted { role, on }),
    }
}
