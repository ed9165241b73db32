//! Publishes table versions: decides whether one is needed, numbers it, and writes it.
//!
//! Invariant: commits and checkpoints are written with put-if-absent, so a version never changes,
//! whichever node writes it. A corrupt version is superseded by a higher one and then deleted.

use std::collections::BTreeMap;

use alluvium_state_machine::catalog;
use alluvium_storage::layout::outside::{OutsideKey, VectorId, manifest_key};
use alluvium_types::{LogIndex, Schema};
use bytes::Bytes;

use super::columns::Columns;
use super::log::Log;
use super::snapshot::Snapshot;
use super::vector::{self, Vector};
use super::{DeletedRows, DeltaLakeTable, actions, file, file_name, manifest, name_of};
use crate::Error;
use crate::context::FileContext;
use crate::projection::{Cut, HiddenRows};

/// How versions are numbered, and where deleted rows are recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeltaLakeFormat {
    /// A version number is a log index, so there are gaps. Deletion vectors are inline.
    LogIndexes(DeletedRows),
    /// Version numbers are contiguous and each commit records its log index. The log has a
    /// `_last_checkpoint`, and deletion vectors are in files.
    Contiguous,
}

/// The writer of one table in one bucket.
#[derive(Debug)]
pub struct DeltaLakeWriter {
    format: DeltaLakeFormat,
    pub(super) hidden: HiddenRows,
    published: Option<u64>,
    needs_repair: bool,
    /// Whether its last write finished, so that every version has its commit.
    is_clean: bool,
    manifest: Option<OutsideKey>,
}

/// A version that is about to be committed.
struct Draft {
    version: u64,
    snapshot: Snapshot,
    /// The deletion vector files that the previous version does not have.
    vectors: BTreeMap<VectorId, Bytes>,
}

impl DeltaLakeWriter {
    /// Returns a writer that continues from whatever the bucket has, in either format.
    #[must_use]
    pub fn new(format: DeltaLakeFormat) -> Self {
        let hidden = HiddenRows::default();
        Self {
            format,
            hidden,
            published: None,
            needs_repair: false,
            is_clean: false,
            manifest: None,
        }
    }

    /// Sets the key of the manifest. By default, each write derives it from the table's name.
    pub fn set_manifest(&mut self, key: OutsideKey) {
        self.manifest = Some(key);
    }

    /// Returns the last version that this writer completed, or found complete.
    #[must_use]
    pub fn published(&self) -> Option<u64> {
        self.published
    }

    /// Makes the next write replace the newest version with a higher one that reuses nothing of it.
    pub fn request_repair(&mut self) {
        self.hidden = HiddenRows::default();
        self.needs_repair = true;
    }

    /// Writes a new version, unless the newest one already shows the current state.
    ///
    /// `versions` is a listing of the table's log. `applied` returns the applied index, which must
    /// be at least that of the nodes that wrote those versions.
    ///
    /// # Errors
    /// A data file is missing or corrupt, the bucket failed, or another node committed the same
    /// version first. It is safe to call again with a new listing.
    pub async fn write(
        &mut self,
        context: &FileContext,
        versions: Vec<u64>,
        applied: &(dyn Fn() -> LogIndex + Sync),
    ) -> Result<DeltaLakeTable, Error> {
        let (view, key) = (context.view.as_ref(), context.key());
        let Some(cut) = Cut::new(view, key, applied())? else {
            return Ok(DeltaLakeTable::NeedsSeal);
        };
        let schema_version = cut.dataset.schema_version;
        let schema = catalog::schema(view, key, schema_version, LogIndex::MAX)?;
        let needs = |file| DeltaLakeTable::NeedsCompaction { file, cutoff: cut.last };
        if let Some(file) = super::not_found_by_name(view, &cut, &schema)? {
            return Ok(needs(file));
        }
        self.hidden.look(context, &cut.files, cut.last).await?;
        let hides = cut.files.iter().find(|record| self.hidden.of(record.file).is_some());
        if let (DeltaLakeFormat::LogIndexes(DeletedRows::Rewritten), Some(record)) =
            (self.format, hides)
        {
            return Ok(needs(record.file));
        }
        let known = versions.into_iter().chain(self.published).collect();
        let mut log = Log::read(context, self.format, known, applied()).await?;
        // The first release overwrote a version's checkpoint and then its commit, and could stop between.
        self.needs_repair |= self.published.is_none() && log.has_wrong_checkpoint().await?;
        log.is_intact &= !self.needs_repair;
        let was_clean = std::mem::take(&mut self.is_clean);
        let Some(index) = self.publish(context, &mut log, &cut, &schema).await? else {
            return Ok(DeltaLakeTable::NeedsSeal);
        };
        self.write_manifest(context, &cut, index).await?;
        if !was_clean {
            log.find_incomplete().await?;
        }
        log.clean_up().await?;
        self.is_clean = true;
        let files = cut.files.iter().map(|record| record.file).collect();
        Ok(DeltaLakeTable::At { index, schema_version, files })
    }

    /// Makes the newest version show a cut, and returns that version's log index; `None` if only a
    /// later cut can be published.
    async fn publish(
        &mut self,
        context: &FileContext,
        log: &mut Log<'_>,
        cut: &Cut,
        schema: &Schema,
    ) -> Result<Option<LogIndex>, Error> {
        let shown = log.shown_index();
        if shown.is_some_and(|shown| cut.last < shown) {
            return Ok(None);
        }
        // A crash may have followed the previous commit.
        log.ensure_checkpoint().await?;
        let draft = self.draft(log, cut, schema);
        let current = log.intact().filter(|newest| newest.is_equivalent(&draft.snapshot));
        let index = match shown.filter(|_| current.is_some()) {
            Some(index) => index,
            // The files of this index changed, as when a compaction ends while rows are unsealed.
            None if log.newest().is_some_and(|newest| draft.version <= newest) => return Ok(None),
            None => {
                for (id, content) in draft.vectors {
                    context.bucket.put_outside(&name_of(context.key()).vector(id), content).await?;
                }
                let timestamp_ms = catalog::clock(context.view.as_ref())?;
                log.commit(draft.version, draft.snapshot, timestamp_ms).await?;
                self.needs_repair = false;
                cut.last
            }
        };
        if !log.update_last_checkpoint().await? {
            return Ok(None);
        }
        self.published = log.newest();
        Ok(Some(index))
    }

    fn draft(&self, log: &Log<'_>, cut: &Cut, schema: &Schema) -> Draft {
        let is_contiguous = self.format == DeltaLakeFormat::Contiguous;
        let next = log.newest().map_or(0, |newest| newest.saturating_add(1));
        let version = if is_contiguous { next } else { cut.last.0 };
        let (mut files, mut vectors) = (BTreeMap::new(), BTreeMap::new());
        for record in &cut.files {
            let path = file_name(cut.dataset.dataset, record);
            let mut add = actions::add(&path, record);
            match self.hidden.of(record.file).map(Vector::new) {
                Some(vector) if is_contiguous => {
                    let hash = vector.hash();
                    let before = log.intact().and_then(|newest| newest.files.get(&path));
                    let before = before.and_then(|add| vector::file_id(&add["deletionVector"]));
                    let reused = before.filter(|id| id.hash == hash);
                    let id = reused.unwrap_or(VectorId { version, hash });
                    if reused.is_none() {
                        vectors.insert(id, vector.file());
                    }
                    add["deletionVector"] = vector.file_descriptor(id);
                }
                Some(vector) => add["deletionVector"] = vector.inline_descriptor(),
                None => {}
            }
            files.insert(path, add);
        }
        let columns = Columns::new(schema);
        let mut features = actions::Features::needed(&columns, &files);
        features.is_read_only = true;
        // `compacted` exists for readers that refuse a table with the feature of deletion vectors.
        let is_compacted = self.format == DeltaLakeFormat::LogIndexes(DeletedRows::Rewritten);
        if let Some(previous) = log.snapshot().filter(|_| !is_compacted) {
            // The protocol forbids removing a feature.
            features = features.union(actions::Features::of(&previous.protocol));
        }
        let mut metadata = actions::metadata(&cut.dataset, &columns);
        if features.has_vectors {
            // The protocol lets a writer add deletion vectors only with this property.
            metadata["configuration"]["delta.enableDeletionVectors"] = "true".into();
        }
        let (protocol, log_index) = (features.protocol(), is_contiguous.then_some(cut.last));
        Draft { version, snapshot: Snapshot { protocol, metadata, files, log_index }, vectors }
    }

    async fn write_manifest(
        &self,
        context: &FileContext,
        cut: &Cut,
        index: LogIndex,
    ) -> Result<(), Error> {
        let (dataset, name) = (&cut.dataset, name_of(context.key()));
        let content = file(&manifest::rows(dataset, &name, &cut.files, index, &self.hidden)?)?;
        let by_name = || manifest_key(dataset.name.as_str(), context.key().id.uuid());
        let key = self.manifest.clone().unwrap_or_else(by_name);
        if context.bucket.get(key.path()).await?.as_ref() != Some(&content) {
            context.bucket.put_outside(&key, content).await?;
        }
        Ok(())
    }
}
