//! Files that the writer of an upload writes itself.

use alluvium_types::{
    AttestIn, FileFault, FilePart, Maintenance, PlanFile, Stage, StageContent, UploadFault,
};

use super::loads::{UPLOAD, abort, commit, retained, stage};
use super::*;

fn plan(machine: &mut Machine, dataset: DatasetKey, first_part: u32) -> FileId {
    let plan = PlanFile {
        dataset,
        upload: UPLOAD,
        schema_version: SchemaVersion(1),
        first_part,
        rows: 20,
    };
    let Outcome::Sealed { file: Some(file), .. } =
        machine.run(Command::Maintenance(Maintenance::PlanFile(plan)))
    else {
        panic!("no file")
    };
    file
}

/// Returns the command that stages a file with the two parts that `stage` would send.
fn written(
    machine: &Machine,
    (dataset, file): (DatasetKey, FileId),
    first: u32,
    bucket: &str,
) -> Command {
    let attested =
        crate::workload::written(&machine.store, dataset, &machine.file(dataset, file).unwrap(), 0)
            .unwrap();
    let parts = (first..first + 2).map(|part| {
        let content = StageContent::Rows { schema_version: SchemaVersion(1), rows: 10 };
        let command = Command::Stage(Stage { dataset, upload: UPLOAD, part, content });
        FilePart { rows: 10, payload_hash: payload_hash(&command, &part.to_le_bytes()) }
    });
    let attest = Attest { dataset, file, outcome: AttestOutcome::Written(Box::new(attested)) };
    let written = AttestIn { bucket: bucket.to_owned(), attest };
    Command::Maintenance(Maintenance::StageFile { written, parts: parts.collect() })
}

#[test]
fn files_are_staged_in_order_and_a_failed_one_continues_in_the_log() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let [first, second] = [0, 2].map(|part| plan(&mut machine, dataset, part));
    assert_eq!(catalog::planned(&machine.store).unwrap(), [], "they are no jobs");
    let early = machine.run(written(&machine, (dataset, second), 2, "main"));
    assert_eq!(
        early,
        Outcome::Rejected(Rejection::Upload { upload: UPLOAD, reason: UploadFault::PartOrder })
    );
    let moved = machine.run(written(&machine, (dataset, first), 0, "other"));
    assert_eq!(
        moved,
        Outcome::Rejected(Rejection::File { file: first, reason: FileFault::Elsewhere })
    );
    assert_eq!(
        machine.run(written(&machine, (dataset, first), 0, "main")),
        Outcome::Attested { file: first }
    );
    assert_eq!(retained(&machine), None);
    assert!(
        matches!(commit(&mut machine, dataset, 4), Outcome::Rejected(_)),
        "a plan adds no parts"
    );
    for part in 0..4 {
        assert_eq!(stage(&mut machine, dataset, part), Outcome::Staged { upload: UPLOAD, part });
    }
    assert_eq!(commit(&mut machine, dataset, 4), Outcome::Appended { rows: 40 });
    assert!(machine.file(dataset, first).unwrap().is_live());
    assert_eq!(machine.sweepable(), [second]);
}

#[test]
fn a_retry_adds_its_rows_once() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let files = [(); 2].map(|()| {
        let file = plan(&mut machine, dataset, 0);
        assert!(!matches!(
            machine.run(written(&machine, (dataset, file), 0, "main")),
            Outcome::Rejected(_)
        ));
        file
    });
    abort(&mut machine, dataset, LogIndex(files[0].0));
    assert_eq!(commit(&mut machine, dataset, 2), Outcome::Appended { rows: 20 });
    assert_eq!(machine.sweepable(), [files[1]]);
}

#[test]
fn an_abort_releases_a_file_that_is_being_written() {
    let mut machine = Machine::new();
    let dataset = machine.register("a");
    let file = plan(&mut machine, dataset, 0);
    let late = written(&machine, (dataset, file), 0, "main");
    abort(&mut machine, dataset, LogIndex::MAX);
    assert_eq!(
        machine.run(late),
        Outcome::Rejected(Rejection::File { file, reason: FileFault::NotFound })
    );
    assert_eq!(machine.sweepable(), [file]);
}
