//! Injects the faults of a schedule in turn, and records those that were observed.
//!
//! A fault is healed, and the cluster has recovered, before the next one begins, so only one mode
//! is active at a time. Progress and readiness are checked during and after a half-broken fault.

use std::collections::{BTreeMap, VecDeque};
use std::str::FromStr;
use std::time::Duration;

use alluvium_stdx::{Clock, SystemClock};
use alluvium_world::{Convergence, Error, Family, Installed, Mode, Replaced, World};
use serde::Serialize;

use crate::limits::{CONVERGE_LIMIT, NOT_NOW_TRIES, QUIET};
use crate::prober::{Prober, Settled};
use crate::report::progress;
use crate::schedule::Act;
use crate::troupe::nanos;
use crate::verdict::{Finding, Findings};

/// One fault as it was.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Done {
    pub(crate) mode: String,
    pub(crate) nodes: Vec<u64>,
    pub(crate) begun_ns: u64,
    pub(crate) installed_ns: u64,
    pub(crate) healed_ns: u64,
    pub(crate) is_observed: bool,
    pub(crate) observation: String,
    pub(crate) detail: String,
}

impl Done {
    /// Makes one that was seen by these nodes, from the beginning of time.
    #[cfg(test)]
    pub(crate) fn of(mode: Mode, nodes: &[u64]) -> Self {
        Self {
            mode: mode.name().to_owned(),
            nodes: nodes.to_vec(),
            begun_ns: 0,
            installed_ns: 0,
            healed_ns: 1,
            is_observed: true,
            observation: String::new(),
            detail: String::new(),
        }
    }

    /// Says whether a node was among those that met it; without a list all did.
    pub(crate) fn met(&self, node: u64) -> bool {
        self.nodes.is_empty() || self.nodes.contains(&node)
    }
}

/// The time until the checks of progress and readiness held.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Settling {
    phase: String,
    /// `None` if they never did.
    seconds: Option<f64>,
}

/// What became of the schedule.
#[derive(Debug, Default)]
pub(crate) struct Deeds {
    pub(crate) done: Vec<Done>,
    /// Modes that this machine or this world cannot do, and why.
    pub(crate) skipped: BTreeMap<Mode, String>,
    /// What was missing the last time that a mode could not be done.
    missing: BTreeMap<Mode, String>,
    pub(crate) findings: Findings,
    /// Nodes that were started again or replaced by the operator's procedure.
    pub(crate) mended: Vec<String>,
    /// How long the cluster took to adapt to each half-broken fault, and to its end.
    pub(crate) settlings: Vec<Settling>,
    /// Whether the cluster did not come together after the last fault.
    pub(crate) is_apart: bool,
}

/// How a run of the schedule is bounded.
pub(crate) struct Bounds<'a> {
    pub(crate) clock: &'a SystemClock,
    /// After which no fault of a second round begins.
    pub(crate) end_ns: u64,
    /// Whether a cluster that does not come together once has shown what the run is for.
    pub(crate) is_once_enough: bool,
    /// Whether progress and readiness are checked under half-broken faults.
    pub(crate) checks_progress: bool,
}

/// Does the acts.
pub(crate) fn perform(world: &mut World, acts: &[Act], bounds: &Bounds<'_>) -> Deeds {
    let mut deeds = Deeds::default();
    let mut waiting: VecDeque<(Act, u32)> = acts.iter().map(|act| (*act, 0)).collect();
    pause(QUIET);
    while let Some((act, tries)) = waiting.pop_front() {
        let is_due = deeds.is_observed(act.mode) || deeds.skipped.contains_key(&act.mode);
        if bounds.clock.monotonic_ns() >= bounds.end_ns && is_due {
            continue;
        }
        if deeds.skipped.contains_key(&act.mode) {
            continue;
        }
        match deeds.perform(world, act, bounds) {
            Next::Go => {}
            // What is missing now may be there later: a snapshot, a data file.
            Next::Later if tries < NOT_NOW_TRIES => waiting.push_back((act, tries + 1)),
            Next::Later => {
                let why = deeds.missing.remove(&act.mode);
                let why = why.unwrap_or_else(|| "it was never observed".to_owned());
                deeds.skipped.entry(act.mode).or_insert(why);
            }
            Next::Stop => break,
        }
    }
    deeds
}

enum Next {
    Go,
    Later,
    Stop,
}

impl Deeds {
    pub(crate) fn is_observed(&self, mode: Mode) -> bool {
        self.done.iter().any(|done| done.is_observed && done.mode == mode.name())
    }

    fn perform(&mut self, world: &mut World, act: Act, bounds: &Bounds<'_>) -> Next {
        let is_probed = bounds.checks_progress && act.mode.is_half_broken();
        let prober = is_probed.then(|| self.prober(world, bounds)).flatten();
        let begun_ns = bounds.clock.monotonic_ns();
        let installed = match world.install(act.mode) {
            Ok(installed) => installed,
            Err(error @ (Error::NotNow { .. } | Error::NoLeader | Error::NoFile { .. })) => {
                self.missing.insert(act.mode, error.to_string());
                // It may have been found out when a node was stopped already.
                let next = self.gather(world, act.mode, bounds);
                pause(act.gap);
                return match next {
                    Next::Go | Next::Later => Next::Later,
                    Next::Stop => Next::Stop,
                };
            }
            Err(error) if error.is_skip() => {
                self.skipped.insert(act.mode, error.to_string());
                return Next::Go;
            }
            Err(error) => {
                self.findings.push(fault_of(act.mode, "install", &error));
                return self.gather(world, act.mode, bounds);
            }
        };
        let probed = prober.zip(world.impact(&installed));
        match &probed {
            Some((prober, impact)) => {
                self.settled(format!("during {}", act.mode), prober.under(impact), bounds);
            }
            None => pause(act.hold),
        }
        let is_seen = self.heal(world, &installed, begun_ns);
        let word = if is_seen { "observed" } else { "not observed" };
        progress(&format!("           {}: {} ({word})", act.mode, installed.detail));
        if let Some((prober, impact)) = &probed {
            self.settled(format!("after {}", act.mode), prober.after(impact), bounds);
        }
        let next = self.gather(world, act.mode, bounds);
        pause(act.gap);
        match (next, is_seen) {
            (Next::Go, false) => Next::Later,
            (next, _) => next,
        }
    }

    fn prober<'a>(&mut self, world: &World, bounds: &Bounds<'a>) -> Option<Prober<'a>> {
        let prober = Prober::new(world, bounds.clock, self.done.len());
        let doubt = |error| self.findings.push(Finding::doubt("harness", format!("{error:#}")));
        prober.map_err(doubt).ok()
    }

    /// Records the outcome of the checks of progress and readiness.
    fn settled(&mut self, phase: String, outcome: anyhow::Result<Settled>, bounds: &Bounds<'_>) {
        let seconds = match outcome {
            Ok(Ok(took)) => {
                progress(&format!("           {phase}: settled in {took:.1?}"));
                Some(took.as_secs_f64())
            }
            Ok(Err(violations)) => {
                let at_ns = Some(bounds.clock.monotonic_ns());
                for violation in violations {
                    let detail = format!("{phase}: {violation}");
                    progress(&format!("           {detail}"));
                    self.findings.push(Finding::anomaly(violation.rule.source(), detail, at_ns));
                }
                None
            }
            Err(error) => {
                self.findings.push(Finding::doubt("harness", format!("{phase}: {error:#}")));
                None
            }
        };
        self.settlings.push(Settling { phase, seconds });
    }

    /// Heals a fault and returns whether its effect was seen.
    fn heal(&mut self, world: &mut World, installed: &Installed, begun_ns: u64) -> bool {
        let before = world.observe(installed).ok();
        let healed = world.heal(installed);
        let now_ns = healed.as_ref().map_or(installed.installed_ns, |healed| healed.healed_ns);
        let last = healed.as_ref().ok().map(|healed| healed.observation.clone());
        let seen = [last, before, Some(installed.observation.clone())];
        let words = seen.iter().flatten().find(|one| one.is_observed());
        let is_observed = words.is_some();
        let words = words.unwrap_or(&installed.observation);
        self.done.push(Done {
            mode: installed.mode.name().to_owned(),
            nodes: installed.nodes.iter().map(|node| u64::from(node.0)).collect(),
            begun_ns: begun_ns.max(installed.begun_ns),
            installed_ns: installed.installed_ns,
            healed_ns: now_ns,
            is_observed,
            observation: words.to_string(),
            detail: installed.detail.clone(),
        });
        if let Ok(healed) = &healed {
            let name = installed.mode.name();
            let broken = healed.broken.iter();
            let found = broken.map(|what| Finding::anomaly(name, what.clone(), Some(now_ns)));
            self.findings.extend(found);
        }
        if let Err(error) = healed {
            // A node that names its damage refuses to start: the operator's procedure replaces it.
            let may_refuse = matches!(
                installed.mode.family(),
                Family::Bitflip | Family::FsyncFail | Family::FsyncLie
            );
            match may_refuse && matches!(error, Error::DidNotStart { .. }) {
                true => self.mended.push(format!("{}: {error}", installed.mode)),
                false => self.findings.push(fault_of(installed.mode, "heal", &error)),
            }
        }
        is_observed
    }

    /// Whether something that this node met may end it now: the fault that was healed just before, if there is one, or
    /// damage, which is met when it is read, perhaps much later.
    fn was_harmed(&self, node: u64, just_healed: Option<&Done>) -> bool {
        let mode = |done: &Done| Mode::from_str(&done.mode).ok().filter(|_| done.met(node));
        let is_damage = |done: &Done| mode(done).is_some_and(|m| m.family() == Family::Bitflip);
        just_healed.and_then(mode).is_some_and(may_end) || self.done.iter().any(is_damage)
    }

    /// Judges how the cluster came together: who ended by itself, and who had to be replaced.
    pub(crate) fn judge(&mut self, phase: &str, found: &Convergence, just_healed: Option<&Done>) {
        for node in &found.restarted {
            self.mended.push(format!("{phase}: {node} was started"));
            if !self.was_harmed(u64::from(node.0), just_healed) {
                let detail = format!("{phase}: {node} ended by itself");
                self.findings.push(Finding::anomaly("crashes", detail, None));
            }
        }
        for one in &found.replaced {
            let Replaced { node, because, explained, .. } = one;
            self.mended.push(format!("{phase}: {node} was replaced because {because}"));
            if !explained {
                let detail = format!("{phase}: {node} does not start: {because}");
                self.findings.push(Finding::anomaly("availability", detail, None));
            }
        }
    }

    /// Waits until the cluster is together again.
    fn gather(&mut self, world: &mut World, mode: Mode, bounds: &Bounds<'_>) -> Next {
        let mut found = world.converge(CONVERGE_LIMIT);
        if let Err(error) = &found {
            // Too late is an anomaly, and no reason to end: the faults that are left have something to show too.
            self.findings.push(fault_of(mode, "converge", error));
            if !bounds.is_once_enough {
                found = world.converge(CONVERGE_LIMIT);
            }
        }
        let Ok(convergence) = found else {
            self.is_apart = true;
            return Next::Stop;
        };
        let healed = self.done.last().filter(|done| done.mode == mode.name()).cloned();
        self.judge(mode.name(), &convergence, healed.as_ref());
        Next::Go
    }
}

fn fault_of(mode: Mode, phase: &str, error: &Error) -> Finding {
    of_world(&format!("{mode}: {phase}"), error)
}

/// Faults of families that may end a node, and that it must survive all the same.
const SURVIVED: [Mode; 5] = [
    Mode::EioWriteData,
    Mode::EioReadData,
    Mode::StraceSyncDelay,
    Mode::DeviceStall,
    Mode::ResourceCpu,
];

/// Whether a node that ends by itself does what is promised: a failed sync or found damage ends it, and so does a
/// machine without memory. On a full disk it goes on.
fn may_end(mode: Mode) -> bool {
    match mode.family() {
        Family::FsyncFail
        | Family::FsyncLie
        | Family::Bitflip
        | Family::Eio
        | Family::Strace
        | Family::Device
        | Family::Resource => !SURVIVED.contains(&mode),
        Family::Kill
        | Family::Pause
        | Family::Partition
        | Family::Wire
        | Family::Powercut
        | Family::Enospc
        | Family::Slowdisk
        | Family::Clock
        | Family::Membership
        | Family::Upgrade
        | Family::Objstore
        | Family::Bucket => false,
    }
}

/// A node that does not start, or a cluster that does not come together, is the product's fault; the rest is ours.
pub(crate) fn of_world(phase: &str, error: &Error) -> Finding {
    let detail = format!("{phase}: {}", chain(error));
    match matches!(error, Error::DidNotStart { .. } | Error::TooLate { .. }) {
        true => Finding::anomaly("availability", detail, None),
        false => Finding::doubt("world", detail),
    }
}

/// A message with its causes.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

#[expect(clippy::disallowed_methods, reason = "the thread of the world has nothing else to do")]
pub(crate) fn pause(time: Duration) {
    std::thread::sleep(time);
}

/// Adds a time to now.
pub(crate) fn after(clock: &SystemClock, time: Duration) -> u64 {
    clock.monotonic_ns().saturating_add(nanos(time))
}

#[cfg(test)]
mod tests {
    use alluvium_world::NodeId;

    use super::*;

    #[test]
    fn only_a_node_that_met_a_fault_may_end_by_itself() {
        let mut deeds = Deeds::default();
        let of = |deeds: &Deeds, healed: Option<&Done>| {
            [1, 2, 3].map(|node| deeds.was_harmed(node, healed))
        };
        let pause = Done::of(Mode::PauseLeader, &[1]);
        assert_eq!(of(&deeds, Some(&pause)), [false; 3], "a pause ends nobody");
        let sync = Done::of(Mode::FsyncFailLeader, &[1]);
        deeds.done.push(sync.clone());
        assert_eq!(of(&deeds, Some(&sync)), [true, false, false]);
        assert_eq!(of(&deeds, None), [false; 3], "it is over");
        deeds.done.push(Done::of(Mode::BitflipSst, &[2]));
        let read = Done::of(Mode::EioReadData, &[3]);
        assert_eq!(of(&deeds, Some(&read)), [false, true, false], "damage stays until it is met");
    }

    #[test]
    fn a_node_that_ended_or_was_replaced_without_a_reason_is_an_anomaly_at_the_end_too() {
        let mut deeds = Deeds::default();
        let replaced = |node, explained| Replaced {
            node: NodeId(node),
            old_member: 1,
            new_member: 4,
            because: "the log is corrupt".to_owned(),
            explained,
        };
        let found = Convergence {
            took: Duration::ZERO,
            restarted: vec![NodeId(1)],
            replaced: vec![replaced(2, true), replaced(3, false)],
            applied: 9,
        };
        deeds.judge("power cut of all", &found, None);
        let sources: Vec<&str> = deeds.findings.iter().map(|one| one.source.as_str()).collect();
        assert_eq!((sources, deeds.mended.len()), (vec!["crashes", "availability"], 3));
    }
}
