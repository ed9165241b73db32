//! Restoring a backup, or a point between two backups, as a new cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::tables::appender::loader::Definitions;
use alluvium_materialize::{FileContext, SortCache, file_key};
use alluvium_state_machine::record::{FileContent, FileState};
use alluvium_state_machine::{MetaStore as _, View, catalog};
use alluvium_storage::Bucket;
use alluvium_types::{Attest, AttestOutcome, BucketPlace, ErrorKind, FileId, LogIndex, SequenceId};
use futures::FutureExt as _;
use object_store::path::Path;

use super::detach::{abort_uploads, detach, pause_jobs};
use super::files::{DataFile, data_files, files_of, run_transfers};
use super::manifest::Manifest;
use super::repository::Repository;
use super::staging::Staging;
use super::state::State;
use super::{RestorePoint, Restored, fault, fault_with_hint};
use crate::config::Config;
use crate::error::Error;
use crate::files::backfill::make;
use crate::integrity::offline::{Rows, bootstrap, claim_bucket};
use crate::runtime::blocking::blocking;
use crate::store::data_dir::{Claim, NewIdentity};
use crate::store::wal::check_segment_bytes;

const LIST_HINT: &str = "`alluvium backup list` shows what can be restored";

/// The backup to start from, and the one whose log leads on to the restore point.
struct Plan {
    base: Manifest,
    next: Option<Manifest>,
    to: RestorePoint,
}

/// Fills the bucket of the new node.
struct Files<'a> {
    repository: &'a Repository,
    bucket: Bucket,
    sorted: SortCache,
    written: BTreeSet<Path>,
    /// Files by reference that no backup has, and those that were made from them.
    lost: BTreeSet<FileId>,
}

pub(super) async fn run(
    config: &Config,
    place: &BucketPlace,
    to: RestorePoint,
    only: Option<&str>,
) -> Result<(Restored, Definitions), Error> {
    check_segment_bytes(config)?;
    let repository = Repository::open(config.machine.as_ref(), place)?;
    let plan = plan(&repository, to).await?;
    let staging = Staging::begin(&config.data_dir)?;
    let restored = Box::pin(build(config, &repository, &plan, &staging, only)).await?;
    blocking(move || staging.publish()).await?;
    Ok(restored)
}

async fn plan(repository: &Repository, to: RestorePoint) -> Result<Plan, Error> {
    let names = repository.some_names().await?;
    let uncovered = |message| fault_with_hint(ErrorKind::OutOfRange, message, LIST_HINT);
    let covering = match to {
        RestorePoint::Newest => names.last(),
        RestorePoint::Index(index) => names.iter().find(|name| index <= name.index),
        RestorePoint::Time(time_ms) => names.iter().find(|name| time_ms <= name.time_ms),
    };
    let Some(covering) = covering else {
        return Err(uncovered("the restore point is after the newest backup".to_owned()));
    };
    let manifest = repository.manifest(covering).await?;
    let is_exact = match to {
        RestorePoint::Newest => true,
        RestorePoint::Index(index) => index.0 == manifest.index,
        RestorePoint::Time(time_ms) => manifest.clock_ms <= time_ms,
    };
    if is_exact {
        return Ok(Plan { base: manifest, next: None, to });
    }
    let after = manifest.log.as_ref().map(|log| log.after);
    if let Some(base) = names.iter().find(|name| Some(name.index.0) == after) {
        return Ok(Plan { base: repository.manifest(base).await?, next: Some(manifest), to });
    }
    Err(uncovered(match names.iter().rfind(|name| name.index.0 < manifest.index) {
        Some(before) => format!(
            "the restore point is between the backups at index {} and {}, whose log was not kept",
            before.index, manifest.index
        ),
        None => {
            format!("the restore point is before the oldest backup, at index {}", manifest.index)
        }
    }))
}

async fn build(
    config: &Config,
    repository: &Repository,
    plan: &Plan,
    staging: &Staging,
    only: Option<&str>,
) -> Result<(Restored, Definitions), Error> {
    let identity =
        NewIdentity { node_id: config.node_id.unwrap_or(1), cluster_id: None, joined: false };
    let node = Claim::take(&staging.node())?.open(None, identity, config.machine.as_ref())?;
    let mut state = State::load(repository, &plan.base, &staging.scratch()).await?;
    let bucket = claim_bucket(&node).await?;
    let mut files = Files {
        repository,
        bucket,
        written: BTreeSet::new(),
        lost: BTreeSet::new(),
        sorted: SortCache::new(staging.scratch()),
    };
    if let Some(next) = &plan.next {
        files.download_all(&data_files(state.store.as_ref())?).await?;
        Box::pin(roll_forward(&mut state, &mut files, next, plan.to)).await?;
    }
    let store = Arc::clone(&state.store);
    let index = store.raft().applied.map_or(LogIndex(0), |applied| applied.index);
    let digest = store.digest().to_string();
    abort_uploads(&store, &files.lost)?;
    let (needed, properties) = selected(state.store.as_ref(), only)?;
    if plan.next.is_none() {
        files.download_all(&needed).await?;
    }
    files.retain(&needed).await?;
    let tables = catalog::list(store.as_ref(), LogIndex::MAX)?.len() as u64;
    let notices = blocking(move || detach(&store)).await?;
    if only.is_some() {
        pause_jobs(&state.store)?;
    }
    bootstrap(config, &node, Arc::clone(&state.store), state.log.clone()).await?;
    let cluster_id = format!("{:032x}", node.identity().cluster_id);
    Ok((
        Restored { cluster_id, index, digest, tables, files: needed.len() as u64, notices },
        properties,
    ))
}

/// Returns the files of all tables, or the files and the properties of one.
fn selected(view: &dyn View, only: Option<&str>) -> Result<(Vec<DataFile>, Definitions), Error> {
    let Some(name) = only else { return Ok((data_files(view)?, Definitions::default())) };
    let table = catalog::find(view, &name.parse()?, LogIndex::MAX)?.ok_or_else(|| {
        let message = format!("the backup has no table {name:?} at the restore point");
        fault_with_hint(ErrorKind::NotFound, message, "name a table, not a view, as `alluvium dataset list` does; for a dropped one, use an earlier --to")
    })?;
    let properties = catalog::properties(view, &alluvium_types::Object::Dataset(table.dataset))?;
    let called = Vec::from_iter(properties.defaults.values().flat_map(|it| SequenceId::all_in(it)));
    let mut sequences = catalog::sequences(view)?;
    sequences.retain(|(id, _)| called.contains(id));
    Ok((files_of(view, vec![table])?, Definitions { properties, sequences }))
}

/// Applies the log of `next` up to the restore point, and provides the files that it attests.
async fn roll_forward(
    state: &mut State,
    files: &mut Files<'_>,
    next: &Manifest,
    to: RestorePoint,
) -> Result<(), Error> {
    let log = next.log.as_ref().expect("the plan has checked it");
    let landmarks = state.load_log(files.repository, next, log).await?;
    let last = match to {
        RestorePoint::Newest => LogIndex(next.index),
        RestorePoint::Index(index) => index,
        RestorePoint::Time(time_ms) => {
            let later = landmarks.times.iter().find(|(_, at_ms)| time_ms < *at_ms);
            LogIndex(later.map_or(next.index, |(index, _)| index.0 - 1))
        }
    };
    for (index, attest) in landmarks.attests {
        if index <= last {
            state.replay_to(LogIndex(index.0 - 1)).await?;
            Box::pin(files.provide(state, &attest)).await?;
        }
    }
    state.replay_to(last).await
}

impl Files<'_> {
    async fn download_all(&mut self, files: &[DataFile]) -> Result<(), Error> {
        let mut transfers = Vec::new();
        for file in files {
            transfers.push((file.digest.len_bytes, self.download(file).boxed()));
        }
        run_transfers(transfers).await?;
        self.written.extend(files.iter().map(|file| file.key.clone()));
        Ok(())
    }

    async fn download(&self, file: &DataFile) -> Result<u64, Error> {
        let bytes = self.repository.get(&file.object(), &file.description()).await?;
        self.bucket.put_new(&file.key, bytes).await?;
        Ok(file.digest.len_bytes)
    }

    /// Provides a planned file. One that was deleted before the next backup is in no backup, and is
    /// written again: the writer is deterministic.
    async fn provide(&mut self, state: &State, attest: &Attest) -> Result<(), Error> {
        let AttestOutcome::Written(attested) = &attest.outcome else { return Ok(()) };
        let (store, dataset) = (&state.store, attest.dataset);
        let plan = catalog::file(store.as_ref(), dataset, attest.file, LogIndex::MAX)?;
        let plan = plan.filter(|plan| plan.state == FileState::Planned);
        // Without a plan, the entry is rejected.
        let Some((plan, table)) =
            plan.zip(catalog::dataset(store.as_ref(), dataset, LogIndex::MAX)?)
        else {
            return Ok(());
        };
        let file = DataFile {
            dataset,
            table: table.name.to_string(),
            bucket: table.bucket.clone(),
            key: file_key(dataset, &plan),
            digest: attested.digest.clone(),
        };
        // An erasure writes another version of its input.
        let id =
            if let FileContent::Erasure { input, .. } = plan.content { input } else { plan.file };
        if self.repository.has(&file.object()).await? {
            self.lost.remove(&id);
            self.written.insert(file.key.clone());
            return self.download(&file).await.map(drop);
        }
        let inputs = plan.compaction_inputs().unwrap_or(std::slice::from_ref(&id));
        if plan.is_by_reference() || inputs.iter().any(|input| self.lost.contains(input)) {
            self.lost.insert(id);
            return Ok(());
        }
        self.written.insert(file.key.clone());
        let context = FileContext {
            dataset: table,
            bucket: self.bucket.clone(),
            view: Arc::clone(store) as _,
            log: Arc::new(Rows { log: Some(state.log.clone()) }),
        };
        let made = make(&context, &plan, &self.sorted, &|| false).await?;
        if matches!(made, AttestOutcome::Written(made) if made.digest == file.digest) {
            return Ok(());
        }
        let message = format!("{} was rebuilt, but does not match the log", file.description());
        Err(fault(ErrorKind::Corrupt, message))
    }

    /// Deletes the files that were needed only on the way.
    async fn retain(&mut self, needed: &[DataFile]) -> Result<(), Error> {
        let mut unneeded = std::mem::take(&mut self.written);
        if let Some(file) = needed.iter().find(|file| !unneeded.remove(&file.key)) {
            assert!(!self.lost.is_empty(), "every other attested file was provided");
            let message = format!(
                "the restore point needs {} that no backup has: its rows were written by reference, and it was deleted before the next backup",
                file.description()
            );
            let hint =
                "restore to a point before that write, to the next backup, or only another table";
            return Err(fault_with_hint(ErrorKind::OutOfRange, message, hint));
        }
        for key in unneeded {
            self.bucket.delete(&key).await?;
        }
        Ok(())
    }
}
