//! The bound on the work for one value, where that is not linear in its size.

use std::cell::Cell;

use crate::call::Call;
use crate::error::{Error, Result, with_state};
use crate::limits::{STEPS_MAX, STEPS_PER_BYTE_MAX, UNCHECKED_STEPS};

pub(crate) struct Budget<'a> {
    /// What takes the steps, for the error.
    subject: &'static str,
    steps_max: usize,
    steps: Cell<usize>,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl<'a> Budget<'a> {
    pub(crate) fn new(subject: &'static str, value_bytes: usize, call: &Call<'a>) -> Self {
        let steps_max = STEPS_MAX + STEPS_PER_BYTE_MAX * value_bytes;
        Self { subject, steps_max, steps: Cell::new(0), is_cancelled: call.is_cancelled }
    }

    pub(crate) fn spend(&self, steps: usize) -> Result<()> {
        let before = self.steps.replace(self.steps.get().saturating_add(steps));
        if before / UNCHECKED_STEPS != self.steps.get() / UNCHECKED_STEPS && (self.is_cancelled)() {
            return Err(Error::Cancelled);
        }
        if self.steps.get() <= self.steps_max {
            return Ok(());
        }
        let Self { subject, steps_max, .. } = self;
        let message = format!("{subject} exceeds the limit of {steps_max} steps for one value");
        Err(with_state("54000", message + "; simplify it"))
    }
}
