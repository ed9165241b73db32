//! Verification: each kind of corruption is reported with its object, and a write repairs it.

use super::*;

/// Which object of the newest version is corrupted, and how.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Delete(Object),
    Truncate(Object),
    /// Replaces the first occurrence of a text in the commit; the checkpoint is made to match.
    Edit(&'static str, &'static str),
    /// Replaces the object with that of the previous version.
    Revert(Object),
    /// Removes the last line of the commit; the checkpoint is made to match.
    DropFile,
    DeleteLog,
}

#[derive(Debug, Clone, Copy)]
enum Object {
    Commit,
    Checkpoint,
    LastCheckpoint,
    Vector,
}

/// Returns a table with two versions; the second has two files and a deletion vector.
fn table(format: DeltaLakeFormat) -> (Lake, DeltaLakeWriter) {
    let (mut lake, mut writer) = (Lake::new(), DeltaLakeWriter::new(format));
    lake.append(&[row(b"a", "1"), row(b"b", "1")]);
    lake.seal();
    publish(&mut lake, &mut writer);
    lake.upsert(&[row(b"a", "2")]);
    lake.seal();
    publish(&mut lake, &mut writer);
    (lake, writer)
}

fn key_of(lake: &Lake, object: Object, version: u64) -> OutsideKey {
    let name = name_of(lake.dataset);
    match object {
        Object::Commit => name.commit(version),
        Object::Checkpoint => name.checkpoint(version),
        Object::LastCheckpoint => name.last_checkpoint(),
        Object::Vector => {
            let actions = actions_of(lake, version);
            let id = actions.iter().find_map(|one| vector::file_id(&one["add"]["deletionVector"]));
            name.vector(id.expect("a file has a deletion vector"))
        }
    }
}

/// Applies a fault, and returns the object that must be reported.
fn inject(lake: &Lake, fault: Fault) -> OutsideKey {
    let [previous, version] = there(lake).try_into().expect("two versions");
    let put =
        |key: &OutsideKey, bytes| block_on(lake.bucket.put_outside(key, bytes)).expect("puts");
    let key = match fault {
        Fault::Delete(object) | Fault::Truncate(object) | Fault::Revert(object) => object,
        Fault::Edit(..) | Fault::DropFile | Fault::DeleteLog => Object::Commit,
    };
    let key = key_of(lake, key, version);
    let content = get(lake, &key);
    let rewrite = |edit: &dyn Fn(&str) -> String| {
        let commit = Bytes::from(edit(str::from_utf8(&content).expect("text")));
        if let Some(snapshot) = snapshot::Snapshot::parse(&commit) {
            put(
                &key_of(lake, Object::Checkpoint, version),
                snapshot.checkpoint().expect("encodes"),
            );
        }
        put(&key, commit);
    };
    match fault {
        Fault::Delete(_) => block_on(lake.bucket.delete(key.path())).expect("deletes"),
        Fault::Truncate(_) => put(&key, content.slice(..content.len() - 3)),
        Fault::Revert(Object::LastCheckpoint) => put(&key, r#"{"version":0,"size":4}"#.into()),
        Fault::Revert(object) => put(&key, get(lake, &key_of(lake, object, previous))),
        Fault::Edit(from, to) => rewrite(&|text| text.replacen(from, to, 1)),
        Fault::DropFile => {
            rewrite(&|text| text.trim_end().rsplit_once('\n').expect("lines").0.to_owned())
        }
        Fault::DeleteLog => {
            block_on(delete_delta_lake(&lake.bucket, lake.dataset)).expect("deletes")
        }
    }
    key
}

fn check(format: DeltaLakeFormat, fault: Fault, problem: &str) {
    let case = format!("{format:?}, {fault:?}");
    let (mut lake, mut writer) = table(format);
    let version = writer.published().expect("published");
    assert_eq!(findings(&lake, Some(version)), [], "{case}");
    let key = inject(&lake, fault);
    let found = findings(&lake, Some(version));
    let [finding] = found.as_slice() else { panic!("{case}: {found:?}") };
    assert_eq!(finding.object, key.path().as_ref(), "{case}");
    assert!(finding.problem.starts_with(problem), "{case}: {finding:?}");

    if finding.needs_new_version {
        writer.request_repair();
    }
    let repaired = publish(&mut lake, &mut writer);
    assert_eq!(version < repaired, finding.needs_new_version, "{case}");
    assert_eq!(there(&lake).contains(&version), !finding.needs_new_version, "{case}");
    assert_eq!(findings(&lake, Some(repaired)), [], "{case}");
    assert_eq!(read(&lake, repaired), lake.expected(lake.last()), "{case}");
}

#[test]
fn a_corrupt_version_is_reported_and_replaced_by_a_higher_one() {
    let cases = [
        (Fault::Delete(Object::Commit), "is missing"),
        (Fault::DeleteLog, "is missing"),
        (Fault::Truncate(Object::Commit), "is corrupt"),
        (Fault::Delete(Object::Checkpoint), "is missing"),
        (Fault::Truncate(Object::Checkpoint), "is corrupt"),
        (Fault::Revert(Object::Checkpoint), "differs"),
        (Fault::DropFile, "does not list data file"),
        (Fault::Edit(r#""engineInfo":"alluvium""#, r#""engineInfo":"other""#), "is corrupt or was"),
        (Fault::Edit(r#""size":"#, r#""size":1"#), "has the wrong size"),
        (Fault::Edit("binary", "string"), "does not have the table's schema"),
        (
            Fault::Edit(r#""minReaderVersion":3"#, r#""minReaderVersion":1"#),
            "has the wrong protocol",
        ),
    ];
    for (fault, problem) in cases {
        check(INDEXES, fault, problem);
        check(CONTIGUOUS, fault, problem);
    }
    let no_vector =
        Fault::Edit(r#""dataChange":true,"deletionVector":{"#, r#""dataChange":true,"x":{"#);
    check(INDEXES, no_vector, "has the wrong deleted rows");
    check(INDEXES, Fault::Edit("^Bg9^", "00000"), "has a corrupt deletion vector");
    check(CONTIGUOUS, Fault::Delete(Object::Vector), "is missing");
    check(CONTIGUOUS, Fault::Truncate(Object::Vector), "is corrupt");
}

#[test]
fn a_wrong_last_checkpoint_is_reported_and_repaired_without_a_new_version() {
    check(CONTIGUOUS, Fault::Delete(Object::LastCheckpoint), "is missing");
    check(CONTIGUOUS, Fault::Truncate(Object::LastCheckpoint), "is corrupt");
    check(CONTIGUOUS, Fault::Revert(Object::LastCheckpoint), "names version 0");
}

#[test]
fn a_version_below_the_retention_floor_is_still_checked() {
    let (mut lake, writer) = table(CONTIGUOUS);
    for _ in 0..2 {
        lake.send(
            Command::Expire(Expire { dataset: lake.dataset, floor: lake.last() }),
            &Bytes::new(),
        );
    }
    assert_eq!(findings(&lake, writer.published()), []);
    inject(&lake, Fault::DropFile);
    assert_eq!(findings(&lake, writer.published()).len(), 1);
}

#[test]
fn a_late_version_is_reported_only_once_its_data_files_are_deleted() {
    let (mut lake, writer) = table(INDEXES);
    let replaced = lake.live().remove(0);
    lake.compact();
    lake.send(Command::Expire(Expire { dataset: lake.dataset, floor: lake.last() }), &Bytes::new());
    assert_eq!(findings(&lake, writer.published()), []);
    let object = object_key(lake.dataset, replaced.file, replaced.generation);
    block_on(lake.bucket.delete(&object)).expect("deletes");
    let problem =
        format!("lists data file {}, which does not exist", file_name(lake.dataset, &replaced));
    let found = findings(&lake, writer.published());
    assert_eq!(found.into_iter().map(|found| found.problem).collect::<Vec<_>>(), [problem]);
}

#[test]
fn a_new_writer_replaces_a_version_whose_overwrite_by_the_first_release_was_interrupted() {
    let (mut lake, earlier) = table(INDEXES);
    inject(&lake, Fault::Revert(Object::Checkpoint));
    let version = publish(&mut lake, &mut DeltaLakeWriter::new(INDEXES));
    assert!(earlier.published() < Some(version));
    assert_eq!(findings(&lake, Some(version)), []);
    assert_eq!(read(&lake, version), lake.expected(lake.last()));
    assert_eq!(publish(&mut lake, &mut DeltaLakeWriter::new(INDEXES)), version);
}

#[test]
fn a_checkpoint_may_list_its_files_in_any_order() {
    let (lake, writer) = table(INDEXES);
    let version = writer.published().expect("published");
    let commit = get(&lake, &key_of(&lake, Object::Commit, version));
    let mut reversed = snapshot::Snapshot::parse(&commit).expect("parses").actions();
    reversed[2..].reverse();
    let reversed = file(&actions::checkpoint(&reversed).expect("converts")).expect("encodes");
    let key = key_of(&lake, Object::Checkpoint, version);
    assert_ne!(get(&lake, &key), reversed);
    block_on(lake.bucket.put_outside(&key, reversed)).expect("puts");
    assert_eq!(findings(&lake, Some(version)), []);
}
