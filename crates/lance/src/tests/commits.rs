//! What a commit writes, keeps and refuses.

use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::lance::backend::{LanceError, LanceTable as _, TableState};
use alluvium_storage::{Bucket, BucketKind};
use alluvium_types::{FileId, LogIndex, SchemaVersion};
use arrow::array::{ArrayRef, AsArray as _, RecordBatch, RecordBatchIterator, StringArray};
use arrow::datatypes::Int64Type;
use lance::Dataset;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};

use super::crashes::local_bucket;
use super::fixture::{Fixture, content, id_rows, ids_of};

#[tokio::test]
async fn another_reader_sees_the_live_rows_and_the_log_index_and_cannot_append() {
    let directory = tempfile::tempdir().unwrap();
    let fixture = Fixture::over(local_bucket(directory.path()));
    let path = directory.path().join(fixture.name.directory().as_ref());
    let open = || Box::pin(Dataset::open(path.to_str().unwrap()));
    assert_eq!(fixture.table.state().await.unwrap(), TableState::default());
    fixture.commit_ids(3, &[]).await;
    assert_eq!(ids_of(&open().await.unwrap()).await, [0; 0]);

    let first = fixture.twin(4, &id_rows(0..3)).await;
    let second = fixture.twin(5, &id_rows(3..6)).await;
    let version = fixture.commit_ids(9, &[(first, &[1]), (second, &[])]).await;
    assert_eq!(fixture.reopen().table.state().await.unwrap().version, Some(version));
    let mut dataset = open().await.unwrap();
    assert_eq!(ids_of(&dataset).await, [0, 2, 3, 4, 5]);
    assert_eq!(dataset.metadata()["alluvium.log_index"], "9");
    assert_eq!(dataset.versions().await.unwrap().len(), 2);
    Box::pin(dataset.validate()).await.unwrap();
    let rows = RecordBatchIterator::new([Ok(id_rows(7..8))], id_rows(0..0).schema());
    let refused = Box::pin(dataset.append(rows, None)).await.unwrap_err();
    assert!(refused.to_string().contains("cannot be written"), "{refused}");
    let refused = Box::pin(dataset.delete("id = 4")).await.unwrap_err();
    assert!(refused.to_string().contains("cannot be written"), "{refused}");

    // Lance 11 ignores the writer flags in a delete, and commits a manifest without our header.
    let newest = fixture.bucket.get(&fixture.name.manifest(2)).await.unwrap().unwrap();
    let foreign = newest.slice(crate::store::checksum::HEADER_BYTES..);
    fixture.overwrite(&fixture.name.manifest(3), foreign).await;
    assert_eq!(fixture.table.state().await.unwrap().corrupt.len(), 1);
    fixture.commit_ids(9, &[(first, &[1]), (second, &[])]).await;
    assert_eq!(ids_of(&open().await.unwrap()).await, [0, 2, 3, 4, 5]);

    fixture.table.delete().await.unwrap();
    assert!(!directory.path().join("lance").exists());
}

#[tokio::test]
async fn a_commit_that_changes_nothing_writes_nothing_and_the_log_index_never_falls() {
    let fixture = Fixture::new();
    let twin = fixture.twin(1, &id_rows(0..3)).await;
    fixture.commit_ids(5, &[(twin, &[2])]).await;
    let keys = fixture.keys().await;
    assert_eq!(fixture.reopen().commit_ids(5, &[(twin, &[2])]).await.version, 1);
    let lower = content(4, &id_rows(0..0).schema(), &[(twin, &[])]);
    let error = fixture.reopen().table.commit(lower.clone()).await.unwrap_err();
    assert!(matches!(error, LanceError::StaleIndex { newest: LogIndex(5), .. }), "{error}");
    assert_eq!(fixture.keys().await, keys);

    assert_eq!(fixture.commit_ids(6, &[(twin, &[2])]).await.version, 2);
    assert_eq!(fixture.keys().await.len(), keys.len() + 1, "the deletion file is reused");
    fixture.overwrite(&fixture.name.manifest(2), "").await;
    let error = fixture.table.commit(lower).await.unwrap_err();
    assert!(matches!(error, LanceError::StaleIndex { newest: LogIndex(6), .. }), "{error}");
}

#[tokio::test]
async fn inconsistent_content_is_refused() {
    let (fixture, schema) = (Fixture::new(), id_rows(0..0).schema());
    let twin = fixture.twin(1, &id_rows(0..3)).await;
    let newer = fixture.try_twin(2, 2, &[id_rows(0..3)]).await.unwrap();
    let lost = fixture.twin(3, &id_rows(0..3)).await;
    fixture.bucket.delete(&fixture.key_of(&lost)).await.unwrap();
    for files in [
        &[(twin, &[3][..])][..],
        &[(twin, &[]), (twin, &[])],
        &[(twin, &[]), (newer, &[])],
        &[(lost, &[])],
    ] {
        fixture.table.commit(content(1, &schema, files)).await.unwrap_err();
    }
    assert_eq!(fixture.versions().await, [0; 0]);
}

#[tokio::test]
async fn of_two_writers_only_one_creates_a_version() {
    // Only puts wait, so both writers have listed the versions before either creates one.
    let slow =
        ThrottleConfig { wait_put_per_call: Duration::from_millis(20), ..Default::default() };
    let store = ThrottledStore::new(InMemory::new(), slow);
    let one = Fixture::over(Bucket::over("shared", Arc::new(store), BucketKind::Shared));
    let (other, schema) = (one.reopen(), id_rows(0..0).schema());
    let (first, second) = (one.twin(1, &id_rows(0..2)).await, other.twin(1, &id_rows(2..4)).await);
    let results = futures::join!(
        one.table.commit(content(1, &schema, &[(first, &[])])),
        other.table.commit(content(1, &schema, &[(second, &[])])),
    );
    let expected = match results {
        (Ok(_), Err(LanceError::Conflict { version: 1 })) => [0, 1],
        (Err(LanceError::Conflict { version: 1 }), Ok(_)) => [2, 3],
        other => panic!("{other:?}"),
    };
    assert_eq!(one.ids().await, expected);
    assert_eq!(other.ids().await, expected);
}

/// <https://github.com/lance-format/lance/issues/7374>
#[tokio::test]
async fn scans_are_right_after_a_fragment_is_removed_or_fully_hidden() {
    let fixture = Fixture::new();
    fixture.sync(1, &[(1, 0..3, &[]), (2, 3..6, &[]), (3, 6..9, &[])]).await.unwrap();
    let segments = [fixture.index(1).await, fixture.index(2).await, fixture.index(3).await];
    fixture.sync(2, &[(4, 9..12, &[]), (1, 0..3, &[0, 1, 2]), (2, 3..6, &[1])]).await.unwrap();
    let snapshot = fixture.newest().await;
    let kept: Vec<_> = snapshot.indices().iter().map(|segment| segment.uuid).collect();
    assert_eq!(kept, segments[..2]);
    let fragments = [1, 2, 3, 4].map(|file| snapshot.fragment_of(FileId(file)));
    assert_eq!(fragments, [Some(0), Some(1), None, Some(3)]);
    assert_eq!(fixture.ids().await, [3, 5, 9, 10, 11]);

    let dataset = snapshot.dataset().await.unwrap();
    let ids = |rows: RecordBatch| rows["id"].as_primitive::<Int64Type>().values().to_vec();
    let mut filtered = dataset.scan();
    filtered.filter("id IN (1, 4, 5, 7, 10)").unwrap();
    assert!(Box::pin(filtered.explain_plan(false)).await.unwrap().contains("ScalarIndexQuery"));
    assert_eq!(ids(Box::pin(filtered.try_into_batch()).await.unwrap()), [5, 10]);
    let mut limited = dataset.scan();
    limited.limit(Some(2), Some(1)).unwrap();
    assert_eq!(ids(Box::pin(limited.try_into_batch()).await.unwrap()), [5, 9]);
    let taken = Box::pin(dataset.take(&[0, 2], dataset.schema().clone())).await.unwrap();
    assert_eq!(ids(taken), [3, 9]);
}

#[tokio::test]
async fn a_segment_is_not_committed_for_a_twin_that_was_replaced_during_its_build() {
    let fixture = Fixture::new();
    fixture.sync(1, &[(1, 0..3, &[])]).await.unwrap();
    let built_on = fixture.newest().await;
    let segment = fixture.segment(&built_on, 1).await;
    let replacement = fixture.twin(1, &id_rows(0..3)).await;
    fixture.commit_ids(1, &[(replacement, &[])]).await;
    let newest = fixture.table.commit_indexes(&built_on, vec![segment], &[], 1).await.unwrap();
    assert_eq!((newest.describe().version, newest.indices().len()), (2, 0));

    let id = fixture.index(1).await;
    let newest = fixture.table.commit_indexes(&newest, Vec::new(), &[id], 1).await.unwrap();
    assert_eq!((newest.describe().version, newest.indices().len()), (4, 0));
    assert_eq!(newest.describe().log_index, LogIndex(1));
}

#[tokio::test]
async fn a_schema_change_replaces_all_twins_in_one_version() {
    let fixture = Fixture::new();
    fixture.sync(1, &[(1, 0..2, &[])]).await.unwrap();
    fixture.index(1).await;
    let before = fixture.newest().await;
    let names: ArrayRef = Arc::new(StringArray::from(vec!["a", "b"]));
    let columns = [("name", names), ("id", Arc::clone(id_rows(0..2).column(0)))];
    let rows = RecordBatch::try_from_iter(columns).unwrap();
    let twin = fixture.try_twin(1, 2, std::slice::from_ref(&rows)).await.unwrap();
    let version = fixture.commit(2, &rows.schema(), &[(twin, &[0])]).await;
    assert_eq!((version.version, version.schema_version), (3, SchemaVersion(2)));
    let after = fixture.table.cached_snapshot().unwrap();
    assert!(after.indices().is_empty());
    let scan = after.dataset().await.unwrap().scan();
    assert_eq!(
        Box::pin(scan.try_into_batch()).await.unwrap().columns(),
        rows.slice(1, 1).columns()
    );
    assert_eq!(ids_of(before.dataset().await.unwrap()).await, [0, 1]);
}

/// <https://github.com/lance-format/lance/issues/9079>
#[tokio::test]
async fn a_table_that_is_rebuilt_in_place_gets_fresh_caches() {
    let (fixture, mut start) = (Fixture::new(), 0);
    let other_node = fixture.reopen();
    for writer in [&fixture, &fixture, &other_node] {
        writer.table.delete().await.unwrap();
        assert!(fixture.keys().await.is_empty());
        start += 10;
        writer
            .sync(1, &[(1, start..start + 3, &[u32::try_from(start / 10 - 1).unwrap()])])
            .await
            .unwrap();
        writer.index(1).await;
        let snapshot = fixture.newest().await;
        assert_eq!(snapshot.describe().version, 2);
        let mut scan = snapshot.dataset().await.unwrap().scan();
        scan.filter("id >= 10").unwrap();
        let expected: Vec<i64> =
            (start..start + 3).filter(|id| id % 10 != start / 10 - 1).collect();
        let found = Box::pin(scan.try_into_batch()).await.unwrap();
        assert_eq!(found["id"].as_primitive::<Int64Type>().values().to_vec(), expected);
    }
}

#[tokio::test]
async fn a_manifest_of_a_newer_format_is_refused_and_kept() {
    let fixture = Fixture::new();
    fixture.sync(1, &[(1, 0..3, &[])]).await.unwrap();
    let snapshot = fixture.newest().await;
    let mut segment = fixture.segment(&snapshot, 1).await;
    segment.name = "words@1/gin".to_owned();
    fixture.table.commit_indexes(&snapshot, vec![segment], &[], 1).await.unwrap();

    let key = fixture.name.manifest(2);
    let mut object = fixture.get(&key).await.to_vec();
    // The key, and the tag, length and text of its value.
    let entry = b"alluvium.manifest_format\x12\x012";
    let at = object.windows(entry.len()).position(|it| it == entry).expect("it has format 2");
    object[at + entry.len() - 1] = b'3';
    let newer = crate::store::checksum::with_header(object);
    fixture.overwrite(&key, newer.clone()).await;

    let error = fixture.reopen().sync(2, &[(1, 0..3, &[0])]).await.unwrap_err();
    assert!(matches!(error, LanceError::NewerManifest { found: 3, supported: 2, .. }), "{error}");
    assert_eq!(fixture.get(&key).await, newer);
}
