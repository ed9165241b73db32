//! Restoring a backup, or a point between two backups, as a new cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::tables::appender::loader::Definitions;
use alluvium_materialize::{FileContext, SortCache, file_key, storage_digest};
use alluvium_state_machine::record::{FileContent, FileState};
use alluvium_state_machine::{MetaStore as _, View, catalog};
use alluvium_storage::{Bucket, VerifiedFile};
use alluvium_types::{Attest, AttestOutcome, BucketPlace, ErrorKind, FileId, LogIndex, SequenceId};
use bytes::Bytes;
use futures::FutureExt as _;
use object_store::path::Path;

use super::destination::{Destination, delete_others};
use super::detach::{abort_uploads, detach, pause_jobs, relocate};
use super::files::{DataFile, data_files, files_of, run_transfers};
use super::manifest::{Manifest, ManifestName};
use super::overlay::Overlay;
use super::repository::{Repository, retrying};
use super::staging::Staging;
use super::state::State;
use super::times::{covering_time, time_is_unknown};
use super::{RestorePoint, Restored, fault, fault_with_hint};
use crate::config::Config;
use crate::error::Error;
use crate::files::backfill::make;
use crate::files::copies::read_file;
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

/// What to restore, and where its data files go.
#[derive(Clone, Copy)]
pub(super) enum Target<'a> {
    /// All tables, into the local bucket.
    Local,
    /// All tables, into a shared bucket.
    Bucket(&'a Destination),
    /// One table, into the local bucket.
    Table(&'a str),
    /// One table, whose files stay in the backup.
    TableInPlace(&'a str),
}

/// A restored node.
pub(super) struct Built {
    pub(super) restored: Restored,
    pub(super) definitions: Definitions,
    /// The files that the backup has, for [`Target::TableInPlace`].
    pub(super) overlay: Overlay,
}

/// The data files on the way to the restore point.
struct Files<'a> {
    repository: &'a Repository,
    /// The bucket of the new node.
    local: Bucket,
    sorted: SortCache,
    /// Those that the backups have.
    stored: Overlay,
    /// Those that were written again, into `local`.
    rebuilt: BTreeSet<Path>,
    /// Files by reference that no backup has, and those that were made from them.
    lost: BTreeSet<FileId>,
}

pub(super) async fn run(
    config: &Config,
    place: &BucketPlace,
    to: RestorePoint,
    target: Target<'_>,
) -> Result<Built, Error> {
    check_segment_bytes(config)?;
    let repository = Repository::open(config.machine.as_ref(), place)?;
    let names = repository.some_names().await?;
    let staging = Staging::begin(&config.data_dir, matches!(target, Target::Bucket(_)))?;
    let covering = match to {
        RestorePoint::Newest => names.last(),
        RestorePoint::Index(index) => names.iter().find(|name| index <= name.index),
        RestorePoint::Time(time_ms) => {
            let now_ms = config.machine.clock().wall_ms();
            Box::pin(covering_time(&repository, &names, time_ms, now_ms, &staging)).await?
        }
    };
    let plan = plan(&repository, &names, covering, to).await?;
    let built = Box::pin(build(config, &repository, &plan, &staging, target)).await?;
    blocking(move || staging.publish()).await?;
    Ok(built)
}

async fn plan(
    repository: &Repository,
    names: &[ManifestName],
    covering: Option<&ManifestName>,
    to: RestorePoint,
) -> Result<Plan, Error> {
    let uncovered = |message| fault_with_hint(ErrorKind::OutOfRange, message, LIST_HINT);
    let Some(covering) = covering else {
        return Err(uncovered("the restore point is after the newest backup".to_owned()));
    };
    let manifest = match to {
        RestorePoint::Newest | RestorePoint::Time(_) => repository.manifest(covering).await?,
        RestorePoint::Index(_) => manifest_at(repository, names, covering).await?,
    };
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
        let base = manifest_at(repository, names, base).await?;
        return Ok(Plan { base, next: Some(manifest), to });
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

/// Returns the first intact manifest with the index of `first`. All of them have the same state.
async fn manifest_at(
    repository: &Repository,
    names: &[ManifestName],
    first: &ManifestName,
) -> Result<Manifest, Error> {
    for name in names.iter().filter(|name| name.index == first.index) {
        if let Some(manifest) = repository.intact_manifest(name).await? {
            return Ok(manifest);
        }
    }
    repository.manifest(first).await
}

async fn build(
    config: &Config,
    repository: &Repository,
    plan: &Plan,
    staging: &Staging,
    target: Target<'_>,
) -> Result<Built, Error> {
    let (only, destination) = match target {
        Target::Local => (None, None),
        Target::Bucket(destination) => (None, Some(destination)),
        Target::Table(name) | Target::TableInPlace(name) => (Some(name), None),
    };
    let identity =
        NewIdentity { node_id: config.node_id.unwrap_or(1), cluster_id: None, joined: false };
    let node = Claim::take(&staging.node())?.open(None, identity, config.machine.as_ref())?;
    let mut state = State::load(repository, &plan.base, &staging.scratch()).await?;
    let store = Arc::clone(&state.store);
    let check_destination = || destination.map_or(Ok(()), |it| it.check_against(store.as_ref()));
    check_destination()?;
    let mut files = Files::new(repository, claim_bucket(&node).await?, staging);
    data_files(store.as_ref())?.iter().for_each(|file| files.add_stored(file));
    if let Some(next) = &plan.next {
        Box::pin(roll_forward(
            &mut state,
            &mut files,
            next,
            plan.to,
            config.machine.clock().wall_ms(),
        ))
        .await?;
        check_destination()?;
    }
    let index = store.raft().applied.map_or(LogIndex(0), |applied| applied.index);
    let digest = store.digest().to_string();
    abort_uploads(&store, &files.lost)?;
    let (needed, definitions) = selected(store.as_ref(), only)?;
    files.check_provided(&needed)?;
    let tables = catalog::list(store.as_ref(), LogIndex::MAX)?.len() as u64;
    let (detached, into) = (Arc::clone(&store), destination.cloned());
    let notices = blocking(move || detach(&detached, into.as_ref())).await?;
    match target {
        Target::Local | Target::Table(_) => files.copy_to_local(&needed).await?,
        Target::TableInPlace(_) => files.check_stored(&needed).await?,
        Target::Bucket(destination) => {
            let bucket = destination.claim(config, &node, &store, staging.is_resumed).await?;
            staging.keep()?;
            Box::pin(files.copy_to_shared(&bucket, &needed)).await?;
            let (store, scratch) = (Arc::clone(&store), staging.scratch());
            blocking(move || relocate(&store, bucket.name(), &scratch)).await?;
        }
    }
    if only.is_some() {
        pause_jobs(&store)?;
    }
    bootstrap(config, &node, store, state.log.clone()).await?;
    let cluster_id = format!("{:032x}", node.identity().cluster_id);
    let restored =
        Restored { cluster_id, index, digest, tables, files: needed.len() as u64, notices };
    Ok(Built { restored, definitions, overlay: files.stored })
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
    now_ms: u64,
) -> Result<(), Error> {
    let log = next.log.as_ref().expect("the plan has checked it");
    let landmarks = state.load_log(files.repository, next, log).await?;
    let last = match to {
        RestorePoint::Newest => LogIndex(next.index),
        RestorePoint::Index(index) => index,
        RestorePoint::Time(time_ms) => {
            landmarks.index_at(time_ms, LogIndex(next.index), now_ms).ok_or_else(time_is_unknown)?
        }
    };
    for (index, attest) in landmarks.attests {
        if index <= last {
            state.replay_to(LogIndex(index.0 - 1)).await?;
            Box::pin(files.provide(state, &attest)).await?;
        }
    }
    state.replay_to(last).await?;
    // The earlier backup was made while log time was ahead.
    let log_ms = catalog::clock(state.store.as_ref())?;
    match matches!(to, RestorePoint::Time(time_ms) if time_ms < log_ms) {
        true => Err(time_is_unknown()),
        false => Ok(()),
    }
}

impl<'a> Files<'a> {
    fn new(repository: &'a Repository, local: Bucket, staging: &Staging) -> Self {
        Self {
            repository,
            local,
            sorted: SortCache::new(staging.scratch()),
            stored: Overlay::new(&repository.bucket),
            rebuilt: BTreeSet::new(),
            lost: BTreeSet::new(),
        }
    }

    fn add_stored(&mut self, file: &DataFile) {
        self.stored.insert(file.key.clone(), file.object().key());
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
            self.add_stored(&file);
            return Ok(());
        }
        let inputs = plan.compaction_inputs().unwrap_or(std::slice::from_ref(&id));
        if plan.is_by_reference() || inputs.iter().any(|input| self.lost.contains(input)) {
            self.lost.insert(id);
            return Ok(());
        }
        self.rebuilt.insert(file.key.clone());
        let context = FileContext {
            dataset: table,
            bucket: self.stored.over(&self.local),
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

    fn check_provided(&self, needed: &[DataFile]) -> Result<(), Error> {
        let is_provided = |key: &Path| self.stored.contains(key) || self.rebuilt.contains(key);
        let Some(file) = needed.iter().find(|file| !is_provided(&file.key)) else { return Ok(()) };
        assert!(!self.lost.is_empty(), "every other attested file was provided");
        let message = format!(
            "the restore point needs {} that no backup has: its rows were written by reference, and it was deleted before the next backup",
            file.description()
        );
        let hint =
            "restore to a point before that write, to the next backup, or only another table";
        Err(fault_with_hint(ErrorKind::OutOfRange, message, hint))
    }

    /// Names a missing object before a query would fail on it.
    async fn check_stored(&self, needed: &[DataFile]) -> Result<(), Error> {
        let mut checks = Vec::new();
        for file in needed.iter().filter(|file| self.stored.contains(&file.key)) {
            let check = async move {
                if self.repository.has(&file.object()).await? {
                    return Ok(0);
                }
                let (key, what) = (file.object().key(), file.description());
                Err(self.repository.corrupt(&key, &what, "is missing or truncated"))
            };
            checks.push((0, check.boxed()));
        }
        run_transfers(checks).await?;
        self.delete_rebuilt(needed).await
    }

    async fn copy_to_local(&self, needed: &[DataFile]) -> Result<(), Error> {
        let mut transfers = Vec::new();
        for file in needed.iter().filter(|file| !self.rebuilt.contains(&file.key)) {
            let download = async move {
                self.local.put_new(&file.key, self.read(file).await?).await?;
                Ok(file.digest.len_bytes)
            };
            transfers.push((file.digest.len_bytes, download.boxed()));
        }
        run_transfers(transfers).await?;
        self.delete_rebuilt(needed).await
    }

    /// Copies the files through memory.
    async fn copy_to_shared(&self, bucket: &Bucket, needed: &[DataFile]) -> Result<(), Error> {
        delete_others(bucket, needed).await?;
        let mut transfers = Vec::new();
        for file in needed {
            transfers.push((file.digest.len_bytes, retrying(self.upload(bucket, file)).boxed()));
        }
        run_transfers(transfers).await?;
        self.delete_rebuilt(&[]).await
    }

    /// Writes a file and reads it back, unless an earlier attempt has left it intact.
    async fn upload(&self, bucket: &Bucket, file: &DataFile) -> Result<u64, Error> {
        let digest = Arc::new(storage_digest(&file.digest));
        let copy = VerifiedFile::new(bucket.clone(), file.key.clone(), digest)?;
        if bucket.head(&file.key).await?.is_some() {
            match copy.verify_whole().await {
                Err(error) if error.is_corruption() => bucket.delete(&file.key).await?,
                checked => return Ok(checked.map(|()| 0)?),
            }
        }
        bucket.put_new(&file.key, self.read(file).await?).await?;
        copy.verify_whole().await?;
        Ok(file.digest.len_bytes)
    }

    async fn read(&self, file: &DataFile) -> Result<Bytes, Error> {
        match self.rebuilt.contains(&file.key) {
            true => read_file(&self.local, &file.key, storage_digest(&file.digest), None).await,
            false => self.repository.get(&file.object(), &file.description()).await,
        }
    }

    /// Deletes the files that were needed only on the way.
    async fn delete_rebuilt(&self, except: &[DataFile]) -> Result<(), Error> {
        let kept: BTreeSet<&Path> = except.iter().map(|file| &file.key).collect();
        for key in &self.rebuilt {
            if !kept.contains(key) {
                self.local.delete(key).await?;
            }
        }
        Ok(())
    }
}
