//! Each rule of the liveness checker, on probes that keep it and on probes that violate it.

use super::Ability::{Able, Unable, Undetermined};
use super::*;

const WINDOW: RangeInclusive<u64> = 100..=200;

/// A member that is polled every 5 ns, and sent a request of each kind every 30 ns, until 210.
fn member(readiness: impl Fn(u64) -> Readiness, serves: impl Fn(u64) -> bool) -> Probes {
    let request = |(begin, kind): (u64, RequestKind)| Request {
        kind,
        span_ns: begin + 1..=begin + 9,
        error: (!serves(begin)).then(|| "no leader".to_owned()),
    };
    let polls = || (0..=210).step_by(5);
    Probes {
        readiness: polls().map(|at| (at, readiness(at))).collect(),
        statuses: polls().map(|at| (at, Status { leads: false, alarms: [].into() })).collect(),
        requests: (0..210).step_by(10).zip(RequestKind::ALL.repeat(7)).map(request).collect(),
    }
}

fn unready() -> Readiness {
    Readiness::Unready { reasons: "no leader is known".to_owned() }
}

fn healthy() -> Probes {
    member(|_| Readiness::Ready, |_| true)
}

fn isolated() -> Probes {
    member(|_| unready(), |_| false)
}

/// Returns the violated rules, each with its node or 0. The members are numbered from 1.
fn violated(members: Vec<(Ability, Probes)>, outlier: Option<u64>) -> Vec<(Rule, u64)> {
    let nodes = || (1..).map(NodeId);
    let abilities = nodes().zip(members.iter().map(|(ability, _)| *ability)).collect();
    let expectation = Expectation { members: abilities, outlier: outlier.map(NodeId) };
    let probes = nodes().zip(members.into_iter().map(|(_, probes)| probes)).collect();
    let violations = check(&expectation, &probes, &WINDOW);
    violations.iter().map(|it| (it.rule, it.node.map_or(0, |node| node.0))).collect()
}

/// Returns the rules that one member violates beside two healthy ones.
fn violated_by(ability: Ability, probes: Probes, outlier: Option<u64>) -> Vec<Rule> {
    let found = violated(vec![(ability, probes), (Able, healthy()), (Able, healthy())], outlier);
    assert!(found.iter().all(|(_, node)| *node == 1), "{found:?}");
    found.into_iter().map(|(rule, _)| rule).collect()
}

#[test]
fn members_whose_readiness_matches_their_service_pass() {
    for (ability, probes) in [
        (Able, healthy()),
        (Undetermined, healthy()),
        (Undetermined, isolated()),
        (Unable, isolated()),
        // Its cache has what the probes read.
        (Unable, member(|_| unready(), |_| true)),
    ] {
        assert_eq!(violated_by(ability, probes, None), [], "{ability:?}");
    }
}

#[test]
fn failures_count_only_within_the_window() {
    let recovering = |at_ns: u64| {
        member(|at| if at < at_ns { unready() } else { Readiness::Ready }, |at| at_ns <= at)
    };
    assert_eq!(violated_by(Able, recovering(100), None), []);
    assert_eq!(violated_by(Able, recovering(110), None), [Rule::AbleServes, Rule::AbleIsReady]);
}

#[test]
fn a_cluster_without_a_writing_majority_makes_no_progress_even_if_it_admits_it() {
    let ring = |serving: usize| {
        let probes = |at| if at < serving { healthy() } else { isolated() };
        violated((0..5).map(|at| (Undetermined, probes(at))).collect(), None)
    };
    assert_eq!(ring(3), []);
    assert_eq!(ring(2), [(Rule::MajorityWrites, 0)]);
    assert_eq!(ring(0), [(Rule::MajorityWrites, 0)]);
    assert_eq!(violated_by(Able, isolated(), None), [Rule::AbleServes, Rule::AbleIsReady]);
}

#[test]
fn a_ready_member_that_fails_any_kind_of_request_is_caught() {
    for kind in RequestKind::ALL {
        let (mut failing, mut hanging) = (healthy(), healthy());
        let request = failing.requests.iter_mut().skip(12).find(|it| it.kind == kind);
        request.expect("one in the window").error = Some("bucket unreachable".to_owned());
        hanging.requests.retain(|it| it.kind != kind || *it.span_ns.end() < 100);
        for probes in [failing, hanging] {
            assert_eq!(violated_by(Undetermined, probes, None), [Rule::ReadyServes], "{kind:?}");
        }
    }
}

#[test]
fn a_moment_of_unreadiness_excuses_only_the_requests_around_it() {
    let flapping = |at: u64| if at == 150 { unready() } else { Readiness::Ready };
    let around = member(flapping, |at| at != 140 && at != 150);
    assert_eq!(violated_by(Undetermined, around, None), []);
    assert_eq!(violated_by(Undetermined, member(flapping, |_| false), None), [Rule::ReadyServes]);
}

#[test]
fn readiness_that_contradicts_the_ability_to_serve_is_caught() {
    for ability in [Able, Undetermined] {
        let serving = member(|_| unready(), |_| true);
        assert_eq!(violated_by(ability, serving, None), [Rule::AbleIsReady], "{ability:?}");
    }
    assert_eq!(violated_by(Unable, healthy(), None), [Rule::UnableIsUnready]);
}

#[test]
fn an_unready_member_must_give_a_reason() {
    let empty = Readiness::Unready { reasons: "\n".to_owned() };
    for readiness in [empty, Readiness::Failed { error: "timed out".to_owned() }] {
        let probes = member(|_| readiness.clone(), |_| false);
        assert_eq!(violated_by(Unable, probes, None), [Rule::UnreadyExplains], "{readiness:?}");
    }
}

#[test]
fn a_member_without_probes_never_passes() {
    for ability in [Able, Unable, Undetermined] {
        let found = violated_by(ability, Probes::default(), None);
        assert!(found.contains(&Rule::UnreadyExplains), "{ability:?}: {found:?}");
    }
}

#[test]
fn a_member_with_a_wrong_clock_raises_the_alarm_and_does_not_lead() {
    let reporting = |leads: bool, alarm: &str| {
        let (mut probes, status) = (healthy(), Status { leads, alarms: [alarm.to_owned()].into() });
        probes.statuses.values_mut().for_each(|it| it.clone_from(&status));
        probes
    };
    for (probes, outlier, expected) in [
        (reporting(false, CLOCK_SKEW), Some(1), &[][..]),
        (reporting(true, CLOCK_SKEW), Some(1), &[Rule::OutlierFollows]),
        (reporting(false, "low_disk"), Some(1), &[Rule::SkewAlarm]),
        (Probes { statuses: [].into(), ..healthy() }, Some(1), &[Rule::SkewAlarm]),
        (reporting(false, CLOCK_SKEW), None, &[Rule::SkewAlarm]),
        (reporting(true, "low_disk"), None, &[]),
    ] {
        assert_eq!(violated_by(Able, probes, outlier), expected);
    }
}
