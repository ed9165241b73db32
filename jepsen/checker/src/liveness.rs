//! The checker of progress and readiness: what each member must do while a fault is in place.
//!
//! It checks one window of time. The harness decides how long a cluster may take until a window
//! has no violation. Invariant: a member that was not probed in the window never passes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;

use crate::history::NodeId;

/// The alarm of a member whose clock differs from the majority's.
const CLOCK_SKEW: &str = "clock_skew";

/// Whether a fault leaves a member able to serve requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ability {
    /// It must be ready, and serve.
    Able,
    /// It must be unready, even if a cache lets some requests succeed.
    Unable,
    /// That depends on the cluster's choices, such as its leader. Its readiness must be truthful.
    Undetermined,
}

/// What is required of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expectation {
    /// Every voter.
    pub members: BTreeMap<NodeId, Ability>,
    /// The member whose clock is wrong. It must raise `clock_skew`, and must not lead.
    pub outlier: Option<NodeId>,
}

/// The response to `/readyz`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    /// Status 200.
    Ready,
    /// Status 503, with its body.
    Unready {
        /// One line for each reason.
        reasons: String,
    },
    /// Another status, or no response.
    Failed {
        /// What happened instead.
        error: String,
    },
}

/// A request that a ready member must serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestKind {
    /// An append.
    Write,
    /// A seal, which writes a data file.
    Seal,
    /// A linearizable query that reads data files.
    Read,
}

impl RequestKind {
    /// Every kind.
    pub const ALL: [Self; 3] = [Self::Write, Self::Seal, Self::Read];
}

/// A request and its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// What was requested.
    pub kind: RequestKind,
    /// From sending it until its response or timeout.
    pub span_ns: RangeInclusive<u64>,
    /// Why it failed, if it did.
    pub error: Option<String>,
}

/// What a member's status reports about the member itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// Whether it is the leader.
    pub leads: bool,
    /// The kinds of the alarms that it shows.
    pub alarms: BTreeSet<String>,
}

/// The probes of one member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Probes {
    /// By the time of the response.
    pub readiness: BTreeMap<u64, Readiness>,
    /// By the time of the response.
    pub statuses: BTreeMap<u64, Status>,
    /// A request belongs to the window in which it ends.
    pub requests: Vec<Request>,
}

/// A requirement that can be violated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// A majority of the voters accepts writes.
    MajorityWrites,
    /// A member that the fault leaves able to serve does so.
    AbleServes,
    /// A request succeeds if its member is ready throughout.
    ReadyServes,
    /// A member that can serve is ready.
    AbleIsReady,
    /// A member that cannot serve is unready.
    UnableIsUnready,
    /// `/readyz` responds, and gives a reason unless the member is ready.
    UnreadyExplains,
    /// `clock_skew` is raised while a clock is wrong, and only then.
    SkewAlarm,
    /// A member with a wrong clock does not lead.
    OutlierFollows,
}

impl Rule {
    /// Returns the name under which a run reports its violations.
    #[must_use]
    pub const fn source(self) -> &'static str {
        match self {
            Self::MajorityWrites | Self::AbleServes => "progress",
            Self::ReadyServes
            | Self::AbleIsReady
            | Self::UnableIsUnready
            | Self::UnreadyExplains => "readiness",
            Self::SkewAlarm | Self::OutlierFollows => "clocks",
        }
    }
}

/// A violated rule, with its evidence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The rule.
    pub rule: Rule,
    /// The member, unless the rule is about the whole cluster.
    pub node: Option<NodeId>,
    /// What was observed.
    pub evidence: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "node {} {}", node.0, self.evidence),
            None => f.write_str(&self.evidence),
        }
    }
}

/// Returns the violations within a window of time.
#[must_use]
pub fn check(
    expectation: &Expectation,
    probes: &BTreeMap<NodeId, Probes>,
    window_ns: &RangeInclusive<u64>,
) -> Vec<Violation> {
    let (mut violations, mut writers) = (Vec::new(), Vec::new());
    let unprobed = Probes::default();
    for (node, ability) in &expectation.members {
        let member = Member { probes: probes.get(node).unwrap_or(&unprobed), window_ns };
        if member.failure_of(RequestKind::Write).is_none() {
            writers.push(node.0);
        }
        let is_outlier = expectation.outlier == Some(*node);
        // Every member shows the alarms of those that it reaches.
        let alarm = (is_outlier || expectation.outlier.is_none()).then_some(is_outlier);
        let found = [
            (Rule::AbleServes, member.failure().filter(|_| *ability == Ability::Able)),
            (Rule::ReadyServes, member.failure_while_ready()),
            (Rule::AbleIsReady, member.needless_unreadiness(*ability)),
            (Rule::UnableIsUnready, member.false_readiness(*ability)),
            (Rule::UnreadyExplains, member.missing_reason()),
            (Rule::SkewAlarm, alarm.and_then(|is_due| member.wrong_alarm(is_due))),
            (Rule::OutlierFollows, member.leadership().filter(|_| is_outlier)),
        ];
        violations.extend(found.into_iter().filter_map(|(rule, evidence)| {
            Some(Violation { rule, node: Some(*node), evidence: evidence? })
        }));
    }
    let voters = expectation.members.len();
    if 2 * writers.len() <= voters {
        let evidence = format!("no majority of {voters} voters accepts writes, only {writers:?}");
        violations.insert(0, Violation { rule: Rule::MajorityWrites, node: None, evidence });
    }
    violations
}

/// One member within the window. A method that returns an `Option` returns evidence, if any.
struct Member<'a> {
    probes: &'a Probes,
    window_ns: &'a RangeInclusive<u64>,
}

impl Member<'_> {
    fn requests(&self) -> impl Iterator<Item = &Request> {
        self.probes.requests.iter().filter(|it| self.window_ns.contains(it.span_ns.end()))
    }

    fn readiness(&self) -> impl Iterator<Item = &Readiness> {
        self.probes.readiness.range(self.window_ns.clone()).map(|(_, it)| it)
    }

    fn statuses(&self) -> impl Iterator<Item = &Status> {
        self.probes.statuses.range(self.window_ns.clone()).map(|(_, it)| it)
    }

    fn failure_of(&self, kind: RequestKind) -> Option<String> {
        let of_kind = || self.requests().filter(|it| it.kind == kind);
        if let Some(error) = of_kind().find_map(|it| it.error.as_ref()) {
            return Some(format!("fails a {kind:?} request: {error}"));
        }
        of_kind().next().is_none().then(|| format!("completes no {kind:?} request"))
    }

    fn failure(&self) -> Option<String> {
        RequestKind::ALL.into_iter().find_map(|kind| self.failure_of(kind))
    }

    /// Whether it was ready from the last poll before a span to the first one after it.
    fn is_ready_throughout(&self, span_ns: &RangeInclusive<u64>) -> bool {
        let polls = &self.probes.readiness;
        let before = polls.range(..*span_ns.start()).next_back();
        let after = polls.range(*span_ns.end()..).next();
        let mut around = before.into_iter().chain(polls.range(span_ns.clone())).chain(after);
        before.is_some() && around.all(|(_, it)| *it == Readiness::Ready)
    }

    fn failure_while_ready(&self) -> Option<String> {
        let failed =
            self.requests().filter(|it| self.is_ready_throughout(&it.span_ns)).find_map(|it| {
                it.error.as_ref().map(|error| format!("fails a {:?} request: {error}", it.kind))
            });
        // A request that hangs has no failure yet.
        let is_ready = self.readiness().all(|it| *it == Readiness::Ready);
        let failure = failed.or_else(|| self.failure().filter(|_| is_ready))?;
        Some(format!("is ready, but {failure}"))
    }

    fn needless_unreadiness(&self, ability: Ability) -> Option<String> {
        let can_serve = match ability {
            Ability::Able => true,
            Ability::Unable => false,
            Ability::Undetermined => self.failure().is_none(),
        };
        self.readiness().filter(|_| can_serve).find_map(|it| match it {
            Readiness::Unready { reasons } => Some(format!("can serve, but is unready: {reasons}")),
            Readiness::Ready | Readiness::Failed { .. } => None,
        })
    }

    fn false_readiness(&self, ability: Ability) -> Option<String> {
        let is_ready = self.readiness().any(|it| *it == Readiness::Ready);
        (ability == Ability::Unable && is_ready).then(|| "cannot serve, but is ready".to_owned())
    }

    fn missing_reason(&self) -> Option<String> {
        if self.readiness().next().is_none() {
            return Some("never responds to /readyz".to_owned());
        }
        self.readiness().find_map(|it| match it {
            Readiness::Unready { reasons } if reasons.trim().is_empty() => {
                Some("is unready without a reason".to_owned())
            }
            Readiness::Failed { error } => Some(format!("does not respond to /readyz: {error}")),
            Readiness::Ready | Readiness::Unready { .. } => None,
        })
    }

    fn wrong_alarm(&self, is_due: bool) -> Option<String> {
        let mut is_raised = self.statuses().map(|it| it.alarms.contains(CLOCK_SKEW)).peekable();
        match is_due {
            true => (is_raised.peek().is_none() || is_raised.any(|it| !it))
                .then(|| format!("has a wrong clock, but does not report {CLOCK_SKEW}")),
            false => is_raised
                .any(|it| it)
                .then(|| format!("reports {CLOCK_SKEW}, but every clock is right")),
        }
    }

    fn leadership(&self) -> Option<String> {
        self.statuses().any(|it| it.leads).then(|| "has a wrong clock, but leads".to_owned())
    }
}

#[cfg(test)]
mod tests;
