//! Leases, fences and rewinds of log time.

use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    AdvisoryKey, AdvisoryLocks, HoldKind, LockMode, Maintenance, PolicySetting, RewindClock,
    UploadId,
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

fn rewind(machine: &mut Machine, to_ms: u64) {
    let from_ms = catalog::clock(&machine.store).expect("reads");
    let right_until_ms = catalog::last_right_time(&machine.store, to_ms).expect("reads");
    machine.now_ms = to_ms;
    maintain(machine, Maintenance::RewindClock(RewindClock { from_ms, to_ms, right_until_ms }));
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
    assert_eq!(catalog::rewound_from(&machine.store, 5_000).expect("reads"), Some(1_000));
    assert_eq!(catalog::clock(&machine.store).expect("reads"), 5_000);
    let late = RewindClock { from_ms: 8 * HOUR_MS + 1_000, to_ms: 2_000, right_until_ms: 0 };
    maintain(&mut machine, Maintenance::RewindClock(late));
    assert_eq!(catalog::clock(&machine.store).expect("reads"), 5_000, "it saw another time");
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
