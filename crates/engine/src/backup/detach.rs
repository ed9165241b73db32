//! Separates a restored state from what the old cluster may still use: its buckets and its source
//! databases.
//!
//! Each change but [`relocate`] is an ordinary command, applied after the restored index.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufReader, BufWriter};
use std::path::Path;

use alluvium_metastore::RocksStore;
use alluvium_state_machine::record::{AppliedEntry, KeepRecord, UploadRecord};
use alluvium_state_machine::{
    BatchEntry, EntryContent, Key, MetaStore as _, SnapshotReader, SnapshotWriter, StoreError,
    Table, apply_batch, catalog,
};
use alluvium_types::codec::{self, CLONE_FORMAT};
use alluvium_types::{
    Attest, AttestIn, AttestOutcome, BlobChange, BucketChange, Command, ConnectorChange,
    DatasetKey, DatasetName, Envelope, FileId, FollowChange, Keep, KeepChange, LogIndex,
    Maintenance, Outcome, Progress, Step, Swept, Transaction,
};
use bytes::Bytes;

use super::destination::Destination;
use super::state::scratch_error;
use crate::api::DEFAULT_BUCKET;
use crate::error::Error;
use crate::job_runner::Job;
use crate::store::bucket_registry::is_added;

/// Puts every table into the local bucket, and returns a notice for each change. With a
/// `destination`, it adds that bucket, and [`relocate`] must follow.
pub(super) fn detach(
    store: &RocksStore,
    destination: Option<&Destination>,
) -> Result<Vec<String>, Error> {
    let mut notices = Vec::new();
    let moved = move_tables(store, destination.is_some())?;
    if destination.is_none() {
        let notice = |table| format!("table {table} was moved to bucket {DEFAULT_BUCKET}");
        notices.extend(moved.iter().map(notice));
    }
    remove_buckets(store, &mut notices)?;
    pause_connectors(store, &mut notices)?;
    pause_ttl(store, &mut notices)?;
    if let Some(Destination { name, place }) = destination {
        notices.push(format!("all tables are in the new bucket {name} at {}", place.url));
        let put = BucketChange::Put { name: name.clone(), place: place.clone(), replaces: false };
        apply(store, Command::Bucket(put))?;
    }
    Ok(notices)
}

/// Puts every table of a detached state into `bucket`, by a copy of the state with other records.
///
/// No command moves clones and dropped tables, because a running cluster cannot. This state is in
/// no log yet: it becomes the first snapshot of the new cluster.
pub(super) fn relocate(store: &RocksStore, bucket: &str, scratch: &Path) -> Result<(), Error> {
    let mut records = BTreeMap::new();
    for table in catalog::stored(store)? {
        let KeepRecord { is_pinned, .. } = catalog::kept(store, table.dataset)?;
        let kept =
            KeepRecord { bucket: Some(bucket.to_owned()), is_pinned, ..KeepRecord::default() };
        records.insert(Key::dataset(table.dataset), codec::encode(&kept)?);
    }
    let (before, after) = (scratch.join("detached"), scratch.join("relocated"));
    let create =
        |path: &Path| File::create(path).map(BufWriter::new).map_err(|it| scratch_error(path, it));
    let open =
        |path: &Path| File::open(path).map(BufReader::new).map_err(|it| scratch_error(path, it));
    store.export(&mut create(&before)?)?;

    let (mut source, mut sink, format) = (open(&before)?, create(&after)?, catalog::format(store)?);
    let mut copy = || -> Result<(), StoreError> {
        let (mut writer, mut digest) =
            (SnapshotWriter::of_format(&mut sink, format)?, store.digest());
        SnapshotReader::new(&mut source)?.read(&mut |at, mut value| {
            if at.table == Table::Keep
                && let Some(record) = records.remove(&at.key)
            {
                digest.remove(at.table, &at.key, at.version, value.as_deref());
                value = Some(record);
                digest.add(at.table, &at.key, at.version, value.as_deref());
            }
            Ok(writer.row(&at, value.as_deref())?)
        })?;
        writer.finish(&store.raft(), digest)?;
        Ok(())
    };
    copy()?;
    assert!(records.is_empty(), "every detached table has a record of its bucket");
    store.import(&mut open(&after)?)?;
    Ok(())
}

/// The job would delete the rows that have expired since the backup before anyone could read them.
fn pause_ttl(store: &RocksStore, notices: &mut Vec<String>) -> Result<(), Error> {
    for table in catalog::stored(store)? {
        if catalog::layout(store, table.dataset)?.ttl.is_some() {
            notices
                .push("job ttl was paused; resume it with ALTER SYSTEM RESUME JOB ttl".to_owned());
            let job = Job::Ttl.name().to_owned();
            return apply(
                store,
                Command::Maintenance(Maintenance::PauseJob { job, is_paused: true }),
            );
        }
    }
    Ok(())
}

/// Pauses the jobs that would read or write the files of tables that were not restored, and aborts
/// the planned compactions.
pub(super) fn pause_jobs(store: &RocksStore) -> Result<(), Error> {
    for (dataset, file) in catalog::planned(store)? {
        if catalog::file(store, dataset, file, LogIndex::MAX)?.is_some_and(|it| it.is_compacted()) {
            let outcome =
                AttestOutcome::Abandoned { reason: "only one table is restored".to_owned() };
            let attest = Attest { dataset, file, outcome };
            let command = match catalog::kept(store, dataset)?.bucket {
                Some(_) => {
                    Command::AttestIn(AttestIn { bucket: DEFAULT_BUCKET.to_owned(), attest })
                }
                None => Command::Attest(attest),
            };
            apply(store, command)?;
        }
    }
    for job in
        [Job::Seal, Job::Compact, Job::Expire, Job::Scrub, Job::Lance, Job::Index, Job::Autotune]
    {
        let command = Command::Maintenance(Maintenance::PauseJob {
            job: job.name().to_owned(),
            is_paused: true,
        });
        if command.format() <= catalog::format(store)? {
            apply(store, command)?;
        }
    }
    Ok(())
}

/// Aborts the uploads of tables that have staged one of these files.
pub(super) fn abort_uploads(store: &RocksStore, lost: &BTreeSet<FileId>) -> Result<(), Error> {
    for (upload, UploadRecord { dataset, .. }) in catalog::uploads(store)? {
        if catalog::file_list(store, dataset, LogIndex::MAX)?
            .pending
            .iter()
            .any(|it| lost.contains(&it.file))
        {
            let abort = Maintenance::AbortUpload { dataset, upload, begun_at: LogIndex::MAX };
            apply(store, Command::Maintenance(abort))?;
        }
    }
    Ok(())
}

/// Returns the tables that were moved. With `includes_local`, each table gets a record of its bucket.
fn move_tables(store: &RocksStore, includes_local: bool) -> Result<Vec<DatasetName>, Error> {
    let mut moved = Vec::new();
    let keep = |dataset: DatasetKey, change| apply(store, Command::Keep(Keep { dataset, change }));
    for (dataset, _) in catalog::leaving(store)? {
        keep(dataset, KeepChange::Left)?;
    }
    for table in catalog::stored(store)? {
        if includes_local || is_added(&table.bucket) {
            if includes_local || CLONE_FORMAT <= catalog::format(store)? {
                keep(table.dataset, KeepChange::Detach)?;
            } else {
                let files = catalog::files_hash(store, table.dataset)?;
                keep(table.dataset, KeepChange::Move { bucket: DEFAULT_BUCKET.to_owned(), files })?;
                keep(table.dataset, KeepChange::Left)?;
            }
            moved.push(table.name);
        }
    }
    // Only the old cluster may delete these.
    for (dataset, file, record) in catalog::sweepable(store)? {
        if is_added(&record.bucket) {
            apply(store, Command::Swept(Swept { dataset, files: vec![file] }))?;
        }
    }
    Ok(moved)
}

fn remove_buckets(store: &RocksStore, notices: &mut Vec<String>) -> Result<(), Error> {
    if catalog::rescue(store)?.is_some() {
        apply(store, Command::Bucket(BucketChange::Rescue { name: None }))?;
    }
    for (bucket, _) in catalog::buckets(store)?.into_iter().filter(|(_, it)| it.place.is_some()) {
        let objects = catalog::blobs(store, bucket.as_str(), "", usize::MAX)?;
        notices.push(match objects.len() {
            0 => format!("bucket {bucket} was removed"),
            count => format!("bucket {bucket} was removed; user objects not restored: {count}"),
        });
        for (name, _) in objects {
            apply(store, Command::Blob(BlobChange { bucket: bucket.clone(), name, blob: None }))?;
        }
        apply(store, Command::Bucket(BucketChange::Drop { name: bucket }))?;
    }
    Ok(())
}

/// Their replication slots belong to the old cluster, and have moved on.
fn pause_connectors(store: &RocksStore, notices: &mut Vec<String>) -> Result<(), Error> {
    let reason = "the cluster was restored from a backup";
    for schema in catalog::schema_connectors(store)? {
        notices.push(format!("the connector of schema {} was paused", schema.name));
        let steps = vec![Step::Follow(FollowChange::PauseSchema(schema.name, reason.to_owned()))];
        apply(store, Command::Transaction(Transaction { steps }))?;
    }
    for table in catalog::list(store, LogIndex::MAX)? {
        let connector = catalog::connector(store, table.dataset)?;
        let Some(connector) = connector.filter(|it| it.pause.is_none()) else { continue };
        let reason = reason.to_owned();
        let pause = ConnectorChange::Progress(connector.changed_at, Progress::Paused { reason });
        let steps = vec![Step::Connector(table.dataset, pause)];
        apply(store, Command::Transaction(Transaction { steps }))?;
        notices.push(format!("the connector of table {} was paused", table.name));
    }
    Ok(())
}

fn apply(store: &RocksStore, command: Command) -> Result<(), Error> {
    let last = store.raft().applied.expect("a backup has an index");
    let id = AppliedEntry { index: LogIndex(last.index.0 + 1), ..last };
    // Without a session, the payload hash is not used. The log time stays as it is.
    let actor = "restore".to_owned();
    let envelope =
        Envelope { session: None, actor, proposed_at_ms: 0, expected_index: None, command };
    let body = Bytes::new();
    let content = EntryContent::Command { envelope: &envelope, body: &body, payload_hash: 0 };
    let applied = apply_batch(store, &[BatchEntry { id, content }])?;
    for response in applied.responses.into_iter().flatten() {
        if let Outcome::Rejected(rejection) = response.outcome {
            return Err(Error::Rejected(rejection));
        }
    }
    store.commit(applied.commit)?;
    Ok(())
}
