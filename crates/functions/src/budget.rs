//! The bound on the work for one value, where that is not linear in its size.

use std::cell::Cell;

use crate::error::{Result, with_state};
use crate::limits::{STEPS_MAX, STEPS_PER_BYTE_MAX};

pub(crate) struct Budget {
    /// What takes the steps, for the error.
    subject: &'static str,
    steps_max: usize,
    steps: Cell<usize>,
}

impl Budget {
    pub(crate) fn new(subject: &'static str, value_bytes: usize) -> Self {
        let steps_max = STEPS_MAX + STEPS_PER_BYTE_MAX * value_bytes;
        Self { subject, steps_max, steps: Cell::new(0) }
    }

    pub(crate) fn spend(&self, steps: usize) -> Result<()> {
        self.steps.set(self.steps.get().saturating_add(steps));
        if self.steps.get() <= self.steps_max {
            return Ok(());
        }
        let Self { subject, steps_max, .. } = self;
        let message = format!("{subject} exceeds the limit of {steps_max} steps for one value");
        Err(with_state("54000", message + "; simplify it"))
    }
}
