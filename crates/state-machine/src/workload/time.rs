//! Random fences, expiries of leases and rewinds of log time.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{Command, Maintenance, RewindClock};

use super::Workload;
use crate::{View, ViewError, catalog};

impl Workload {
    /// Sometimes puts a fence around a command.
    pub(super) fn fenced(&mut self, command: Command) -> Command {
        if self.format < DEPENDENCY_FORMAT || !self.prng.one_in(40) {
            return command;
        }
        command.fenced_by(self.prng.below(3).into())
    }

    /// Sometimes returns a command that expires leases or rewinds log time.
    pub(super) fn of_time(&mut self, view: &dyn View) -> Result<Option<Command>, ViewError> {
        if self.format < DEPENDENCY_FORMAT || !self.prng.one_in(60) {
            return Ok(None);
        }
        let command = if self.prng.one_in(2) {
            let leases = catalog::leases(view)?.into_iter();
            Maintenance::ExpireLeases(leases.map(|(id, it)| (id, it.serial)).take(1).collect())
        } else {
            let from_ms = catalog::clock(view)?;
            self.now_ms = from_ms.saturating_sub(self.prng.below(3_000));
            let right_until_ms = catalog::last_right_time(view, self.now_ms)?;
            Maintenance::RewindClock(RewindClock { from_ms, to_ms: self.now_ms, right_until_ms })
        };
        Ok(Some(Command::Maintenance(command)))
    }
}
