//! The cluster format: the newest entry format that every member reads.
//!
//! One entry that a member cannot read would stop that member, and perhaps the quorum. So no entry
//! above the cluster format is proposed, except the one that raises it, and the leader proposes
//! that only after every member has reported the new format.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_types::codec::{
    BASE_FORMAT, CLONE_FORMAT, DEFINITION_FORMAT, DEPENDENCY_FORMAT, FORMAT_VERSION,
    IDENTITY_FORMAT, KEYED_FORMAT, LINEAGE_FORMAT,
};
use alluvium_types::{
    Command, Definition, Incarnation, KeyedWrite, Maintenance, Object, Recipe, RowWrite, Step,
};
use futures::future::join_all;

use crate::error::Error;
use crate::log::dependents::steps_of;
use crate::log::proposer::Proposer;

const REPLY_MAX: Duration = Duration::from_secs(1);

/// What a member knows about the formats of the others.
#[derive(Debug, Default)]
pub(crate) struct Formats {
    /// What each member reported last.
    reported: Mutex<BTreeMap<u64, u16>>,
    /// The format that this node has begun to raise the cluster to. From then on no older node may
    /// join through it.
    raising: AtomicU16,
}

impl Formats {
    pub(crate) fn raising(&self) -> u16 {
        self.raising.load(Ordering::SeqCst)
    }

    fn reported(&self) -> MutexGuard<'_, BTreeMap<u64, u16>> {
        self.reported.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Proposer {
    pub(crate) fn cluster_format(&self) -> Result<u16, Error> {
        Ok(catalog::format(self.cx.view())?)
    }

    /// Returns the members that reported a lower format than this binary's, with that format.
    pub(crate) fn outdated_members(&self) -> Vec<(u64, u16)> {
        let reported = self.shared.formats.reported().clone();
        reported.into_iter().filter(|(_, format)| *format < FORMAT_VERSION).collect()
    }

    /// Returns the newest format that this node may propose. A single node raises the format with
    /// the first entry that needs it.
    pub(crate) fn usable_format(&self) -> Result<u16, Error> {
        if self.cx.is_single_node() { Ok(FORMAT_VERSION) } else { self.cluster_format() }
    }

    pub(crate) fn can_seal_uploads(&self) -> Result<bool, Error> {
        Ok(8 <= self.usable_format()?)
    }

    pub(crate) async fn can_record_lineage(&self) -> Result<bool, Error> {
        Box::pin(self.refresh_format()).await?;
        Ok(LINEAGE_FORMAT <= self.usable_format()?)
    }

    pub(crate) async fn can_undrop(&self) -> Result<bool, Error> {
        Box::pin(self.refresh_format()).await?;
        self.can_erase()
    }

    /// Returns whether a branch can record its base, and a merge can expect definitions.
    pub(crate) async fn can_record_base(&self) -> Result<bool, Error> {
        Box::pin(self.refresh_format()).await?;
        Ok(IDENTITY_FORMAT <= self.usable_format()?)
    }

    /// Returns whether a write can reserve and hold tables, copy on write, and expect a schema.
    pub(crate) fn can_reserve(&self) -> Result<bool, Error> {
        Ok(IDENTITY_FORMAT <= self.usable_format()?)
    }

    pub(crate) fn can_erase(&self) -> Result<bool, Error> {
        Ok(CLONE_FORMAT <= self.usable_format()?)
    }

    pub(crate) async fn can_erase_across_renames(&self) -> Result<bool, Error> {
        Box::pin(self.refresh_format()).await?;
        Ok(IDENTITY_FORMAT <= self.usable_format()?)
    }

    /// Returns whether commands of format 15 can be proposed.
    pub(crate) async fn can_record_dependencies(&self) -> Result<bool, Error> {
        Box::pin(self.refresh_format()).await?;
        Ok(DEPENDENCY_FORMAT <= self.usable_format()?)
    }

    /// Returns whether writes may name their keys. An ordinary write must not end a single node's
    /// option of returning to the first release, so there something else has to raise the format.
    pub(crate) fn can_write_by_key(&self) -> Result<bool, Error> {
        let format = self.cluster_format()?;
        Ok(KEYED_FORMAT <= format || (self.cx.is_single_node() && BASE_FORMAT < format))
    }

    /// Returns the recipe of a new table, with the writer version chosen if it was left open.
    pub(crate) fn with_writer(&self, recipe: Recipe) -> Result<Recipe, Error> {
        Ok(match recipe.writer_version {
            Recipe::NEWEST_WRITER => {
                Recipe { writer_version: Recipe::newest_writer_of(self.usable_format()?), ..recipe }
            }
            _ => recipe,
        })
    }

    /// Refuses a command that a member could not read.
    pub(crate) async fn check_format(&self, command: &Command) -> Result<(), Error> {
        let needed = command.format();
        if needed <= BASE_FORMAT || needed <= self.usable_format()? {
            return Ok(());
        }
        Box::pin(self.refresh_format()).await?;
        let current = self.usable_format()?;
        if needed <= current {
            return Ok(());
        }
        let (command, reported) = (command.kind().name(), self.reported_formats());
        let waiting = reported.iter().filter(|(_, format)| format.is_none_or(|it| it < needed));
        let members = waiting.map(|(node, _)| *node).collect();
        Err(Error::FormatTooOld { command, needed, current, members })
    }

    /// Makes sure that the state has a format, for a released command that applies differently in it.
    pub(crate) async fn require_format(&self, format: u16) -> Result<(), Error> {
        let raise = Command::Maintenance(Maintenance::RaiseFormat { format });
        self.check_format(&raise).await?;
        if self.cluster_format()? < format {
            // Only a single node passes the check with a lower format.
            self.as_system().propose_leading(raise).await?;
        }
        Ok(())
    }

    /// Raises a single node to format 15 before a change of which that records more. One below 14
    /// keeps its way back, unless the command ends that, replaces the properties of a table, or
    /// creates a schema that a dropped table could be taken to belong to.
    pub(crate) async fn raise_before(&self, command: &Command) -> Result<(), Error> {
        if !self.cx.is_single_node() || !alters_catalog(command) {
            return Ok(());
        }
        let format = self.cluster_format()?.max(command.format());
        if format == IDENTITY_FORMAT
            || (format == DEFINITION_FORMAT
                && (alters_table(command) || self.reuses_schema_name(command)?))
        {
            self.who.check_permitted(command)?;
            Box::pin(self.require_format(DEPENDENCY_FORMAT)).await?;
        }
        Ok(())
    }

    /// Returns whether a command creates a schema whose name a dropped table has or gets as a prefix.
    fn reuses_schema_name(&self, command: &Command) -> Result<bool, Error> {
        let steps = steps_of(command);
        for step in steps.iter() {
            let Step::Define(Definition::CreateSchema(name)) = step else { continue };
            let is_dropped =
                |it: &Step| matches!(it, Step::Define(Definition::DropSchema(old)) if old == name);
            let (prefix, trash) = (format!("{name}."), catalog::trash(self.cx.view())?);
            if steps.iter().any(is_dropped)
                || trash.iter().any(|(table, _)| self.cx.name_of(*table).starts_with(&prefix))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Makes sure that the cluster format here is as high as it can be now.
    pub(crate) async fn refresh_format(&self) -> Result<(), Error> {
        if self.usable_format()? < FORMAT_VERSION {
            self.linearizable().await?;
            self.as_system().negotiate_format().await?;
        }
        Ok(())
    }

    /// Polls the members and, on the leader, raises the format if all of them read this binary's.
    pub(crate) async fn negotiate_format(&self) -> Result<(), Error> {
        let Some(peers) = &self.cx.peers else { return Ok(()) };
        if FORMAT_VERSION <= self.cluster_format()? {
            self.shared.formats.reported().clear();
            return Ok(());
        }
        let others = self.cx.other_members().into_iter();
        let polls = others.map(|member| async move {
            Some((member.node, peers.format(&member.peer(), REPLY_MAX).await?))
        });
        // Only fresh replies count: a silent member may come back with an older binary.
        *self.shared.formats.reported() = join_all(polls).await.into_iter().flatten().collect();
        let is_ready = || {
            let reads_it = |format: &Option<u16>| format.is_some_and(|it| FORMAT_VERSION <= it);
            self.cx.leads() && self.reported_formats().values().all(reads_it)
        };
        if !is_ready() {
            return Ok(());
        }
        self.shared.formats.raising.store(FORMAT_VERSION, Ordering::SeqCst);
        // Again, for a node that joined just before that.
        if is_ready() {
            let raise = Command::Maintenance(Maintenance::RaiseFormat { format: FORMAT_VERSION });
            self.propose_leading(raise).await?;
        }
        Ok(())
    }

    /// Returns the other members, each with its format if it responded to the last poll.
    fn reported_formats(&self) -> BTreeMap<u64, Option<u16>> {
        let others = self.cx.other_members().into_iter();
        let reported = self.shared.formats.reported();
        others.map(|member| (member.node, reported.get(&member.node).copied())).collect()
    }
}

/// Returns whether a command changes the columns or the properties of an existing table.
fn alters_table(command: &Command) -> bool {
    let alters = |step: &Step| {
        matches!(step, Step::Evolve(_))
            || matches!(step, Step::Define(Definition::SetProperty(Object::Dataset(table), _))
                if table.incarnation != Incarnation::UNMADE)
    };
    let (Command::Transaction(transaction)
    | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. })) = command
    else {
        return matches!(command, Command::Evolve(_));
    };
    transaction.steps.iter().any(alters)
}

/// Returns whether a command may alter or drop what the catalog has.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others change rows, or only add objects")]
fn alters_catalog(command: &Command) -> bool {
    let alters = |step: &Step| match step {
        Step::Define(Definition::ExpectSchema(_)) => false,
        Step::Define(_) | Step::Evolve(_) | Step::Reshape(_) | Step::Drop(_) | Step::Catalog(_) => {
            true
        }
        _ => false,
    };
    match command {
        Command::Evolve(_) | Command::Drop(_) | Command::Catalog(_) => true,
        Command::Transaction(transaction)
        | Command::Keyed(KeyedWrite { write: RowWrite::Transaction(transaction), .. }) => {
            transaction.steps.iter().any(alters)
        }
        _ => false,
    }
}
