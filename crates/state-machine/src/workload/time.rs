//! Random fences, expiries of leases, setbacks and rewinds of log time.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{Command, Maintenance, RewindClock, Setback};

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

    /// Sometimes returns a command that expires leases, records a setback or rewinds log time.
    pub(super) fn of_time(&mut self, view: &dyn View) -> Result<Option<Command>, ViewError> {
        if self.format < DEPENDENCY_FORMAT || !self.prng.one_in(60) {
            return Ok(None);
        }
        let log_ms = catalog::clock(view)?;
        let clock_ms = log_ms.saturating_sub(self.prng.below(3_000));
        let command = match self.prng.below(4) {
            0 => {
                let leases = catalog::leases(view)?.into_iter();
                Maintenance::ExpireLeases(leases.map(|(id, it)| (id, it.serial)).take(1).collect())
            }
            1 => {
                self.now_ms = clock_ms;
                Maintenance::BeginSetback(Setback {
                    former_ms: log_ms,
                    clock_ms,
                    changes_from_ms: log_ms,
                    repeated_from_ms: catalog::last_right_time(view, clock_ms)?,
                    repeated_until_ms: log_ms,
                })
            }
            2 => {
                let Some((began, _)) = catalog::setbacks(view)?.pop() else { return Ok(None) };
                Maintenance::EndSetback { began, has_skipped: self.prng.one_in(2) }
            }
            _ => {
                self.now_ms = clock_ms;
                Maintenance::RewindClock(RewindClock { from_ms: log_ms, to_ms: clock_ms })
            }
        };
        Ok(Some(Command::Maintenance(command)))
    }
}
