//! Which points a location can restore: what each backup needs, compared with what is there.
//!
//! A backup's coverage follows from its snapshot and its log. It is stored too, so that a listing
//! need not download those. See docs/internals/formats/backup.md.

use std::collections::{BTreeMap, BTreeSet};

use alluvium_types::{AttestOutcome, Command, Entry, EntryKind, ErrorKind, LogIndex, Maintenance};
use alluvium_wal::Record;
use bytes::{Buf as _, Bytes};
use object_store::path::Path;

use super::Backup;
use super::files::{DataFile, data_files, object_of};
use super::manifest::{CONTENT, Manifest, ManifestName, Object, decode_records};
use super::repository::Repository;
use super::state::State;
use crate::error::Error;

const VERSION: u32 = 1;

/// What a backup needs besides the objects that its manifest names.
#[derive(Debug)]
pub(super) struct Coverage {
    /// The first entry of its log from which on a restore may fail.
    pub(super) gap: Option<LogIndex>,
    /// The fingerprints of its data files.
    files: BTreeSet<u64>,
}

/// A backup as its location has it now.
struct Found {
    manifest: Manifest,
    /// Whether its snapshot and data files are there.
    is_whole: bool,
    /// Whether every entry of its log can be restored, given the backup before.
    has_log: bool,
}

impl Coverage {
    pub(super) fn of(files: &[DataFile]) -> Self {
        Self { gap: None, files: files.iter().map(|it| fingerprint_of(&it.object())).collect() }
    }

    /// Takes note of entries of the backup's log. Unlike other files, one by reference cannot be
    /// written again if it was deleted before the backup.
    pub(super) fn add_entries(&mut self, records: &[Record]) {
        let is_restorable = |record: &Record| {
            let entry = Entry::parse(record.payload.clone()).ok()?;
            if entry.kind() == EntryKind::Command
                && let envelope = entry.envelope().ok()?
                && let Command::Maintenance(Maintenance::StageFile { written, .. }) =
                    envelope.command.unfenced()
                && let AttestOutcome::Written(attested) = &written.attest.outcome
            {
                let object = object_of(&attested.digest);
                return Some(self.files.contains(&fingerprint_of(&object)));
            }
            Some(true)
        };
        let first = records.iter().find(|record| is_restorable(record) != Some(true));
        if let Some(record) = first {
            self.add_gap(LogIndex(record.index));
        }
    }

    pub(super) fn add_gap(&mut self, index: LogIndex) {
        self.gap = Some(self.gap.map_or(index, |first| first.min(index)));
    }

    /// Describes a backup whose objects are all there.
    pub(super) fn summary(&self, manifest: &Manifest) -> Backup {
        let backup = manifest.summary();
        let restorable_from = self.gap.map_or(backup.restorable_from, |_| backup.index);
        Backup { restorable_from, ..backup }
    }

    pub(super) fn key(name: &ManifestName) -> Path {
        Path::from(format!("coverage/{}", name.blake3))
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = VERSION.to_le_bytes().to_vec();
        for number in [self.gap.map_or(0, |it| it.0)].iter().chain(&self.files) {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        let hash = blake3::hash(&bytes);
        bytes.extend_from_slice(hash.as_bytes());
        bytes.into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut body, hash) = bytes.split_last_chunk::<32>()?;
        if blake3::hash(body) != *hash || body.try_get_u32_le().ok()? != VERSION {
            return None;
        }
        let gap = Some(body.try_get_u64_le().ok()?).filter(|it| 0 < *it).map(LogIndex);
        Some(Self { gap, files: std::iter::from_fn(|| body.try_get_u64_le().ok()).collect() })
    }

    /// Reads the stored coverage, or derives it if there is no intact one.
    async fn load(
        repository: &Repository,
        name: &ManifestName,
        manifest: &Manifest,
    ) -> Result<Self, Error> {
        let stored = repository.read(&Self::key(name)).await?;
        if let Some(coverage) = stored.and_then(|bytes| Self::decode(&bytes)) {
            return Ok(coverage);
        }
        let state = Box::pin(State::load(repository, manifest, &std::env::temp_dir())).await?;
        let mut coverage = Self::of(&data_files(state.store.as_ref())?);
        let Some(log) = &manifest.log else { return Ok(coverage) };
        for chunk in &log.chunks {
            let bytes = unless_corrupt(repository.get(chunk, "log entries").await)?;
            match bytes.and_then(decode_records) {
                Some(records) => coverage.add_entries(&records),
                None => coverage.add_gap(LogIndex(log.after + 1)),
            }
            if coverage.gap.is_some() {
                break;
            }
        }
        Ok(coverage)
    }
}

/// Returns the backups that can be restored, oldest first, each with the points before it that can.
pub(super) async fn list(repository: &Repository) -> Result<Vec<Backup>, Error> {
    // The manifests first: each was written after its objects.
    let names = repository.names().await?;
    let listed = repository.list(CONTENT).await?;
    let stored: BTreeSet<u64> =
        listed.iter().map(|it| fingerprint(&it.location, it.size)).collect();
    // As a restore does, an index stands for its first intact manifest.
    let (mut is_whole, mut backups) = (BTreeMap::<u64, bool>::new(), Vec::new());
    for name in &names {
        let Some(found) = Box::pin(find(repository, name, &stored)).await? else { continue };
        let (index, mut backup) = (found.manifest.index, found.manifest.summary());
        let is_first = !is_whole.contains_key(&index);
        if !(*is_whole.entry(index).or_insert(found.is_whole) && found.is_whole) {
            tracing::warn!(index, "skipping a backup that lacks objects; run `backup verify`");
            continue;
        }
        // Backups that ran at the same time have overlapping logs, and the first one is used.
        let previous = names.iter().rfind(|it| it.index < name.index).map(|it| it.index);
        let has_base = |base: LogIndex| is_whole.get(&base.0) == Some(&true);
        let is_covered = is_first && found.has_log && has_base(backup.restorable_from);
        let from = previous.filter(|it| is_covered && has_base(*it));
        backup.restorable_from = from.unwrap_or(backup.index);
        backups.push(backup);
    }
    Ok(backups)
}

/// Returns `None` if the manifest is corrupt.
async fn find(
    repository: &Repository,
    name: &ManifestName,
    stored: &BTreeSet<u64>,
) -> Result<Option<Found>, Error> {
    let Some(manifest) = repository.intact_manifest(name).await? else { return Ok(None) };
    let has = |objects: &[Object]| objects.iter().all(|it| stored.contains(&fingerprint_of(it)));
    let coverage = unless_corrupt(Coverage::load(repository, name, &manifest).await)?;
    let coverage = coverage.filter(|it| has(&manifest.snapshot) && it.files.is_subset(stored));
    let has_chunks = manifest.log.as_ref().is_some_and(|log| has(&log.chunks));
    let has_log = has_chunks && coverage.as_ref().is_some_and(|it| it.gap.is_none());
    Ok(Some(Found { manifest, is_whole: coverage.is_some(), has_log }))
}

fn unless_corrupt<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(error) if error.kind() == ErrorKind::Corrupt => Ok(None),
        read => read.map(Some),
    }
}

fn fingerprint_of(object: &Object) -> u64 {
    fingerprint(&object.key(), object.bytes)
}

fn fingerprint(key: &Path, len_bytes: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(key.as_ref().as_bytes(), len_bytes)
}
