//! Tables read back by the rules of the protocol, against the model of the rows.

use alluvium_parquet::{Projection, read_file};
use alluvium_stdx::Prng;
use alluvium_storage::layout::outside::{OutsideKey, manifest_key};
use alluvium_types::{Command, Compact, Expire, FileId, LogIndex, Outcome, Swept};
use arrow::array::AsArray;
use bytes::Bytes;
use futures::executor::block_on;
use roaring::RoaringTreemap;
use serde_json::Value;

use super::*;
use crate::tests::history::{columns_at, make, step};
use crate::tests::lake::{Lake, Row, row, rows_of};

mod contiguous;
mod findings;
mod loads;

fn write(lake: &Lake, deleted: DeletedRows, known: &mut HiddenRows, late: u64) -> DeltaLakeTable {
    // What is published trails what the metadata has.
    let newest = there(lake).last().copied().unwrap_or(0);
    let applied = || LogIndex(lake.last().0.saturating_sub(late).max(newest));
    let context = lake.context();
    block_on(write_delta_lake(&context, deleted, known, there(lake), &applied)).expect("writes")
}

fn there(lake: &Lake) -> Vec<u64> {
    block_on(delta_lake_versions(&lake.bucket, lake.dataset)).expect("lists")
}

fn get(lake: &Lake, key: &OutsideKey) -> Bytes {
    block_on(lake.bucket.get(key.path())).expect("reads").expect("there")
}

const INDEXES: DeltaLakeFormat = DeltaLakeFormat::LogIndexes(DeletedRows::Vectors);
const CONTIGUOUS: DeltaLakeFormat = DeltaLakeFormat::Contiguous;

fn try_publish(lake: &Lake, writer: &mut DeltaLakeWriter) -> DeltaLakeTable {
    block_on(writer.write(&lake.context(), there(lake), &|| lake.last())).expect("writes")
}

/// Publishes the current state, with the seals that this takes, and returns the newest version.
fn publish(lake: &mut Lake, writer: &mut DeltaLakeWriter) -> u64 {
    for _ in 0..4 {
        if let DeltaLakeTable::At { .. } = try_publish(lake, writer) {
            return writer.published().expect("it is published");
        }
        let seal = Command::Seal(alluvium_types::Seal { dataset: lake.dataset });
        if let Outcome::Sealed { file: Some(file), .. } = lake.send(seal, &Bytes::new()) {
            make(lake, file);
        }
    }
    panic!("the table is still not published");
}

fn findings(lake: &Lake, published: Option<u64>) -> Vec<DeltaLakeFinding> {
    block_on(verify_delta_lake(&lake.context(), published, &|| lake.last())).expect("checks")
}

fn actions_of(lake: &Lake, version: u64) -> Vec<Value> {
    let commit = get(lake, &name_of(lake.dataset).commit(version));
    let lines = str::from_utf8(&commit).expect("text").lines();
    lines.map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

fn index_of(lake: &Lake, version: u64) -> LogIndex {
    let actions = actions_of(lake, version);
    LogIndex(actions.iter().find_map(|action| action["txn"]["version"].as_u64()).unwrap_or(version))
}

/// Returns the rows of a version as another program finds them.
fn read(lake: &Lake, version: u64) -> Vec<Row> {
    let actions = actions_of(lake, version);
    let text = actions.iter().find_map(|action| action["metaData"]["schemaString"].as_str());
    let schema: Value = serde_json::from_str(text.expect("columns")).expect("JSON");
    let names = schema["fields"].as_array().expect("a list").iter();
    let names: Vec<&str> = names.filter_map(|field| field["name"].as_str()).collect();
    let index = index_of(lake, version);
    if is_retained(lake, index.0) {
        assert_eq!(names, columns_at(lake, index), "version {version}");
    }
    let (name, mut rows) = (name_of(lake.dataset), Vec::new());
    for add in actions.iter().filter_map(|action| action.get("add")) {
        let path = format!("{}/{}", name.directory(), add["path"].as_str().expect("text"));
        let bytes = block_on(lake.bucket.get(&path.into())).expect("reads").expect("there");
        let vector = &add["deletionVector"];
        let hidden = vector["pathOrInlineDv"].as_str().map_or_else(RoaringTreemap::new, |text| {
            let bitmap = match vector::file_id(vector) {
                Some(id) => get(lake, &name.vector(id))[5..].to_vec(),
                None => z85::decode(text).expect("base 85"),
            };
            RoaringTreemap::deserialize_from(&bitmap[4..]).expect("a bitmap")
        });
        let all = read_file(bytes, &Projection::All).expect("whole");
        let all = all.iter().flat_map(rows_of).zip(0_u64..);
        rows.extend(all.filter(|(_, at)| !hidden.contains(*at)).map(|(row, _)| row));
    }
    rows.sort();
    rows
}

fn is_retained(lake: &Lake, version: u64) -> bool {
    lake.context().dataset.floor.0 <= version
}

/// Does what a table needs, as the engine asks the log for it.
fn provide(lake: &mut Lake, needed: &DeltaLakeTable) {
    match needed {
        DeltaLakeTable::At { .. } => {}
        DeltaLakeTable::NeedsSeal => {
            let counters = catalog::counters(lake.store.as_ref(), lake.dataset).expect("reads");
            if 0 < counters.unsealed_deltas {
                lake.seal();
            }
        }
        // The applied index trailed the compaction of that file.
        DeltaLakeTable::NeedsCompaction { file, .. }
            if !lake.file(*file).is_some_and(|record| record.is_live()) => {}
        DeltaLakeTable::NeedsCompaction { file, cutoff } => {
            let (dataset, inputs, cutoff) = (lake.dataset, vec![*file], *cutoff);
            let command = Command::Compact(Compact { dataset, inputs, cutoff });
            let outcome = lake.send(command, &Bytes::new());
            let Outcome::CompactionPlanned { file } = outcome else { panic!("{outcome:?}") };
            make(lake, file);
        }
    }
}

#[test]
fn whatever_happens_each_version_has_the_rows_of_its_index() {
    for (seed, deleted) in (0..8).flat_map(|seed| {
        [DeletedRows::Vectors, DeletedRows::Rewritten].map(|deleted| (seed, deleted))
    }) {
        let (mut lake, mut prng) = (Lake::new(), Prng::from_seed(seed));
        let (mut known, mut planned, mut written) = (HiddenRows::default(), Vec::new(), 0);
        for _ in 0..60 {
            step(&mut lake, &mut prng, &mut planned);
            if prng.below(8) == 0 {
                // The node was started again.
                known = HiddenRows::default();
            }
            let table = write(&lake, deleted, &mut known, prng.below(3));
            if let DeltaLakeTable::At { index: version, .. } = table {
                written += 1;
                assert!(there(&lake).last() == Some(&version.0), "seed {seed}: {table:?}");
                for version in there(&lake) {
                    let expected = lake.expected(LogIndex(version));
                    assert_eq!(read(&lake, version), expected, "seed {seed}, version {version}");
                }
            } else if planned.is_empty() {
                provide(&mut lake, &table);
            }
        }
        assert!(8 < written, "seed {seed}, {deleted:?}: {written} tables were written");
        assert!(there(&lake).len() <= VERSIONS_KEPT, "old versions go");
    }
}

#[test]
fn a_table_that_is_there_is_not_written_again_and_one_of_a_lost_log_goes() {
    let mut lake = Lake::new();
    lake.append(&[row(b"a", "1")]);
    lake.seal();
    let first = write(&lake, DeletedRows::Vectors, &mut HiddenRows::default(), 0);
    let name = name_of(lake.dataset);
    // As if nothing was there but the last object that a write puts.
    let checkpoint = name.checkpoint(there(&lake)[0]);
    let marked = Bytes::from_static(b"not written again");
    block_on(lake.bucket.put_outside(&checkpoint, marked.clone())).expect("puts");
    // Time goes on, and nothing of the dataset changes.
    let still = Swept { dataset: lake.dataset, files: Vec::new() };
    lake.send(Command::Swept(still), &Bytes::new());
    let lost = name.commit(1_000);
    block_on(lake.bucket.put_outside(&lost, Bytes::from_static(b"{}"))).expect("puts");
    let (mut known, applied) = (HiddenRows::default(), || lake.last());
    let context = lake.context();
    let again =
        write_delta_lake(&context, DeletedRows::Vectors, &mut known, there(&lake), &applied);
    assert_eq!(block_on(again).expect("looks"), first);
    assert_eq!(get(&lake, &checkpoint), marked);
    assert_eq!(there(&lake).len(), 1, "what was never applied is no version");
    block_on(delete_delta_lake(&lake.bucket, lake.dataset)).expect("deletes");
    assert_eq!(there(&lake), [0_u64; 0]);
    lake.check();
}

#[test]
fn a_checkpoint_has_the_same_actions_as_the_commit() {
    let mut lake = Lake::new();
    lake.append(&[row(b"a", "1"), row(b"b", "1")]);
    lake.seal();
    lake.tombstone(&[b"a"]);
    let table = write(&lake, DeletedRows::Vectors, &mut HiddenRows::default(), 0);
    let DeltaLakeTable::At { index: version, .. } = table else { panic!("{table:?}") };
    let checkpoint = get(&lake, &name_of(lake.dataset).checkpoint(version.0));
    let rows = read_file(checkpoint, &Projection::All).expect("a Parquet file").remove(0);
    assert_eq!(rows.num_rows(), 3, "protocol, columns and one file");
    let add = rows.column_by_name("add").expect("a column").as_struct();
    let path = add.column_by_name("path").expect("a member").as_string::<i32>();
    let record = lake.live().remove(0);
    assert_eq!(path.value(2), file_name(lake.dataset, &record));
    let vector = add.column_by_name("deletionVector").expect("a member").as_struct();
    let hidden = vector.column_by_name("pathOrInlineDv").expect("a member").as_string::<i32>();
    assert!(!hidden.value(2).is_empty());
    let manifest = get(&lake, &manifest_key("lake", lake.dataset.id.uuid()));
    let rows = read_file(manifest, &Projection::All).expect("a Parquet file").remove(0);
    let hidden = rows.column_by_name("rows_hidden").expect("a column");
    assert_eq!(hidden.as_primitive::<arrow::datatypes::UInt64Type>().value(0), 1);
}

#[test]
fn an_insert_during_a_compaction_does_not_overwrite_a_version() {
    let (mut lake, mut known) = (Lake::new(), HiddenRows::default());
    for key in [b"a", b"b"] {
        lake.append(&[row(key, "1")]);
        lake.seal();
    }
    let compaction = lake.plan_compaction();
    // The unsealed row keeps the table at the index before it.
    lake.append(&[row(b"c", "1")]);
    write(&lake, DeletedRows::Vectors, &mut known, 0);
    let (name, first) = (name_of(lake.dataset), there(&lake)[0]);
    let objects =
        |lake: &Lake| [name.commit(first), name.checkpoint(first)].map(|key| get(lake, &key));
    let before = objects(&lake);

    make(&mut lake, compaction.file);
    let needed = write(&lake, DeletedRows::Vectors, &mut known, 0);
    assert_eq!(needed, DeltaLakeTable::NeedsSeal);
    provide(&mut lake, &needed);
    write(&lake, DeletedRows::Vectors, &mut known, 0);
    assert_eq!(there(&lake), [first, lake.last().0]);
    assert_eq!(objects(&lake), before);
    assert_eq!(read(&lake, lake.last().0), lake.expected(lake.last()));
}

#[test]
fn tombstones_up_to_the_commit_of_a_load_hide_none_of_its_rows() {
    let mut lake = Lake::new();
    lake.append(&[row(b"a", "older")]);
    let older = lake.seal();
    lake.append(&[row(b"a", "loaded"), row(b"b", "loaded")]);
    let loaded = lake.seal();
    lake.tombstone(&[b"a"]);
    // As a load leaves it: the rows have indexes below that of its commit.
    let loaded = FileRecord { folded_to: lake.last(), ..loaded };
    lake.tombstone(&[b"b"]);
    let (mut known, files) = (HiddenRows::default(), [older, loaded]);
    block_on(known.look(&lake.context(), &files, lake.last())).expect("reads");
    let hidden = |record: &FileRecord| known.of(record.file).map(|rows| rows.iter().collect());
    assert_eq!(files.each_ref().map(hidden), [Some(vec![0]), Some(vec![1])]);
}

#[test]
fn a_compaction_that_leaves_no_rows_is_not_shown_at_an_earlier_index() {
    let (mut lake, mut writer) = (Lake::new(), DeltaLakeWriter::new(CONTIGUOUS));
    lake.append(&[row(b"a", "1")]);
    let seal = lake.plan_seal();
    lake.append(&[row(b"b", "unsealed")]);
    make(&mut lake, seal.file);
    lake.tombstone(&[b"a"]);
    assert_eq!(lake.compact(), None);
    assert_eq!(try_publish(&lake, &mut writer), DeltaLakeTable::NeedsSeal);
    let version = publish(&mut lake, &mut writer);
    assert_eq!(read(&lake, version), lake.expected(lake.last()));
}

#[test]
fn deletion_vectors_are_enabled_when_first_used_and_stay_enabled() {
    let (mut lake, mut writer) = (Lake::new(), DeltaLakeWriter::new(INDEXES));
    let mut declared = |lake: &mut Lake| {
        let version = publish(lake, &mut writer);
        let actions = actions_of(lake, version);
        let has = |path: &str| actions.iter().any(|action| action.pointer(path).is_some());
        ["/protocol/readerFeatures/0", "/metaData/configuration/delta.enableDeletionVectors"]
            .map(has)
    };
    lake.append(&[row(b"a", "1"), row(b"b", "1")]);
    lake.seal();
    assert_eq!(declared(&mut lake), [false; 2]);
    lake.tombstone(&[b"a"]);
    assert_eq!(declared(&mut lake), [true; 2]);
    lake.compact();
    assert_eq!(declared(&mut lake), [true; 2]);
}

#[test]
fn a_version_that_admits_writers_verifies_and_is_followed_by_one_that_does_not() {
    for (format, deleted) in [(INDEXES, false), (INDEXES, true), (CONTIGUOUS, false)] {
        let mut lake = Lake::new();
        lake.append(&[row(b"a", "1"), row(b"b", "1")]);
        lake.seal();
        if deleted {
            lake.tombstone(&[b"a"]);
        }
        let (name, old) =
            (name_of(lake.dataset), publish(&mut lake, &mut DeltaLakeWriter::new(format)));
        let is_writable = |lake: &Lake| {
            block_on(is_delta_lake_writable(&lake.bucket, lake.dataset)).expect("reads")
        };
        assert!(!is_writable(&lake));

        let commit = get(&lake, &name.commit(old));
        let mut released = snapshot::Snapshot::parse(&commit).expect("parses");
        let mut features = actions::Features::of(&released.protocol);
        features.is_read_only = false;
        released.protocol = features.protocol();
        let (commit, checkpoint) = (released.commit(old, None, 0), released.checkpoint());
        block_on(lake.bucket.put_outside(&name.commit(old), commit.clone())).expect("puts");
        block_on(lake.bucket.put_outside(&name.checkpoint(old), checkpoint.expect("encodes")))
            .expect("puts");
        assert!(is_writable(&lake));
        assert_eq!(findings(&lake, Some(old)), []);

        let new = publish(&mut lake, &mut DeltaLakeWriter::new(format));
        assert!(old < new && !is_writable(&lake));
        assert_eq!(get(&lake, &name.commit(old)), commit);
        assert_eq!(findings(&lake, Some(new)), []);
        assert_eq!(read(&lake, new), lake.expected(lake.last()));
    }
}
