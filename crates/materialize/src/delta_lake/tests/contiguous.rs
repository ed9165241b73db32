//! Contiguous versions: numbering, restarts, competing writers, failures and changes of format.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_storage::{BucketKind, FaultRates, FaultStore};
use object_store::path::Path;
use serde_json::json;

use super::*;

fn sealed(lake: &mut Lake, keys: &[&[u8]]) {
    lake.append(&keys.iter().map(|key| row(key, "1")).collect::<Vec<_>>());
    lake.seal();
}

fn last_checkpoint(lake: &Lake) -> Option<Value> {
    let found = block_on(lake.bucket.get(name_of(lake.dataset).last_checkpoint().path()));
    found.expect("reads").map(|bytes| serde_json::from_slice(&bytes).expect("JSON"))
}

fn vector_files(lake: &Lake) -> Vec<Path> {
    block_on(lake.bucket.list_outside(&name_of(lake.dataset).vectors())).expect("lists")
}

/// Returns the path and deletion vector of each `add` or `remove` action of a commit.
fn logical_files(lake: &Lake, version: u64, kind: &str) -> BTreeSet<String> {
    let actions = actions_of(lake, version);
    let files = actions.iter().filter_map(|action| action.get(kind));
    files.map(|file| format!("{} {}", file["path"], file["deletionVector"])).collect()
}

/// Checks that a reader that replays a commit on the version before it gets exactly its files.
fn check_replay(lake: &Lake, version: u64) {
    let (added, removed) =
        (logical_files(lake, version, "add"), logical_files(lake, version, "remove"));
    assert!(added.is_disjoint(&removed), "version {version}");
    let before = logical_files(lake, version - 1, "add");
    assert_eq!(&(&before - &removed) | &added, added, "version {version}");
}

#[test]
fn versions_count_from_zero_across_restarts_and_record_their_log_index() {
    let mut lake = Lake::new();
    for version in 0..3 {
        sealed(&mut lake, &[b"a", b"b"]);
        lake.tombstone(&[b"a"]);
        for _restart in 0..2 {
            assert_eq!(publish(&mut lake, &mut DeltaLakeWriter::new(CONTIGUOUS)), version);
        }
        let actions = actions_of(&lake, version);
        let index = lake.last().0;
        assert_eq!(actions[0]["commitInfo"]["operationParameters"]["logIndex"], index.to_string());
        assert_eq!(actions[2]["metaData"]["configuration"]["delta.enableDeletionVectors"], "true");
        assert_eq!(actions[3], json!({ "txn": { "appId": "alluvium", "version": index } }));
        assert_eq!(
            last_checkpoint(&lake),
            Some(json!({ "version": version, "size": version + 4 }))
        );
        assert_eq!(read(&lake, version), lake.expected(lake.last()));
        assert_eq!(vector_files(&lake).len() as u64, version + 1, "unchanged vectors are reused");
    }
    lake.compact();
    assert_eq!(publish(&mut lake, &mut DeltaLakeWriter::new(CONTIGUOUS)), 3);
    check_replay(&lake, 3);
    let features = &actions_of(&lake, 3)[1]["protocol"]["readerFeatures"];
    assert_eq!(*features, json!(["deletionVectors"]), "a feature is never removed");

    block_on(delete_delta_lake(&lake.bucket, lake.dataset)).expect("deletes");
    assert_eq!((there(&lake), last_checkpoint(&lake), vector_files(&lake)), (vec![], None, vec![]));
}

#[test]
fn old_versions_are_deleted_with_the_vectors_that_only_they_use() {
    let (mut lake, mut writer) = (Lake::new(), DeltaLakeWriter::new(CONTIGUOUS));
    let keys: Vec<[u8; 1]> = (0..40).map(|key| [key]).collect();
    sealed(&mut lake, &[b"deleted once", b"kept"]);
    lake.tombstone(&[b"deleted once"]);
    sealed(&mut lake, &keys.iter().map(|key| &key[..]).collect::<Vec<_>>());
    for key in &keys {
        lake.tombstone(&[key]);
        publish(&mut lake, &mut writer);
    }
    assert_eq!(there(&lake), (8..40).collect::<Vec<u64>>());
    assert_eq!(vector_files(&lake).len(), CONTIGUOUS_VERSIONS_KEPT + 1);
    for version in there(&lake) {
        assert_eq!(read(&lake, version), lake.expected(index_of(&lake, version)));
    }
}

#[test]
fn a_writer_with_an_old_listing_cannot_overwrite_a_version() {
    let (mut lake, mut leader) = (Lake::new(), DeltaLakeWriter::new(CONTIGUOUS));
    let name = name_of(lake.dataset);
    sealed(&mut lake, &[b"a"]);
    publish(&mut lake, &mut leader);
    let (listing, pointer) = (there(&lake), get(&lake, &name.last_checkpoint()));
    sealed(&mut lake, &[b"b"]);
    publish(&mut lake, &mut leader);
    // The leader stops before it has moved `_last_checkpoint`.
    block_on(lake.bucket.put_outside(&name.last_checkpoint(), pointer)).expect("puts");
    let committed = get(&lake, &name.commit(1));

    sealed(&mut lake, &[b"c"]);
    let mut successor = DeltaLakeWriter::new(CONTIGUOUS);
    let lost = block_on(successor.write(&lake.context(), listing, &|| lake.last()));
    let lost = lost.expect_err("version 1 is taken");
    assert!(matches!(lost.of_bucket(), Some(alluvium_storage::Error::Conflict { .. })), "{lost}");
    assert_eq!(publish(&mut lake, &mut successor), 2);
    assert_eq!(get(&lake, &name.commit(1)), committed);
    check_replay(&lake, 2);
}

#[test]
fn an_older_version_without_its_commit_is_deleted() {
    let (mut lake, mut writer) = (Lake::new(), DeltaLakeWriter::new(CONTIGUOUS));
    for key in [b"a", b"b", b"c"] {
        sealed(&mut lake, &[key]);
        publish(&mut lake, &mut writer);
    }
    block_on(lake.bucket.delete(name_of(lake.dataset).commit(1).path())).expect("deletes");
    sealed(&mut lake, &[b"d"]);
    assert_eq!(publish(&mut lake, &mut DeltaLakeWriter::new(CONTIGUOUS)), 3);
    assert_eq!(there(&lake), [2, 3]);
}

#[test]
fn a_change_of_format_continues_above_the_newest_version() {
    let mut lake = Lake::new();
    sealed(&mut lake, &[b"a", b"b"]);
    publish(&mut lake, &mut DeltaLakeWriter::new(INDEXES));
    sealed(&mut lake, &[b"c"]);
    lake.tombstone(&[b"a"]);
    let last = publish(&mut lake, &mut DeltaLakeWriter::new(INDEXES));

    assert_eq!(publish(&mut lake, &mut DeltaLakeWriter::new(CONTIGUOUS)), last + 1);
    assert_eq!(there(&lake), [last, last + 1], "no version stays before a gap");
    assert_eq!(vector_files(&lake).len(), 1);
    check_replay(&lake, last + 1);

    // That version is above the applied index, and its number must not be used again.
    let mut writer = DeltaLakeWriter::new(INDEXES);
    assert_eq!(publish(&mut lake, &mut writer), last + 2);
    assert_eq!((there(&lake), last_checkpoint(&lake)), (vec![last, last + 1, last + 2], None));
    assert_eq!(read(&lake, last + 2), lake.expected(lake.last()));
    for _ in 0..VERSIONS_KEPT {
        sealed(&mut lake, &[b"d"]);
        publish(&mut lake, &mut writer);
    }
    assert_eq!(vector_files(&lake), []);
}

#[test]
fn a_version_of_a_lost_raft_log_is_followed_by_the_next_number() {
    let (mut lost, mut recovered) = (Lake::new(), Lake::new());
    recovered.bucket = lost.bucket.clone();
    sealed(&mut lost, &[b"a"]);
    sealed(&mut recovered, &[b"a"]);
    sealed(&mut lost, &[b"b"]);
    publish(&mut lost, &mut DeltaLakeWriter::new(CONTIGUOUS));
    assert_eq!(publish(&mut recovered, &mut DeltaLakeWriter::new(CONTIGUOUS)), 1);
    assert_eq!(read(&recovered, 1), recovered.expected(recovered.last()));
    check_replay(&recovered, 1);
}

/// Checks that no commit or checkpoint differs from what it was when it was first seen.
fn check_unchanged(lake: &Lake, seen: &mut BTreeMap<OutsideKey, Bytes>, seed: u64) {
    let name = name_of(lake.dataset);
    for key in there(lake).into_iter().flat_map(|one| [name.commit(one), name.checkpoint(one)]) {
        if let Some(bytes) = block_on(lake.bucket.get(key.path())).expect("reads") {
            let first = seen.entry(key.clone()).or_insert_with(|| bytes.clone());
            assert!(*first == bytes, "seed {seed}: {key:?} was overwritten");
        }
    }
}

#[test]
fn with_failures_restarts_and_format_changes_versions_are_right_and_never_change() {
    let (mut published, mut failed) = (0, 0);
    for seed in 0..12 {
        let (mut lake, mut prng) = (Lake::new(), Prng::from_seed(seed));
        let rates = FaultRates { refused_one_in: 40, lost_reply_one_in: 20, ..FaultRates::NONE };
        let faulty = Arc::new(FaultStore::new(lake.bucket.store(), seed, rates));
        let faulty = Bucket::over(lake.bucket.name(), faulty, BucketKind::PerNode);
        let mut format = if seed % 3 == 0 { INDEXES } else { CONTIGUOUS };
        let mut writer = DeltaLakeWriter::new(format);
        let (mut planned, mut seen) = (Vec::new(), BTreeMap::new());
        for _ in 0..70 {
            step(&mut lake, &mut prng, &mut planned);
            if prng.below(8) == 0 {
                if seed % 3 == 1 {
                    format = if format == INDEXES { CONTIGUOUS } else { INDEXES };
                }
                writer = DeltaLakeWriter::new(format);
            }
            assert_eq!(findings(&lake, writer.published()), [], "seed {seed}: it is only late");
            let context = FileContext { bucket: faulty.clone(), ..lake.context() };
            match block_on(writer.write(&context, there(&lake), &|| lake.last())) {
                Ok(DeltaLakeTable::At { index, .. }) => {
                    published += 1;
                    let (versions, newest) = (there(&lake), writer.published().expect("published"));
                    assert_eq!((versions.last(), index_of(&lake, newest)), (Some(&newest), index));
                    assert_eq!(read(&lake, newest), lake.expected(index), "seed {seed}");
                    if format == CONTIGUOUS {
                        assert_eq!(versions, (versions[0]..=newest).collect::<Vec<_>>());
                        (versions[0] + 1..=newest)
                            .rev()
                            .take(1)
                            .for_each(|one| check_replay(&lake, one));
                    }
                }
                Ok(needed) if planned.is_empty() => provide(&mut lake, &needed),
                Ok(_) => {}
                Err(error) => {
                    assert!(error.is_transient(), "seed {seed}: {error}");
                    failed += 1;
                }
            }
            check_unchanged(&lake, &mut seen, seed);
        }
    }
    assert!(100 < published && 30 < failed, "{published} writes succeeded, {failed} failed");
}
