//! Appends that are sealed as they arrive.

use alluvium_types::{Maintenance, Stage, StageContent, UploadFault, UploadId};

use super::*;
use crate::record::FileState;

pub(super) const UPLOAD: UploadId = UploadId(5);

pub(super) fn stage(machine: &mut Machine, dataset: DatasetKey, part: u32) -> Outcome {
    let content = StageContent::Rows { schema_version: SchemaVersion(1), rows: 10 };
    let command = Command::Stage(Stage { dataset, upload: UPLOAD, part, content });
    machine.run_with(command, &Bytes::from(part.to_le_bytes().to_vec()))
}

fn seal(machine: &mut Machine, dataset: DatasetKey) -> FileId {
    let command = Command::Maintenance(Maintenance::SealUpload { dataset, upload: UPLOAD });
    let Outcome::Sealed { file: Some(file), .. } = machine.run(command) else { panic!("no file") };
    file
}

pub(super) fn commit(machine: &mut Machine, dataset: DatasetKey, parts: u32) -> Outcome {
    let source = RowSource::Staged { upload: UPLOAD, parts, content_hash: 0 };
    machine.run(Command::Append(Append { dataset, schema_version: SchemaVersion(1), source }))
}

pub(super) fn abort(machine: &mut Machine, dataset: DatasetKey, begun_at: LogIndex) {
    let command = Maintenance::AbortUpload { dataset, upload: UPLOAD, begun_at };
    assert_eq!(machine.run(Command::Maintenance(command)), Outcome::Maintained);
}

pub(super) fn retained(machine: &Machine) -> Option<LogIndex> {
    let mut snapshot = Vec::new();
    machine.store.export(&mut snapshot).expect("exports");
    let (_, carried) = crate::references(&mut snapshot.as_slice()).expect("reads");
    let retained = catalog::retained_from(&machine.store, LogIndex::MAX).expect("reads");
    assert_eq!(carried.first().copied(), retained, "a snapshot carries what the log must keep");
    retained
}

/// Returns a table with an upload of three parts: one in a staged file, one in a planned file, and
/// one in no file.
fn loading() -> (Machine, DatasetKey, [FileId; 2]) {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    stage(&mut machine, dataset, 0);
    let staged = seal(&mut machine, dataset);
    machine.attest(dataset, staged, 0);
    stage(&mut machine, dataset, 1);
    let planned = seal(&mut machine, dataset);
    stage(&mut machine, dataset, 2);
    (machine, dataset, [staged, planned])
}

#[test]
fn parts_leave_the_log_when_their_file_is_attested_in_any_order() {
    let (mut machine, dataset, [_, second]) = loading();
    let third = seal(&mut machine, dataset);
    let second_part = Some(LogIndex(second.0 - 1));
    assert_eq!(retained(&machine), second_part);
    machine.attest(dataset, third, 0);
    assert_eq!(retained(&machine), second_part);
    machine.attest(dataset, second, 0);
    assert_eq!(retained(&machine), None);
    stage(&mut machine, dataset, 3);
    assert_eq!(retained(&machine), Some(machine.last()));
}

#[test]
fn a_commit_makes_staged_files_live_and_the_other_parts_a_delta() {
    let (mut machine, dataset, [staged, planned]) = loading();
    assert!(matches!(machine.file(dataset, staged).expect("there").state, FileState::Staged(_)));
    assert_eq!(commit(&mut machine, dataset, 3), Outcome::Appended { rows: 30 });
    let live = machine.file(dataset, staged).expect("there");
    assert!(live.is_live());
    assert_eq!(live.folded_to, machine.last(), "no earlier tombstone hides its rows");
    assert_eq!((machine.file(dataset, planned), machine.sweepable()), (None, vec![planned]));
    let counters = catalog::counters(&machine.store, dataset).expect("reads");
    assert_eq!((counters.rows_added, counters.unsealed_rows), (30, 20));
    assert_eq!(catalog::planned(&machine.store).expect("reads"), []);
}

#[test]
fn a_refused_commit_shows_nothing() {
    let (mut machine, dataset, [staged, _]) = loading();
    let refused = Rejection::Upload { upload: UPLOAD, reason: UploadFault::PartCount };
    assert_eq!(commit(&mut machine, dataset, 2), Outcome::Rejected(refused));
    assert!(!machine.file(dataset, staged).expect("there").is_live());
}

#[test]
fn an_abort_releases_the_log_and_the_files() {
    let (mut machine, dataset, files) = loading();
    abort(&mut machine, dataset, LogIndex::MAX);
    assert_eq!((retained(&machine), machine.sweepable()), (None, files.to_vec()));
    for table in [Table::Upload, Table::UploadPart, Table::Load, Table::Planned, Table::File] {
        assert_eq!(catalog::keys(&machine.store, table, &Key::empty()).expect("reads"), []);
    }
}

#[test]
fn a_failed_attempt_does_not_abort_the_retry_that_took_its_upload_over() {
    let (mut machine, dataset, [staged, _]) = loading();
    assert_eq!(stage(&mut machine, dataset, 0), Outcome::Staged { upload: UPLOAD, part: 0 });
    let retried_at = machine.last();
    abort(&mut machine, dataset, LogIndex(staged.0 - 1));
    assert_eq!(machine.sweepable(), []);
    abort(&mut machine, dataset, retried_at);
    assert_eq!(machine.sweepable().len(), 2);
}

#[test]
fn only_unsealed_parts_count_against_the_limit() {
    let mut machine = Machine::new();
    let (dataset, limit) = (machine.register("a"), limits::UPLOAD_PARTS_MAX);
    (0..limit).for_each(|part| drop(stage(&mut machine, dataset, part)));
    let refused = Rejection::Upload { upload: UPLOAD, reason: UploadFault::TooManyParts };
    assert_eq!(stage(&mut machine, dataset, limit), Outcome::Rejected(refused));
    let file = seal(&mut machine, dataset);
    machine.attest(dataset, file, 0);
    stage(&mut machine, dataset, limit);
    let rows = 10 * u64::from(limit + 1);
    assert_eq!(commit(&mut machine, dataset, limit + 1), Outcome::Appended { rows });
}
