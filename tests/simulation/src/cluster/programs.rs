//! A rolling upgrade: nodes begin with an earlier version, and restart with the later one, or go
//! back.
//!
//! Both are this code. The earlier one refuses messages with entries of a format that it does not
//! know, as its peer port does. No node goes back once such an entry may be in a log, and all have
//! the later version in the end.

use alluvium_stdx::Prng;
use alluvium_types::{Command, Entry, Envelope, Keep, KeepChange};

use super::Cluster;
use super::machine::machine_of;
use crate::plan::Mischief;

/// The newest format of entries that the earlier program reads.
const EARLIER_FORMAT: u16 = 6;

impl Cluster {
    pub(super) fn begin_with_earlier_program(&mut self) {
        if self.plan.mischief.contains(&Mischief::Upgrade) {
            for (id, machine) in &mut self.machines {
                machine.format = Some(EARLIER_FORMAT);
                self.wire.limit_format(*id, machine.format);
            }
        }
    }

    /// Takes the next step of an upgrade at a node; says whether it was given the later program.
    pub(super) fn change_program(&mut self, id: u64, prng: &mut Prng) -> bool {
        if prng.one_in(2) && self.use_later_command() {
            self.trace.inject("command of the later program");
            return false;
        }
        if self.upgrade(id) {
            return true;
        }
        if !self.is_later_command_used {
            self.machines.get_mut(&id).expect("machines stay").format = Some(EARLIER_FORMAT);
            self.restart(id);
            self.trace.inject("downgrade");
        }
        false
    }

    /// Has the next process of a machine be of the later program; says whether it had the earlier one.
    pub(super) fn upgrade(&mut self, id: u64) -> bool {
        let was_earlier =
            self.machines.get_mut(&id).expect("machines stay").format.take().is_some();
        if was_earlier && !self.restart(id) {
            self.kill(id);
        }
        was_earlier
    }

    /// Has a leader of the later program propose what only that knows, whatever the others run.
    fn use_later_command(&mut self) -> bool {
        let (Some((process, node)), Some(dataset)) = (self.leader(), self.dataset) else {
            return false;
        };
        let id = machine_of(process);
        let machine = self.machines.get(&id).expect("machines stay");
        if machine.format.is_some() || machine.stopping == Some(process) {
            return false;
        }
        let envelope = Envelope {
            session: None,
            actor: "operator".to_owned(),
            proposed_at_ms: self.wall_ms(id),
            expected_index: None,
            command: Command::Keep(Keep { dataset, change: KeepChange::Pin { is_pinned: true } }),
        };
        let entry = Entry::command(&envelope, &[]).expect("a small command");
        assert!(EARLIER_FORMAT < entry.format(), "the earlier program would know it");
        self.is_later_command_used = true;
        self.world.spawn(process, async move { drop(node.propose(entry).await) });
        true
    }
}
