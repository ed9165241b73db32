//! INV-R18: a node that runs answers whatever it is asked, once all faults are over.

use std::collections::BTreeMap;
use std::time::Duration;

use alluvium_simulated_runtime::Process;

use super::{Violation, hold};

/// How long an answer may take when nothing is wrong.
const ANSWER_MAX: Duration = Duration::from_secs(20);

/// What was asked, and of whom: not answered yet.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    open: BTreeMap<u64, Process>,
    asked: u64,
}

impl Answers {
    /// Notes a question; returns its number.
    pub(crate) fn ask(&mut self, process: Process) -> u64 {
        self.asked += 1;
        self.open.insert(self.asked, process);
        self.asked
    }

    pub(crate) fn answered(&mut self, number: u64) {
        self.open.remove(&number);
    }

    /// Forgets what only a process knew that has ended.
    pub(crate) fn ended(&mut self, process: Process) {
        self.open.retain(|_, asked| *asked != process);
    }

    /// Counts what a process has not answered yet.
    pub(crate) fn open_at(&self, process: Process) -> usize {
        self.open.values().filter(|asked| **asked == process).count()
    }

    pub(crate) fn are_all_there(&self) -> bool {
        self.open.is_empty()
    }

    /// Judges what is open when all has been calm for a while.
    pub(crate) fn check(&self, calm_for: Duration) -> Result<(), Violation> {
        let first = self.open.first_key_value().filter(|_| ANSWER_MAX < calm_for);
        hold("INV-R18", first.is_none(), || {
            format!("question {first:?} was never answered, and {} others", self.open.len() - 1)
        })
    }
}
