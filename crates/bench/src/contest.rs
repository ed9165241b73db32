//! Runs contenders in turn: each round starts every contender once, in a process of its own.
//!
//! A ratio compares only figures of the same round, so that a drift of the machine's speed favors
//! no contender. Every second round runs in reverse order, so that none always follows another.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use alluvium_stdx::SystemClock;
use anyhow::{Context as _, Result, ensure};

use crate::args::Request;
use crate::plan::Plan;
use crate::results::{Better, Contested, Outcome, Row};
use crate::sample::{Params, Sample};
use crate::scratch::{Scratch, checkout};
use crate::subprocess::{beside, last_line, own_path, python};
use crate::ui;

/// The exit code of a contender that is not installed.
pub(crate) const ABSENT: u8 = 3;

/// The error of a measuring process whose peer is not installed. It names the peer.
#[derive(Debug)]
pub(crate) struct Absent(pub(crate) &'static str);

impl std::fmt::Display for Absent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for Absent {}

/// Returns the positions of the contenders in the order of a round, which is counted from zero.
pub(crate) fn turns(contenders: usize, round: u64) -> impl Iterator<Item = usize> {
    (0..contenders).map(move |at| if round.is_multiple_of(2) { at } else { contenders - 1 - at })
}

/// How a contender is started.
#[derive(Debug, Clone)]
pub(crate) enum Run {
    /// This program, with these words.
    Own(Params),
    /// A program beside this one, which `cargo xtask bench` builds from `peers/`.
    Program(&'static str, Params),
    /// A script in `peers/`.
    Python(&'static str, Params),
}

/// One who takes part.
#[derive(Debug, Clone)]
pub(crate) struct Contender {
    pub(crate) name: &'static str,
    /// What an acknowledgement of it is worth.
    pub(crate) durability: &'static str,
    /// The ratio that Alluvium is to reach against it.
    pub(crate) goal: Option<f64>,
    pub(crate) run: Run,
}

impl Contender {
    pub(crate) fn own(name: &'static str, durability: &'static str, params: Params) -> Self {
        Self { name, durability, goal: None, run: Run::Own(params) }
    }

    pub(crate) fn program(
        name: &'static str,
        durability: &'static str,
        program: &'static str,
        params: Params,
    ) -> Self {
        Self { name, durability, goal: None, run: Run::Program(program, params) }
    }

    pub(crate) fn python(
        name: &'static str,
        durability: &'static str,
        script: &'static str,
        params: Params,
    ) -> Self {
        Self { name, durability, goal: None, run: Run::Python(script, params) }
    }

    pub(crate) fn goal(self, ratio: f64) -> Self {
        Self { goal: Some(ratio), ..self }
    }
}

/// The same work for all. The first contender is Alluvium.
#[derive(Debug, Clone)]
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) better: Better,
    pub(crate) contenders: Vec<Contender>,
}

impl Case {
    /// Returns the case with the same outcome for every contender.
    pub(crate) fn unmeasured(&self, outcome: Outcome) -> Contested {
        let rows = self.contenders.iter().map(|one| Row::new(one.name, one.durability, one.goal));
        let contenders =
            rows.zip(std::iter::repeat(outcome)).map(|(row, outcome)| Row { outcome, ..row });
        Contested { name: self.name.clone(), better: self.better, contenders: contenders.collect() }
    }
}

/// Everything that a benchmark needs to run.
pub(crate) struct Harness {
    pub(crate) plan: Plan,
    pub(crate) scratch: Scratch,
    pub(crate) clock: Arc<SystemClock>,
    /// The root of the checkout.
    pub(crate) root: PathBuf,
}

/// What one process did.
enum Attempt {
    Sample(Sample),
    Absent(String),
}

impl Harness {
    pub(crate) fn new(request: &Request) -> Result<Self> {
        Ok(Self {
            plan: Plan::of(request),
            scratch: Scratch::new(request.dir.as_deref())?,
            clock: Arc::new(SystemClock::new()),
            root: checkout()?,
        })
    }

    /// Runs all rounds of a case.
    pub(crate) fn contest(&self, case: Case) -> Contested {
        self.contest_in(self.plan.rounds, case)
    }

    /// Like [`Self::contest`], for a case that needs the `alluvium` binary beside this one.
    pub(crate) fn contest_with_binary(&self, case: Case) -> Result<Contested> {
        Ok(match beside("alluvium")?.exists() {
            true => self.contest(case),
            false => case.unmeasured(Outcome::Absent("alluvium".to_owned())),
        })
    }

    /// Runs a case with a number of rounds of its own.
    pub(crate) fn contest_in(&self, rounds: u64, case: Case) -> Contested {
        let mut contested = case.unmeasured(Outcome::Ran(Vec::new()));
        for round in 0..rounds {
            ui::warn(&format!("    {}, round {} of {rounds}", case.name, round + 1));
            for at in turns(case.contenders.len(), round) {
                let (contender, row) = (&case.contenders[at], &mut contested.contenders[at]);
                let Outcome::Ran(samples) = &mut row.outcome else { continue };
                match self.attempt(&contender.run) {
                    Ok(Attempt::Sample(sample)) => samples.push(sample),
                    Ok(Attempt::Absent(what)) => row.outcome = Outcome::Absent(what),
                    Err(error) => row.outcome = Outcome::Failed(format!("{error:#}")),
                }
            }
        }
        contested
    }

    /// Runs one process that prepares something for a case. Of an absent peer nothing is prepared: then this returns what
    /// is not installed.
    pub(crate) fn prepare(&self, run: Run) -> Result<Option<String>> {
        let work = match &run {
            Run::Own(params) | Run::Program(_, params) | Run::Python(_, params) => {
                params.work.clone()
            }
        };
        match self.attempt(&run).with_context(|| format!("prepare with `{work}`"))? {
            Attempt::Sample(_) => Ok(None),
            Attempt::Absent(what) => Ok(Some(what)),
        }
    }

    /// Starts a process with a `scratch` directory of its own, which is removed behind it.
    fn attempt(&self, run: &Run) -> Result<Attempt> {
        if let Run::Program(program, _) = run
            && !beside(program)?.exists()
        {
            return Ok(Attempt::Absent((*program).to_owned()));
        }
        let scratch = self.scratch.fresh()?;
        let output = self.command(run, &scratch)?.output().context("start the process");
        let removed = std::fs::remove_dir_all(&scratch).context("remove what it left");
        let output = output?;
        removed?;
        let last = last_line(&output.stderr);
        if output.status.code() == Some(ABSENT.into()) {
            return Ok(Attempt::Absent(last));
        }
        ensure!(output.status.success(), "{}: {last}", output.status);
        Sample::parse(&String::from_utf8_lossy(&output.stdout)).map(Attempt::Sample)
    }

    fn command(&self, run: &Run, scratch: &Path) -> Result<Command> {
        let mut command = match run {
            Run::Own(params) => {
                let mut command = Command::new(own_path()?);
                command.arg("measure").args(params.clone().path("scratch", scratch).words());
                command
            }
            Run::Program(program, params) => {
                let mut command = Command::new(beside(program)?);
                command.arg("measure").args(params.clone().path("scratch", scratch).words());
                command
            }
            Run::Python(script, params) => {
                let mut command = Command::new(python());
                command.arg(self.root.join("crates/bench/peers").join(script));
                command.args(params.clone().path("scratch", scratch).words());
                command
            }
        };
        command.stdin(std::process::Stdio::null()).current_dir(&self.root);
        Ok(command)
    }
}

#[cfg(test)]
mod tests {
    use super::turns;

    #[test]
    fn every_second_round_runs_in_reverse_order() {
        let rounds = [0, 1, 2].map(|round| turns(3, round).collect::<Vec<_>>());
        assert_eq!(rounds, [[0, 1, 2], [2, 1, 0], [0, 1, 2]]);
    }
}
