//! Lance versions against the model of the rows.

use std::sync::Arc;

use alluvium_state_machine::catalog;
use alluvium_stdx::Prng;
use alluvium_types::{Command, ErrorKind, Expire, LogIndex};
use arrow::array::{Array as _, AsArray as _, RecordBatch};
use bytes::Bytes;
use futures::executor::block_on;

use super::backend::TableContent;
use super::*;
use crate::object_key;
use crate::tests::history::{columns_at, rename, step};
use crate::tests::lake::{Lake, row};

mod memory;

use memory::MemoryTable;

type Row = (Vec<u8>, Option<String>);

const OPTIONS: WriteOptions<'static> = WriteOptions {
    since: LogIndex(1),
    applied: &|| LogIndex::MAX,
    now_ms: &|| 0,
    free_bytes: &|| u64::MAX,
    should_yield: &|| false,
};

fn writer_of(table: &MemoryTable) -> LanceWriter {
    LanceWriter::new(Arc::new(table.clone()))
}

fn write(
    lake: &Lake,
    writer: &mut LanceWriter,
    options: WriteOptions<'_>,
) -> Result<LanceProgress, Error> {
    let applied = || lake.last().min((options.applied)());
    block_on(writer.write(&lake.context(), WriteOptions { applied: &applied, ..options }))
}

/// Publishes a version, and checks that it has the current rows.
#[track_caller]
fn publish(lake: &Lake, table: &MemoryTable, writer: &mut LanceWriter) {
    let progress = write(lake, writer, OPTIONS).expect("writes");
    assert_eq!(progress, LanceProgress::Current { index: lake.last(), is_new: true });
    let newest = table.objects().versions.last().cloned().expect("a version");
    assert_eq!(read(table, &newest), Some(expected(lake, lake.last())));
}

fn verify(lake: &Lake, table: &MemoryTable, published: Option<LogIndex>) -> LanceReport {
    let (context, applied, mut throttle) = (lake.context(), || lake.last(), |_| async {});
    block_on(verify_lance(&context, table, published, &applied, &mut throttle)).expect("checks")
}

/// Returns the rows of a version; `None` if one of its twins is missing.
fn read(table: &MemoryTable, version: &TableContent) -> Option<Vec<Row>> {
    let row = |batch: &RecordBatch| {
        assert_eq!(batch.schema(), version.schema);
        let (keys, values) =
            (batch.column(0).as_binary::<i32>(), batch.column(1).as_string::<i32>());
        (keys.value(0).to_vec(), values.is_valid(0).then(|| values.value(0).to_owned()))
    };
    let (objects, mut rows) = (table.objects(), Vec::new());
    for file in &version.files {
        let all = objects.twins.get(&file.twin)?.iter().zip(0..);
        rows.extend(all.filter(|(_, at)| !file.hidden.contains(*at)).map(|(batch, _)| row(batch)));
    }
    rows.sort();
    Some(rows)
}

fn expected(lake: &Lake, at: LogIndex) -> Vec<Row> {
    lake.expected(at).into_iter().map(|(key, value, _)| (key, value)).collect()
}

/// Two files of two rows each, one of which is deleted.
fn two_files() -> (Lake, MemoryTable, LanceWriter) {
    let (mut lake, table) = (Lake::new(), MemoryTable::new(0));
    for keys in [[b"a", b"b"], [b"c", b"d"]] {
        lake.append(&keys.map(|key| row(key, "1")));
        lake.seal();
    }
    lake.tombstone(&[b"a"]);
    let writer = writer_of(&table);
    (lake, table, writer)
}

#[track_caller]
fn check_versions(lake: &Lake, table: &MemoryTable, seed: u64) {
    let versions = table.objects().versions.clone();
    assert!(
        read(table, versions.last().expect("a version")).is_some(),
        "seed {seed}: not repaired"
    );
    for version in &versions {
        let index = version.log_index;
        if let Some(rows) = read(table, version) {
            assert_eq!(rows, expected(lake, index), "seed {seed}, index {index}");
        }
        if lake.context().dataset.floor <= index {
            let names: Vec<&str> =
                version.schema.fields().iter().map(|it| it.name().as_str()).collect();
            assert_eq!(names, columns_at(lake, index), "seed {seed}, index {index}");
        }
    }
}

#[test]
fn whatever_happens_each_version_has_the_rows_of_its_index() {
    for seed in 0..16 {
        let (mut lake, mut prng, table) =
            (Lake::new(), Prng::from_seed(seed), MemoryTable::new(seed));
        let (mut writer, mut planned, mut committed) = (writer_of(&table), Vec::new(), 0);
        let mut has_lost_twin = false;
        for _ in 0..120 {
            step(&mut lake, &mut prng, &mut planned);
            match prng.below(16) {
                0 | 1 => writer = writer_of(&table),
                2 => has_lost_twin |= table.objects().twins.pop_last().is_some(),
                _ => {}
            }
            if !has_lost_twin {
                // A version that is late causes no finding.
                assert_eq!(verify(&lake, &table, None).findings, [""; 0], "seed {seed}");
            }
            // The applied index trails the metadata.
            let shown = table.objects().versions.last().map_or(1, |newest| newest.log_index.0);
            let applied = LogIndex(lake.last().0.saturating_sub(prng.below(3)).max(shown));
            let yields = prng.below(2) == 0;
            let options =
                WriteOptions { applied: &|| applied, should_yield: &|| yields, ..OPTIONS };
            table.objects().fail_one_in = 12;
            let progress = write(&lake, &mut writer, options);
            table.objects().fail_one_in = 0;
            match progress {
                Ok(LanceProgress::Current { is_new, .. }) => {
                    (committed, has_lost_twin) = (committed + u32::from(is_new), false);
                    check_versions(&lake, &table, seed);
                    block_on(writer.collect_garbage(&lake.context(), 0)).expect("collects");
                }
                Ok(LanceProgress::NeedsSeal) => {
                    let counters = catalog::counters(lake.store.as_ref(), lake.dataset);
                    if planned.is_empty() && 0 < counters.expect("reads").unsealed_deltas {
                        lake.seal();
                    }
                }
                Ok(LanceProgress::Writing { done, total }) => assert!(yields && done < total),
                Ok(LanceProgress::Ahead { index }) => panic!("seed {seed}: ahead at {index}"),
                Err(error) => {
                    assert!(error.is_transient() || has_lost_twin, "seed {seed}: {error}")
                }
            }
        }
        assert!(8 < committed, "seed {seed}: only {committed} versions");
        assert!(0 < table.objects().failures, "seed {seed}: no failure was injected");
    }
}

#[test]
fn a_restart_reads_no_data_file_and_a_delete_writes_no_twin() {
    let (mut lake, table, mut writer) = two_files();
    publish(&lake, &table, &mut writer);
    let saved: Vec<_> =
        lake.live().iter().map(|record| (record.clone(), lake.bytes(record))).collect();
    let key = |record: &alluvium_state_machine::record::FileRecord| {
        object_key(lake.dataset, record.file, record.generation)
    };
    for (record, _) in &saved {
        block_on(lake.bucket.delete(&key(record))).expect("deletes");
    }
    let mut writer = writer_of(&table);
    let progress = write(&lake, &mut writer, OPTIONS).expect("it needs no data file");
    assert_eq!(progress, LanceProgress::Current { index: lake.last(), is_new: false });

    for (record, bytes) in saved {
        block_on(lake.bucket.put_new(&key(&record), bytes)).expect("puts");
    }
    lake.tombstone(&[b"d"]);
    publish(&lake, &table, &mut writer);
    lake.tombstone(&[b"no such key"]);
    publish(&lake, &table, &mut writer);
    assert_eq!(table.objects().twins_written, 2);
}

#[test]
fn a_schema_change_rewrites_the_twins_and_keeps_the_deleted_rows() {
    let (mut lake, table, mut writer) = two_files();
    publish(&lake, &table, &mut writer);
    rename(&mut lake);
    publish(&lake, &table, &mut writer_of(&table));
    assert_eq!(table.objects().twins_written, 4);
    assert_eq!(table.objects().versions[1].schema.field(1).name(), "vv");
    assert_eq!(verify(&lake, &table, Some(lake.last())).findings, [""; 0]);
}

#[test]
fn a_twin_with_its_rows_in_another_order_is_not_committed() {
    let (lake, table, mut writer) = two_files();
    table.objects().reverses = true;
    let error = write(&lake, &mut writer, OPTIONS).expect_err("it is read back");
    assert!(matches!(error, Error::TwinDiffers { .. }), "{error}");
    assert!(table.objects().versions.is_empty());
}

#[test]
fn a_twin_is_not_written_into_the_space_that_writes_need() {
    let (lake, table, mut writer) = two_files();
    let error = write(&lake, &mut writer, WriteOptions { free_bytes: &|| 100, ..OPTIONS });
    assert_eq!(error.expect_err("no space").kind(), ErrorKind::StorageFull);
    assert_eq!(table.objects().twins_written, 0);
}

#[test]
fn the_first_version_waits_for_the_rows_written_before_lance_was_turned_on() {
    let (mut lake, table, mut writer) = two_files();
    lake.append(&[row(b"e", "unsealed")]);
    let options = WriteOptions { since: lake.last(), ..OPTIONS };
    assert_eq!(write(&lake, &mut writer, options).expect("looks"), LanceProgress::NeedsSeal);
    lake.seal();
    publish(&lake, &table, &mut writer);

    let restored = WriteOptions { applied: &|| LogIndex(3), ..OPTIONS };
    let progress = write(&lake, &mut writer, restored).expect("looks");
    assert_eq!(progress, LanceProgress::Ahead { index: lake.last() });
}

#[test]
fn verify_finds_each_kind_of_corruption_and_the_next_write_repairs_it() {
    type Corrupt = fn(&mut memory::Objects);
    let cases: [(Corrupt, &str); 5] = [
        (|objects| drop(objects.twins.pop_first()), "is missing or corrupt"),
        (|objects| objects.twins.values_mut().for_each(|rows| rows.reverse()), "attested rows"),
        (|objects| objects.versions[0].files[0].hidden.clear(), "has the wrong deleted rows"),
        (|objects| drop(objects.versions[0].files.pop()), "lacks data file"),
        (|objects| objects.versions.clear(), "is missing"),
    ];
    for (corrupt, finding) in cases {
        let (lake, table, mut writer) = two_files();
        publish(&lake, &table, &mut writer);
        corrupt(&mut table.objects());
        let report = verify(&lake, &table, Some(lake.last()));
        assert!(report.findings.iter().any(|line| line.contains(finding)), "{finding}: {report:?}");
        writer.request_repair(&report);
        publish(&lake, &table, &mut writer);
        assert_eq!(verify(&lake, &table, Some(lake.last())).findings, [""; 0], "{finding}");
    }
}

#[test]
fn the_twins_of_expired_files_are_deleted_without_a_grace_period() {
    let (mut lake, table, mut writer) = two_files();
    publish(&lake, &table, &mut writer);
    lake.compact();
    publish(&lake, &table, &mut writer);
    block_on(writer.collect_garbage(&lake.context(), 0)).expect("collects");
    assert_eq!(table.objects().twins.len(), 3, "a reader may still use the first version");
    let expire = Expire { dataset: lake.dataset, floor: lake.last() };
    lake.send(Command::Expire(expire), &Bytes::new());
    block_on(writer.collect_garbage(&lake.context(), 0)).expect("collects");
    assert_eq!(table.objects().twins.len(), 1);
}
