//! Leases, fences, setbacks and rewinds of log time.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    AdvisoryKey, AdvisoryLocks, HoldKind, LockMode, Maintenance, PolicySetting, RewindClock,
    Setback, UploadId,
};

use super::*;

const HOUR_MS: u64 = 3_600_000;

fn maintain(machine: &mut Machine, command: Maintenance) -> Outcome {
    machine.run(Command::Maintenance(command))
}

fn machine() -> Machine {
    let mut machine = Machine::new();
    maintain(&mut machine, Maintenance::RaiseFormat { format: DEPENDENCY_FORMAT });
    machine
}

fn lock(machine: &mut Machine, holder: u128, serial: u64) -> Outcome {
    let locks = [(AdvisoryKey::One(1), LockMode::Exclusive)].into();
    let command = AdvisoryLocks { holder, serial, is_holding: 1 < serial, locks, lease_ms: 30_000 };
    maintain(machine, Maintenance::Lock(command))
}

fn refused(fault: DefinitionFault) -> Outcome {
    Outcome::Rejected(Rejection::Definition(fault))
}

/// Sets the clock back. Returns the entry that records it.
fn set_back(machine: &mut Machine, clock_ms: u64) -> LogIndex {
    let log_ms = catalog::clock(&machine.store).expect("reads");
    let repeated_from_ms = catalog::last_right_time(&machine.store, clock_ms).expect("reads");
    machine.now_ms = clock_ms;
    let setback = Setback {
        former_ms: log_ms,
        clock_ms,
        changes_from_ms: log_ms,
        repeated_from_ms,
        repeated_until_ms: log_ms,
    };
    maintain(machine, Maintenance::BeginSetback(setback));
    machine.last()
}

fn rewind(machine: &mut Machine, to_ms: u64) -> LogIndex {
    let from_ms = catalog::clock(&machine.store).expect("reads");
    let began = set_back(machine, to_ms);
    maintain(machine, Maintenance::RewindClock(RewindClock { from_ms, to_ms }));
    began
}

fn uncertain<const N: usize>(machine: &Machine, table: DatasetKey, times: [u64; N]) -> [bool; N] {
    let (store, now_ms) = (&machine.store, machine.now_ms);
    times.map(|it| catalog::is_time_uncertain(store, table, it, now_ms).expect("reads"))
}

#[test]
fn a_lease_ends_by_its_serial_number_and_not_by_log_time() {
    let mut machine = machine();
    assert_eq!(lock(&mut machine, 1, 1), Outcome::Maintained);
    machine.now_ms += 8 * HOUR_MS;
    assert_eq!(lock(&mut machine, 2, 1), refused(DefinitionFault::LockHeld));
    assert_eq!(lock(&mut machine, 1, 2), Outcome::Maintained);
    maintain(&mut machine, Maintenance::ExpireLeases(vec![(1, 1)]));
    assert_eq!(lock(&mut machine, 2, 1), refused(DefinitionFault::LockHeld), "it was renewed");
    maintain(&mut machine, Maintenance::ExpireLeases(vec![(1, 2)]));
    assert_eq!(lock(&mut machine, 2, 1), Outcome::Maintained);
    assert_eq!(lock(&mut machine, 1, 3), refused(DefinitionFault::LocksExpired));
}

#[test]
fn a_fenced_command_runs_only_while_its_holder_has_a_lease() {
    let mut machine = machine();
    let create = |name| Command::Register(register(name)).fenced_by(1);
    lock(&mut machine, 1, 1);
    assert!(matches!(machine.run(create("early")), Outcome::Registered { .. }));
    maintain(&mut machine, Maintenance::ExpireLeases(vec![(1, 1)]));
    assert_eq!(machine.run(create("late")), refused(DefinitionFault::LocksExpired));
    assert_eq!(catalog::names(&machine.store, LogIndex::MAX).expect("reads").len(), 1);
}

#[test]
fn a_rewind_moves_later_changes_to_its_time_and_records_since_when_they_are_unknown() {
    let mut machine = machine();
    let right = machine.register("right");
    machine.now_ms += 8 * HOUR_MS;
    let (wrong, index) = (machine.register("wrong"), machine.last());
    rewind(&mut machine, 5_000);
    let times = |table| catalog::change_times(&machine.store, table, 0, 9).expect("reads");
    assert_eq!((times(right)[0].0, times(wrong)), (1_000, vec![(5_000, index)]));
    assert_eq!(uncertain(&machine, wrong, [999, 1_000, 4_999, 5_000]), [false, true, true, false]);
    assert_eq!(uncertain(&machine, right, [1_000, 4_999]), [false, false]);
    assert_eq!(catalog::clock(&machine.store).expect("reads"), 5_000);
    let late = RewindClock { from_ms: 8 * HOUR_MS + 1_000, to_ms: 2_000 };
    maintain(&mut machine, Maintenance::RewindClock(late));
    assert_eq!(catalog::clock(&machine.store).expect("reads"), 5_000, "it saw another time");
}

#[test]
fn times_that_a_clock_repeats_or_skips_stay_uncertain() {
    let mut machine = machine();
    let quiet = machine.register("quiet");
    machine.now_ms = HOUR_MS;
    let busy = machine.register("busy");
    let began = set_back(&mut machine, 5_000);
    machine.now_ms = 2 * HOUR_MS;
    let times = [999, 5_000, HOUR_MS, 2 * HOUR_MS];
    assert_eq!(uncertain(&machine, busy, times), [false, true, true, true]);
    maintain(&mut machine, Maintenance::EndSetback { began, has_skipped: true });
    maintain(&mut machine, Maintenance::EndSetback { began, has_skipped: false });
    assert_eq!(uncertain(&machine, busy, times), [false, true, true, false]);
    assert_eq!(uncertain(&machine, quiet, times), [false; 4]);
}

#[test]
fn the_times_after_a_rewind_are_known_unless_the_clock_skips_back_to_the_former_time() {
    for has_skipped in [false, true] {
        let mut machine = machine();
        machine.now_ms = HOUR_MS;
        let table = machine.register("t");
        let began = rewind(&mut machine, 5_000);
        assert_eq!(uncertain(&machine, table, [6_000, HOUR_MS, 2 * HOUR_MS]), [false, true, false]);
        machine.now_ms = HOUR_MS + 9_000;
        maintain(&mut machine, Maintenance::EndSetback { began, has_skipped });
        let times = [6_000, HOUR_MS, machine.now_ms];
        assert_eq!(uncertain(&machine, table, times), [has_skipped, has_skipped, false]);
        rewind(&mut machine, 20_000);
        assert_eq!(uncertain(&machine, table, [6_000, 20_000]), [has_skipped, false]);
    }
}

#[test]
fn a_setback_from_before_a_rewind_is_not_recorded_after_it() {
    let mut machine = machine();
    machine.now_ms = HOUR_MS;
    machine.register("t");
    set_back(&mut machine, 5_000);
    let late = catalog::setbacks(&machine.store).expect("reads")[0].1.setback;
    rewind(&mut machine, 5_000);
    let setbacks = catalog::setbacks(&machine.store).expect("reads");
    maintain(&mut machine, Maintenance::BeginSetback(late));
    assert_eq!(catalog::setbacks(&machine.store).expect("reads"), setbacks);
}

#[test]
fn a_rewind_opens_no_expired_upload_and_keeps_none_open_for_longer() {
    let mut machine = machine();
    let dataset = machine.register("t");
    let open = |id| Maintenance::Hold { dataset, upload: UploadId(id), kind: HoldKind::Open };
    machine.now_ms = HOUR_MS;
    maintain(&mut machine, open(1));
    machine.now_ms += limits::UPLOAD_TTL_MS;
    maintain(&mut machine, open(2));
    machine.now_ms += 1;
    machine.register("other");
    rewind(&mut machine, 5_000);
    let uploads = catalog::uploads(&machine.store).expect("reads");
    let left = Vec::from_iter(uploads.iter().map(|(id, it)| (id.0, it.active_at_ms)));
    assert_eq!(left, [(2, 5_000)]);
}

#[test]
fn retention_is_measured_from_the_trusted_time() {
    let mut machine = machine();
    let dataset = machine.register("t");
    let settings = vec![PolicySetting::Retention(Some(HOUR_MS))];
    maintain(&mut machine, Maintenance::SetPolicy { dataset, settings });
    machine.now_ms += 8 * HOUR_MS;
    let at = |trusted_ms| Maintenance::EnforceRetentionAt { dataset, trusted_ms };
    assert_eq!(maintain(&mut machine, at(HOUR_MS)), Outcome::Maintained);
    assert!(matches!(maintain(&mut machine, at(2 * HOUR_MS)), Outcome::Expired { .. }));
}
