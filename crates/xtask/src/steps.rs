//! The steps of a command, each with its result and its time.
//!
//! A failed step does not stop the later ones, so that one run shows everything that is wrong.

use std::time::Duration;

use anyhow::{Result, bail};

use crate::ui;

#[derive(Default)]
pub(crate) struct Steps {
    done: Vec<Step>,
    /// The time that was saved by running steps concurrently.
    overlap: Duration,
}

struct Step {
    name: &'static str,
    took: Duration,
    failure: Option<String>,
}

impl Steps {
    /// Runs a step; returns its value if it succeeded.
    #[expect(clippy::disallowed_types, reason = "xtask does not depend on stdx and its clock")]
    pub(crate) fn run<T>(
        &mut self,
        name: &'static str,
        step: impl FnOnce() -> Result<T>,
    ) -> Option<T> {
        let start = std::time::Instant::now();
        let outcome = step();
        let failure = outcome.as_ref().err().map(|error| format!("{error:#}"));
        if let Some(failure) = &failure {
            ui::warn(&format!("{name}: {failure}"));
        }
        self.done.push(Step { name, took: start.elapsed(), failure });
        outcome.ok()
    }

    /// Runs two sequences of steps concurrently, and returns their results.
    #[expect(clippy::disallowed_methods, reason = "xtask does not depend on stdx and its threads")]
    pub(crate) fn concurrently<A: Send, B>(
        &mut self,
        first: impl FnOnce(&mut Self) -> A + Send,
        second: impl FnOnce(&mut Self) -> B,
    ) -> (A, B) {
        let (mut left, mut right) = (Self::default(), Self::default());
        let results = std::thread::scope(|scope| {
            let thread = scope.spawn(|| first(&mut left));
            let second = second(&mut right);
            (thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), second)
        });
        self.overlap += left.overlap + right.overlap + left.total().min(right.total());
        self.done.extend(left.done.into_iter().chain(right.done));
        results
    }

    fn total(&self) -> Duration {
        self.done.iter().map(|step| step.took).sum::<Duration>().saturating_sub(self.overlap)
    }

    /// Prints the time of each step, and fails if any of them did.
    pub(crate) fn conclude(self, command: &str) -> Result<()> {
        ui::warn(&self.table());
        let failed = self.done.iter().filter_map(|step| Some((step.name, step.failure.as_ref()?)));
        let reasons: Vec<String> = failed.map(|(name, why)| format!("\n{name}: {why}")).collect();
        let count = self.done.len();
        if reasons.is_empty() {
            ui::step(&format!("{command}: all {count} steps passed"));
            return Ok(());
        }
        bail!("{command}: {} of {count} steps failed:{}", reasons.len(), reasons.concat())
    }

    fn table(&self) -> String {
        let line = |took: Duration, name: &str, result: &str| {
            let seconds = took.as_secs();
            format!("\n{:>4} min {:>2} s  {name}{result}", seconds / 60, seconds % 60)
        };
        let lines = self.done.iter().map(|step| {
            line(step.took, step.name, if step.failure.is_some() { ": FAILED" } else { "" })
        });
        let remark = if self.overlap.is_zero() { "" } else { " (some steps overlap)" };
        lines.chain([line(self.total(), "total", remark)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Step, Steps};
    use anyhow::anyhow;

    #[test]
    fn one_failed_step_fails_the_command_and_is_named() {
        let mut steps = Steps::default();
        assert_eq!(steps.run("a", || Ok(1)), Some(1));
        assert_eq!(steps.run("b", || Err::<(), _>(anyhow!("x"))), None);
        steps.run("c", || Ok(()));
        let error = steps.conclude("test").expect_err("b failed");
        assert_eq!(error.to_string(), "test: 1 of 3 steps failed:\nb: x");

        let mut steps = Steps::default();
        steps.run("a", || Ok(()));
        steps.conclude("test").expect("nothing failed");
    }

    #[test]
    fn concurrent_steps_overlap_and_a_failure_of_either_counts() {
        let (mut steps, both) = (Steps::default(), std::sync::Barrier::new(2));
        let results = steps.concurrently(
            |steps| steps.run("a", || Err::<(), _>(anyhow!("{}", both.wait().is_leader()))),
            |steps| steps.run("b", || Ok(both.wait())).is_some(),
        );
        assert_eq!(results, (None, true));
        assert_eq!(steps.total(), steps.done[0].took.max(steps.done[1].took));
        let error = steps.conclude("test").expect_err("a failed");
        assert!(error.to_string().starts_with("test: 1 of 2 steps failed:\na: "), "{error}");
    }

    #[test]
    fn the_table_has_the_time_of_each_step_and_their_sum() {
        let step =
            |name, seconds, failure| Step { name, took: Duration::from_secs(seconds), failure };
        let done = vec![step("build", 754, None), step("tests", 9, Some("x".to_owned()))];
        let expected = "\n  12 min 34 s  build\n   0 min  9 s  tests: FAILED\n  12 min 43 s  total";
        assert_eq!(Steps { done, ..Steps::default() }.table(), expected);
    }
}
