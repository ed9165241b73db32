//! Backfill: puts every attested file that this node lacks into its buckets, by rebuilding it or
//! fetching it from a member.
//!
//! Several files are processed at once, each only after its inputs. Corrupt bytes are renamed aside
//! before their replacement is written.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use alluvium_materialize::{FileContext, SortCache, file_key, storage_digest};
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileContent, FileRecord};
use alluvium_storage::BucketKind;
use alluvium_types::{AttestOutcome, Attested, DatasetKey, ErrorKind, LogIndex};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;

use crate::error::{Error, error_chain};
use crate::files::copies::PeerFile;
use crate::files::jobs::FileKey;
use crate::files::materializer::Materializer;
use crate::store::bucket_registry::is_shared;

/// Files that are made or read at one time: they wait for the disk and for members. What they compute, one thread does.
pub const AT_ONCE: usize = 8;
/// Bytes of the files that are made or read at one time, unless a single one is larger: they lie in memory.
pub const AT_ONCE_BYTES: u64 = 64 * 1024 * 1024;

/// A file that is attested and not known to be there.
struct MissingFile {
    dataset: DatasetKey,
    record: FileRecord,
}

impl MissingFile {
    fn key(&self) -> FileKey {
        (self.dataset, self.record.file)
    }

    fn bytes(&self) -> u64 {
        self.record.attested().map_or(0, |attested| attested.digest.len_bytes)
    }
}

/// One round over the files that are missing.
#[derive(Default)]
struct Round {
    /// In the order of their ids: an input comes before what is made of it.
    waiting: VecDeque<MissingFile>,
    /// Files that are begun, with their bytes.
    begun: BTreeMap<FileKey, u64>,
    /// Datasets that lack a file.
    incomplete: BTreeSet<DatasetKey>,
}

impl Round {
    /// Says whether a file may be begun beside those that are.
    fn may_begin(&self, wanted: &MissingFile) -> bool {
        let bytes = self.begun.values().sum::<u64>().saturating_add(wanted.bytes());
        let has_room = self.begun.len() < AT_ONCE && bytes <= AT_ONCE_BYTES;
        let inputs = wanted.record.compaction_inputs().unwrap_or_default();
        let needs = |(dataset, file): &FileKey| {
            *dataset == wanted.dataset
                && (inputs.contains(file) || wanted.record.earlier_slices().contains(file))
        };
        // Files of one id may be one object, which a clone shares.
        let must_wait = |begun: &FileKey| needs(begun) || begun.1 == wanted.record.file;
        self.begun.is_empty() || (has_room && !self.begun.keys().any(must_wait))
    }

    /// Takes the next file, if it may be begun now.
    fn next(&mut self) -> Option<MissingFile> {
        let wanted = self.waiting.pop_front()?;
        if !self.may_begin(&wanted) {
            self.waiting.push_front(wanted);
            return None;
        }
        Some(wanted)
    }
}

impl Materializer {
    /// Puts every attested file into this node's buckets. Returns the datasets that lack one.
    pub(super) async fn backfill(&self) -> Result<BTreeSet<DatasetKey>, Error> {
        if self.cx.is_single_node() {
            return Ok(BTreeSet::new());
        }
        let mut round = self.missing_now().await?;
        // After the list is made, so that no file on it is fetched although it is here as a candidate.
        self.resolve_candidates().await;
        let mut running = FuturesUnordered::new();
        loop {
            while let Some(wanted) = round.next() {
                if self.cx.is_stopping() {
                    round.incomplete.insert(wanted.dataset);
                    continue;
                }
                round.begun.insert(wanted.key(), wanted.bytes());
                running.push(async move {
                    let done = self.make_ready(wanted.dataset, &wanted.record).await;
                    (wanted, done)
                });
            }
            let Some((wanted, done)) = running.next().await else { return Ok(round.incomplete) };
            self.note_supplied(wanted.key(), &done);
            round.begun.remove(&wanted.key());
            round.incomplete.extend(done.is_err().then_some(wanted.dataset));
        }
    }

    /// Backfills only the seals that are not `failing`, and returns whether there were any. It is
    /// safe beside a compaction or load: it resolves no candidate and replaces no suspect file.
    pub(super) async fn backfill_seals(&self, failing: &BTreeSet<FileKey>) -> Result<bool, Error> {
        if self.cx.is_single_node() {
            return Ok(false);
        }
        let mut missing = self.inventory.missing(LogIndex::MAX)?;
        missing.retain(|(dataset, record)| {
            matches!(record.content, FileContent::Seal { .. })
                && !failing.contains(&(*dataset, record.file))
                && !self.inventory.local.is_suspect(record.file)
        });
        for (dataset, record) in &missing {
            self.note_supplied((*dataset, record.file), &self.make_ready(*dataset, record).await);
        }
        Ok(!missing.is_empty())
    }

    /// Lists what is missing, and forgets what the state does not know any more.
    async fn missing_now(&self) -> Result<Round, Error> {
        let planned: BTreeSet<FileKey> = catalog::planned(self.cx.view())?.into_iter().collect();
        let mut known = BTreeSet::new();
        for table in catalog::stored(self.cx.view())? {
            if !is_shared(self.cx.view(), &table.bucket) {
                let files = catalog::files(self.cx.view(), table.dataset, LogIndex::MAX)?;
                known.extend(files.iter().map(|record| (table.dataset, record.file)));
            }
        }
        self.inventory.local.keep(&known, &planned);
        self.planned.keep(&planned);
        if let Err(error) = self.inventory.buckets.find_buckets().await {
            tracing::debug!(error = error_chain(&error), "a shared bucket is not reachable yet");
        }
        let missing = self.inventory.missing(LogIndex::MAX)?;
        let wanted: BTreeSet<FileKey> =
            missing.iter().map(|(dataset, record)| (*dataset, record.file)).collect();
        // What could not be made, and was replaced by another file since, is no failure any more.
        self.inventory.jobs.keep_failures(|key| wanted.contains(key) || planned.contains(key));
        let waiting = missing.into_iter().map(|(dataset, record)| MissingFile { dataset, record });
        Ok(Round { waiting: waiting.collect(), ..Round::default() })
    }

    fn note_supplied(&self, (dataset, file): FileKey, done: &Result<(), Error>) {
        let now = self.cx.clock.monotonic_ns();
        let record = catalog::file(self.cx.view(), dataset, file, LogIndex::MAX);
        match done {
            Ok(()) => self.inventory.jobs.succeeded(dataset, file),
            // Its dataset was dropped since it was looked for: nobody has it, and nobody needs it.
            Err(_) if record.is_ok_and(|record| record.is_none()) => {
                self.inventory.jobs.succeeded(dataset, file);
            }
            Err(error) => {
                self.note_failure(dataset, file, error);
                self.inventory.local.note_not_had((dataset, file), error, now);
            }
        }
    }

    async fn make_ready(&self, dataset: DatasetKey, record: &FileRecord) -> Result<(), Error> {
        let key = (dataset, record.file);
        let context = self.inventory.file_context(dataset)?;
        let ready =
            || self.inventory.local.note_ready(key, record.generation, context.bucket.name());
        let object = file_key(dataset, record);
        if context.bucket.kind() == BucketKind::Shared {
            // Its table was moved since the file was listed.
            return Ok(());
        }
        // The file may have been lost since it was made, or in a replacement that failed halfway.
        if let Some(made) = self.inventory.local.made(key, record.generation, context.bucket.name())
            && context.bucket.head(&object).await?.is_some()
        {
            self.ensure_attested_bytes(&context, record, made).await?;
            ready();
            return Ok(());
        }
        let is_damaged = match self.inventory.local.is_suspect(record.file) {
            true if is_damaged(&context, record).await? => true,
            true => {
                ready();
                false
            }
            false => self.inventory.find(dataset, record).await?.is_some(),
        };
        if self.inventory.local.is_ready(key) {
            return Ok(());
        }
        self.restore_file(&context, record, is_damaged).await?;
        ready();
        Ok(())
    }

    /// Makes a file that is not attested yet. Different bytes under its name in a member's own bucket
    /// are corrupt or from an earlier binary; they become a candidate, as a leader may have counted them.
    pub(crate) async fn make_planned(
        &self,
        context: &FileContext,
        plan: &FileRecord,
    ) -> Result<AttestOutcome, alluvium_materialize::Error> {
        let is_stopping =
            || self.cx.is_stopping() || self.is_of_ended_sort(context.dataset.dataset, plan);
        let made = make(context, plan, &self.sorted, &is_stopping).await;
        let cause = made.as_ref().err().and_then(alluvium_materialize::Error::of_bucket);
        let is_own = self.cx.is_clustered() && context.bucket.kind() == BucketKind::PerNode;
        if !is_own || !matches!(cause, Some(alluvium_storage::Error::Conflict { .. })) {
            return made;
        }
        let (dataset, file) = (context.dataset.dataset, plan.file);
        let table = self.cx.name_of(dataset);
        tracing::error!(%dataset, table, %file, "data file is corrupt, moving it aside and rebuilding it");
        let object = file_key(dataset, plan);
        if let Ok(Some(bytes)) = context.bucket.get(&object).await {
            self.store_candidate(&context.bucket, &object, bytes).await?;
        }
        context.bucket.set_aside(&object).await?;
        let made = make(context, plan, &self.sorted, &is_stopping).await?;
        context.bucket.forget_aside(&object).await?;
        Ok(made)
    }

    /// Puts the attested bytes of a file under its name, in a bucket of this node's own.
    async fn restore_file(
        &self,
        context: &FileContext,
        record: &FileRecord,
        is_damaged: bool,
    ) -> Result<(), Error> {
        let (dataset, file) = (context.dataset.dataset, record.file);
        let object = file_key(dataset, record);
        if is_damaged {
            let table = self.cx.name_of(dataset);
            tracing::error!(%dataset, table, %file, "data file is corrupt, moving it aside and rebuilding it");
            context.bucket.set_aside(&object).await?;
        }
        // A copy of a slice is cheaper than a sort of all its inputs.
        if matches!(record.content, FileContent::Slice(_))
            && self.sorted.compaction() != Some((dataset, record.first_output()))
            && let Some(digest) = record.attested().map(|it| storage_digest(&it.digest))
            && let PeerFile::Found(bytes) =
                self.inventory.read_from_peers(context.bucket.name(), &object, &digest).await
        {
            context.bucket.put_new(&object, bytes).await?;
        } else {
            self.rebuild(context, record).await?;
        }
        // Also what an earlier try set aside, which ended before this one.
        context.bucket.forget_aside(&object).await?;
        if is_damaged {
            let table = self.cx.name_of(dataset);
            tracing::warn!(%dataset, table, %file, "repaired a corrupt data file");
        }
        Ok(())
    }

    /// Writes an attested file from its plan, or else fetches it.
    async fn rebuild(&self, context: &FileContext, record: &FileRecord) -> Result<(), Error> {
        let (dataset, file) = (context.dataset.dataset, record.file);
        match make(context, record, &self.sorted, &|| self.cx.is_stopping()).await {
            Ok(made) => self.ensure_attested_bytes(context, record, made).await?,
            Err(source) => {
                let table = self.cx.name_of(dataset);
                tracing::debug!(%dataset, table, %file, %source, "could not rebuild a data file, fetching it from a peer");
                let bytes = self.fetch_attested(context, record, source).await?;
                context.bucket.put_new(&file_key(dataset, record), bytes).await?;
            }
        }
        Ok(())
    }

    /// Compares a file that was `made` here with the attested one, and replaces it if only the bytes
    /// differ. It stays in place until the attested bytes have arrived.
    async fn ensure_attested_bytes(
        &self,
        context: &FileContext,
        record: &FileRecord,
        made: AttestOutcome,
    ) -> Result<(), Error> {
        let (dataset, file, bucket) = (context.dataset.dataset, record.file, &context.bucket);
        let attested = record.attested().expect("only attested files are compared");
        let AttestOutcome::Written(written) = &made else { return Err(Error::Diverged { file }) };
        let has_same_rows = rows_of(written) == rows_of(attested);
        if has_same_rows && written.digest == attested.digest {
            return Ok(());
        }
        if !has_same_rows {
            return Err(Error::Diverged { file });
        }
        // A retry does not write the file again, and no query reads it meanwhile.
        self.inventory.local.suspect(file);
        self.inventory.local.note_made((dataset, file), record.generation, bucket.name(), made);
        let object = file_key(dataset, record);
        let (name, key) = (bucket.name().to_owned(), object.to_string());
        let cause = alluvium_storage::Error::FileHash { bucket: name, key };
        let bytes = self.fetch_attested(context, record, cause.into()).await?;
        self.replace_file(bucket, file, &object, bytes).await
    }

    /// Reads the attested bytes from another member or from a rescue copy. `cause` is why this node
    /// could not write them.
    async fn fetch_attested(
        &self,
        context: &FileContext,
        record: &FileRecord,
        cause: alluvium_materialize::Error,
    ) -> Result<Bytes, Error> {
        let (dataset, file, bucket) = (context.dataset.dataset, record.file, context.bucket.name());
        let attested = record.attested().expect("only attested files are fetched");
        let object = file_key(dataset, record);
        let digest = storage_digest(&attested.digest);
        let is_nowhere = match self.inventory.read_from_peers(bucket, &object, &digest).await {
            PeerFile::Found(bytes) => return Ok(bytes),
            PeerFile::Nowhere => true,
            PeerFile::Unclear => false,
        };
        self.inventory.read_copy(dataset, bucket, &object, &digest).await.ok_or_else(|| {
            let rows =
                format!("{} in table \"{}\"", describe_rows(attested), context.dataset.name).into();
            Error::NotHad { file, rows, is_nowhere, source: Box::new(cause) }
        })
    }
}

/// Writes the file of a plan.
pub(crate) async fn make(
    context: &FileContext,
    record: &FileRecord,
    sorted: &SortCache,
    is_stopping: &(dyn Fn() -> bool + Send + Sync),
) -> Result<AttestOutcome, alluvium_materialize::Error> {
    match &record.content {
        FileContent::Erasure { .. } => {
            alluvium_materialize::erase(context, record, is_stopping).await
        }
        // Its plan has the erased rows.
        _ if record.is_rewritten() => Err(alluvium_materialize::Error::Plan { file: record.file }),
        // A shared file has no plan: this fails, and the caller fetches it.
        FileContent::Seal { .. } | FileContent::Load { .. } | FileContent::Shared { .. } => {
            alluvium_materialize::seal(context, record).await
        }
        FileContent::Slice(_) => {
            Box::pin(alluvium_materialize::write_slice(context, record, sorted, is_stopping)).await
        }
        FileContent::Compaction { .. } => {
            alluvium_materialize::compact(context, record, is_stopping).await
        }
    }
}

/// Says which rows a file holds, for whoever must load them again.
pub(crate) fn describe_rows(attested: &Attested) -> String {
    let Attested { rows, first_index, last_index, .. } = attested;
    format!("{rows} rows written by log entries {first_index} to {last_index}")
}

/// Reads a file that somebody found damaged. It may have been mended since, or be out of reach.
async fn is_damaged(context: &FileContext, record: &FileRecord) -> Result<bool, Error> {
    match alluvium_materialize::check_file(context, record).await {
        Ok(()) => Ok(false),
        Err(error) if error.kind() == ErrorKind::Corrupt => Ok(true),
        Err(error) => Err(error.into()),
    }
}

/// Returns what identifies a file's rows, however they are encoded.
fn rows_of(file: &Attested) -> (u64, u64, u128, LogIndex, LogIndex) {
    (file.rows, file.rows_hidden, file.row_hash_sum, file.first_index, file.last_index)
}
