//! Verification of a data directory that no process has open. Nothing in it changes.
//!
//! What a start would do happens elsewhere: the log is recovered in memory, and the metadata is
//! rebuilt from snapshot and log in a temporary directory. Corruption goes into the report, and
//! only a failure to read is an error.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;

use alluvium_materialize::lance::{LanceBackend, table_name, verify_lance};
use alluvium_materialize::{Damage, FileContext, LogError, LogSource};
use alluvium_metastore::RocksStore;
use alluvium_raft::{Fault, OfflineLog};
use alluvium_state_machine::{MetaStore, StoreError, catalog};
use alluvium_storage::{Bucket, BucketKind, DurableLocal, Opening};
use alluvium_types::{Entry, ErrorKind, LogIndex, bucket_of};
use alluvium_wal::inspect::{Finding, inspect, open_in_memory};
use alluvium_wal::{FsStorage, Storage};
use tempfile::TempDir;

use crate::api::{DEFAULT_BUCKET, DetailedVerifyReport, VerifyReport};
use crate::config::Config;
use crate::error::{Error, error_chain};
use crate::holders;
use crate::integrity::lance_check::unthrottled;
use crate::log::description::decode;
use crate::log::reader::unread;
use crate::runtime::blocking::blocking;
use crate::runtime::machine::{Machine as _, RealMachine};
use crate::store::bucket_registry::{self as buckets, identity_of, opening_of};
use crate::store::data_dir::DataDir;
use crate::store::wal::{check_segment_bytes, log_options};

mod recover;
mod state;

pub use recover::{Recovered, recover_directory};
pub(crate) use recover::{bootstrap, claim_bucket};

/// Verifies the data directory of a stopped node like [`Node::verify`](crate::Node::verify), and
/// also its snapshots. The directory is not written, so it may be that of a killed process or on a
/// read-only mount. What a startup would fix is listed in the report's notices.
///
/// The log must be on the file system: [`Config::machine`] only supplies the Lance backend. The
/// metadata is rebuilt in the system's temporary directory, which needs space for a copy of it.
///
/// # Errors
/// [`Error::DirectoryLocked`] if a process has the directory open, or if the check could not run.
pub async fn verify_directory(config: &Config) -> Result<VerifyReport, Error> {
    Ok(verify_directory_detailed(config).await?.report)
}

/// As [`verify_directory`], and also counts the Lance tables that were checked.
///
/// # Errors
/// As [`verify_directory`].
pub async fn verify_directory_detailed(config: &Config) -> Result<DetailedVerifyReport, Error> {
    check_segment_bytes(config)?;
    let dir = DataDir::look(&config.data_dir, config.node_id)?;
    let scratch = scratch_directory()?;
    let segment_bytes = config.segment_bytes;
    let mut look = blocking(move || Verifier::at(dir, scratch, segment_bytes)).await?;
    look.verify_files(&buckets::shared(config)?, config.machine.lance().as_deref()).await?;
    // The temporary directory goes when nobody reads in it any more.
    Ok(blocking(move || look.end()).await)
}

/// Creates a private directory for a copy of the metadata, which has keys and statistics.
fn scratch_directory() -> Result<TempDir, Error> {
    let mut builder = tempfile::Builder::new();
    builder.prefix("alluvium-verify-").permissions(Permissions::from_mode(0o700));
    builder
        .tempdir()
        .map_err(|source| Error::ScratchUnusable { path: std::env::temp_dir(), source })
}

/// A verification under way. Invariant: `dir` holds the directory's lock until the end.
struct Verifier {
    report: VerifyReport,
    lance_tables: u64,
    log: Option<OfflineLog>,
    /// The metadata at the report's index.
    view: Option<Arc<RocksStore>>,
    /// Damage that the state was made without: of metadata that are stored, and of snapshots.
    made_without: Vec<String>,
    /// The highest index that a damaged snapshot had, by its name.
    damaged_to: u64,
    scratch: TempDir,
    dir: DataDir,
}

impl Verifier {
    /// Reads all but the data files.
    fn at(dir: DataDir, scratch: TempDir, segment_bytes: u64) -> Result<Self, Error> {
        let report = VerifyReport::default();
        let made_without = Vec::new();
        let (log, view, damaged_to) = (None, None, 0);
        let mut look =
            Self { report, lance_tables: 0, log, view, made_without, damaged_to, scratch, dir };
        look.verify_log(segment_bytes)?;
        look.verify_state()?;
        look.verify_entries()?;
        Ok(look)
    }

    fn end(self) -> DetailedVerifyReport {
        DetailedVerifyReport { report: self.report, lance_tables: self.lance_tables }
    }

    fn found(&mut self, what: &str, error: &dyn std::error::Error) {
        self.report.damage.push(format!("{what}: {}", error_chain(error)));
    }

    /// Walks over every record, then opens the log in memory, whose judgment counts.
    fn verify_log(&mut self, segment_bytes: u64) -> Result<(), Error> {
        let storage: Arc<dyn Storage> = Arc::new(FsStorage::existing(&self.dir.wal()));
        let mut torn = Vec::new();
        if self.dir.wal().exists() {
            torn = self.walk_log(&storage, segment_bytes)?;
        }
        match open_in_memory(storage, log_options(self.dir.identity(), segment_bytes)) {
            Ok((wal, recovery)) => {
                let notices = recovery.notices.iter();
                let notices =
                    notices.map(|notice| format!("log, reported at the next startup: {notice}"));
                self.report.notices.extend(notices);
                self.log = Some(OfflineLog::new(wal.reader()));
            }
            Err(error) if error.is_corruption() => {
                let refusal = format!("log: {}", error_chain(&error));
                if !self.report.damage.contains(&refusal) {
                    self.report.damage.push(refusal);
                }
                self.report.notices.extend(torn);
                let notice = "unsealed rows were not checked, because the log cannot be opened";
                self.report.notices.push(notice.to_owned());
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Names all damage of the log, not the first alone; returns what was begun and never acknowledged.
    fn walk_log(
        &mut self,
        storage: &Arc<dyn Storage>,
        segment_bytes: u64,
    ) -> Result<Vec<String>, Error> {
        let mut torn = Vec::new();
        let owner = log_options(self.dir.identity(), segment_bytes).owner;
        let findings = match inspect(Arc::clone(storage), owner) {
            // The opening names it.
            Err(error) if error.is_corruption() => return Ok(torn),
            findings => findings?,
        };
        for finding in findings {
            match finding? {
                Finding::Damage { error, acknowledged: true, .. } => self.found("log", &error),
                Finding::Damage { error, acknowledged: false, .. } => {
                    torn.push(format!("log, never acknowledged: {}", error_chain(&error)));
                }
                Finding::Segment(_) | Finding::Record { .. } | Finding::End { .. } => {}
            }
        }
        Ok(torn)
    }

    fn verify_entries(&mut self) -> Result<(), Error> {
        let Some(log) = self.log.clone() else { return Ok(()) };
        let Some((first, last)) = log.bounds()? else { return Ok(()) };
        for index in first.0..=last.0 {
            let index = LogIndex(index);
            let decoded = log.entry(index).map_err(Error::from);
            let decoded = decoded.and_then(|entry| decode(index, &entry));
            self.report.entries += 1;
            match decoded {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::Corrupt => {
                    self.found(&format!("log entry {index}"), &error);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reads every data file, and the rows that are in the log alone.
    async fn verify_files(
        &mut self,
        shared: &BTreeMap<String, Bucket>,
        lance: Option<&dyn LanceBackend>,
    ) -> Result<(), Error> {
        let Some(view) = self.view.clone() else { return Ok(()) };
        if view.raft().applied.is_none() {
            return Ok(());
        }
        let Some(bucket) = self.bucket().await? else { return Ok(()) };
        let log: Arc<dyn LogSource> = Arc::new(Rows { log: self.log.clone() });
        for record in holders::tables(view.as_ref())? {
            let name = bucket_of(&record.bucket);
            let bucket = match shared.get(name) {
                _ if record.bucket == DEFAULT_BUCKET => bucket.clone(),
                // No process has its files now: they are told as missing.
                _ if buckets::is_in_memory(view.as_ref(), name) => Bucket::in_memory(name),
                given => {
                    let shared = match given {
                        Some(shared) => shared.clone(),
                        None => {
                            let (place, _) = buckets::place_of(view.as_ref(), name)?;
                            RealMachine::default().shared_bucket(name, &place)?
                        }
                    };
                    let identity = identity_of(&self.dir, name);
                    let opening = opening_of(view.as_ref(), name)?;
                    // One that holds nothing may have no marker, and none is put.
                    if opening == Opening::Existing {
                        shared.check_identity(&identity, opening).await?;
                    }
                    buckets::within(shared, &record.bucket)?
                }
            };
            let name = holders::label(&record);
            let context = FileContext {
                dataset: record,
                bucket,
                view: Arc::<RocksStore>::clone(&view),
                log: Arc::clone(&log),
            };
            let found = alluvium_materialize::verify_dataset(&context, self.report.index).await?;
            self.report.files += found.files;
            self.report.rows += found.rows;
            for what in &found.damage {
                // Without a log every such row is missing, and the log was named.
                if self.log.is_some() || matches!(what, Damage::File { .. }) {
                    self.found(name.as_str(), what);
                }
            }
            if catalog::lance(view.as_ref(), context.dataset.dataset)?.is_some() {
                Box::pin(self.verify_lance_table(&context, lance)).await?;
            }
        }
        Ok(())
    }

    async fn verify_lance_table(
        &mut self,
        context: &FileContext,
        backend: Option<&dyn LanceBackend>,
    ) -> Result<(), Error> {
        let (name, index) = (&context.dataset.name, self.report.index);
        let Some(backend) = backend else {
            let notice = format!("{name}: the Lance table was not checked, for lack of a backend");
            self.report.notices.push(notice);
            return Ok(());
        };
        let table = backend.table(context.bucket.clone(), table_name(&context.dataset));
        let checked =
            verify_lance(context, table.as_ref(), None, &|| index, &mut unthrottled).await?;
        self.lance_tables += u64::from(checked.index.is_some());
        if checked.index.is_none() && checked.findings.is_empty() {
            let notice = format!("{name}: there is no Lance table; the next startup writes it");
            self.report.notices.push(notice);
        }
        self.report.damage.extend(checked.findings.iter().map(|what| format!("{name}: {what}")));
        Ok(())
    }

    /// Opens the bucket; one that is not there, or not this node's, is damage.
    async fn bucket(&mut self) -> Result<Option<Bucket>, Error> {
        let root = self.dir.local_bucket();
        if !root.is_dir() {
            self.report
                .damage
                .push(format!("bucket {DEFAULT_BUCKET}: {} is missing", root.display()));
            return Ok(None);
        }
        let store = Arc::new(DurableLocal::open_to_read(&root)?);
        let bucket = Bucket::over(DEFAULT_BUCKET, store, BucketKind::PerNode);
        let checked =
            bucket.check_identity(&identity_of(&self.dir, DEFAULT_BUCKET), Opening::Existing).await;
        match checked.map_err(Error::from) {
            Ok(()) => Ok(Some(bucket)),
            Err(error) if error.kind() == ErrorKind::Corrupt => {
                self.report.damage.push(error_chain(&error));
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Names what is wrong with the metadata; a failure to look ends the verification.
    fn found_in_state(&mut self, what: &str, fault: Fault) -> Result<(), Error> {
        let error = fault_error(fault);
        if error.kind() != ErrorKind::Corrupt {
            return Err(error);
        }
        let text = format!("{what}: {}", error_chain(&error));
        if !self.report.damage.contains(&text) {
            self.report.damage.push(text);
        }
        Ok(())
    }
}

/// The rows of the log, if it can be read.
pub(crate) struct Rows {
    pub(crate) log: Option<OfflineLog>,
}

impl LogSource for Rows {
    fn entry(&self, index: LogIndex) -> Result<Entry, LogError> {
        let Some(log) = &self.log else { return Err(LogError::Purged { index }) };
        log.entry(index).map_err(|error| unread(index, error))
    }
}

/// The failure of a look at log, state or snapshots, as callers know it.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are of no single file")]
pub(crate) fn fault_error(fault: Fault) -> Error {
    match fault {
        Fault::Log(error) => Error::Wal(error),
        Fault::Store(error) => Error::Store(error),
        Fault::SnapshotFile { path, source } => Error::DirectoryUnusable { path, source },
        fault => Error::Unfit { fault: Box::new(fault) },
    }
}
