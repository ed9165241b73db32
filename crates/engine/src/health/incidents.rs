//! Incidents: the alarms of all members, grouped by their cause.
//!
//! Members exchange how long ago a cause began, so no start depends on two clocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::report::Report;
use super::{Alarm, AlarmKind, HealthChecker};
use crate::privileges::Identity;

const TRACK_EVERY: Duration = Duration::from_secs(1);
/// The causes whose age is sent to other members.
const AGES_MAX: usize = 256;

/// One cause of alarms.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Incident {
    /// The class of the cause.
    pub kind: AlarmKind,
    /// One sentence, without error texts.
    pub summary: String,
    /// The members that it affects. Empty if it concerns the whole cluster.
    pub members: Vec<u64>,
    /// How long ago the first member noticed it.
    pub age: Duration,
    /// The Unix time of that, by this node's clock.
    pub started_at_ms: u64,
    /// The shell command to run next.
    pub command: String,
    /// Its alarms, with their error texts. The first reports the cause itself.
    pub alarms: Vec<Alarm>,
}

/// What alarms with the same cause have in common, on any member. Clients never see it.
pub(super) type Cause = String;

pub(super) fn cause_of(kind: AlarmKind, object: &str) -> Cause {
    format!("{} {object}", kind.name())
}

pub(super) fn bucket_cause(name: &str) -> Cause {
    cause_of(AlarmKind::BucketUnreachable, &format!("bucket {name}"))
}

/// Returns the member that an alarm's object names, if it is one.
pub(super) fn member_in(object: &str) -> Option<u64> {
    object.strip_prefix("node ")?.parse().ok()
}

/// The start of each present cause, in monotonic milliseconds. It can precede the process.
#[derive(Debug, Default)]
pub(super) struct Starts(Mutex<BTreeMap<Cause, i128>>);

impl Starts {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Cause, i128>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HealthChecker {
    /// Returns the incidents of the whole cluster, the most severe first.
    pub(crate) fn incidents(&self) -> Vec<Incident> {
        let (alarms, starts) = (self.alarms(), self.probes.starts.lock().clone());
        let (now_ms, wall_ms) = (self.monotonic_ms(), self.cx.clock.wall_ms());
        let incident = |alarms: Vec<Alarm>| {
            let first = &alarms[0];
            let age_ms = starts.get(&first.cause).map_or(0, |start| elapsed_ms(*start, now_ms));
            Incident {
                kind: first.kind,
                summary: summary(&alarms),
                members: Vec::from_iter(members(alarms.iter())),
                age: Duration::from_millis(age_ms),
                started_at_ms: wall_ms.saturating_sub(age_ms),
                command: first.command.clone(),
                alarms,
            }
        };
        by_cause(alarms).into_iter().map(incident).collect()
    }

    /// Records when each cause begins, for as long as it is awaited.
    pub(super) async fn track_incidents(&self) {
        let anonymous =
            Self { proposer: self.proposer.acting_for(Identity::nobody()), ..self.clone() };
        loop {
            tokio::time::sleep(TRACK_EVERY).await;
            let mut alarms = self.alarms();
            if !alarms.is_empty() {
                // Their objects have no names, so some of their causes differ.
                alarms.extend(anonymous.alarms());
            }
            self.note_causes(alarms.into_iter().map(|it| it.cause).collect());
        }
    }

    fn note_causes(&self, causes: BTreeSet<Cause>) {
        let reports = self.peer_status.reports();
        let reported = Vec::from_iter(reports.values().map(|it| Report::of(it).ages_ms));
        let (now_ms, mut starts) = (self.monotonic_ms(), self.probes.starts.lock());
        starts.retain(|cause, _| causes.contains(cause));
        for cause in causes {
            let age_ms = reported.iter().filter_map(|it| it.get(&cause).copied()).max();
            let start = starts.entry(cause).or_insert(now_ms);
            *start = (*start).min(now_ms - i128::from(age_ms.unwrap_or(0)));
        }
    }

    /// Returns how long ago each cause began.
    pub(super) fn ages_ms(&self) -> BTreeMap<Cause, u64> {
        let (now_ms, starts) = (self.monotonic_ms(), self.probes.starts.lock());
        starts.iter().take(AGES_MAX).map(|(it, at)| (it.clone(), elapsed_ms(*at, now_ms))).collect()
    }

    /// Returns the shared bucket that an error is about. Every error of a store names it first.
    pub(super) fn bucket_behind(&self, error: &str) -> Option<Cause> {
        let names = self.inventory.buckets.names().ok()?;
        let mut named = error.split("bucket ").skip(1).filter_map(|it| it.split_once([':', '/']));
        named.find(|(name, _)| names.contains(*name)).map(|(name, _)| bucket_cause(name))
    }

    /// Returns this node's disk, if it is nearly full.
    pub(super) fn disk_cause(&self) -> Option<Cause> {
        self.disk_alarm().map(|alarm| alarm.cause)
    }

    fn monotonic_ms(&self) -> i128 {
        i128::from(self.cx.clock.monotonic_ns() / 1_000_000)
    }
}

fn elapsed_ms(start_ms: i128, now_ms: i128) -> u64 {
    u64::try_from(now_ms - start_ms).unwrap_or(0)
}

/// Groups alarms in their order, except that a group begins with those about the cause itself.
fn by_cause(alarms: Vec<Alarm>) -> Vec<Vec<Alarm>> {
    let (mut groups, mut places) = (Vec::<Vec<Alarm>>::new(), BTreeMap::new());
    for alarm in alarms {
        let place = *places.entry(alarm.cause.clone()).or_insert(groups.len());
        groups.resize_with(groups.len().max(place + 1), Vec::new);
        groups[place].push(alarm);
    }
    for group in &mut groups {
        group.sort_by_key(|it| !it.cause.starts_with(it.kind.name()));
    }
    groups
}

fn members<'a>(alarms: impl Iterator<Item = &'a Alarm>) -> BTreeSet<u64> {
    alarms.filter_map(|it| it.member).collect()
}

/// Returns the first alarm as a sentence, with the effects that the others report.
fn summary(alarms: &[Alarm]) -> String {
    let Alarm { kind, object, message, member, .. } = &alarms[0];
    let origin = member.map(|node| format!(" on node {node}")).unwrap_or_default();
    let object = match members(alarms.iter().filter(|it| it.kind == *kind)).len() {
        count @ 2.. if member_in(object).is_some() => format!("each of {count} members"),
        _ => object.strip_suffix(&origin).unwrap_or(object).to_owned(),
    };
    let plain = message.split_once(": ").map_or(message.as_str(), |(plain, _)| plain);
    let mut sentence = match plain.strip_prefix("it ") {
        Some(predicate) => format!("{object} {predicate}"),
        None => format!("{object}: {plain}"),
    };
    let effects = [
        (AlarmKind::WritesRefused, "writes are refused"),
        (AlarmKind::JobFailing, "background jobs fail"),
    ];
    let is_effect = |effect| effect != *kind && alarms.iter().any(|it| it.kind == effect);
    let effects = Vec::from_iter(effects.iter().filter(|it| is_effect(it.0)).map(|it| it.1));
    if !effects.is_empty() {
        sentence = format!("{sentence}, so {}", effects.join(" and "));
    }
    let mut letters = sentence.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect()
}
