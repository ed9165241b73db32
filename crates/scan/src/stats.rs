//! What a query has read and returned so far.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use alluvium_semantics::error::Error;
use alluvium_types::{DatasetKey, LockMode, LogIndex};

/// The settings that one query may change, and the bytes of each.
const SETTINGS_MAX: usize = 256;
const SETTING_BYTES_MAX: usize = 64 * 1024;

/// What a query did so far. Read it at any time; it is complete when the stream has ended.
#[derive(Debug, Default)]
pub struct QueryStats {
    rows: AtomicU64,
    rows_hidden: AtomicU64,
    files_read: AtomicU64,
    files_pruned: AtomicU64,
    delta_bytes: AtomicU64,
    is_repeated: AtomicBool,
    /// For errors that know a dataset by its key alone; written by planning, read when something fails.
    datasets: Mutex<Vec<(DatasetKey, String)>>,
    /// The datasets that wrote the files of the tables above, each with the name of such a table.
    owners: Mutex<Vec<(DatasetKey, String)>>,
    /// Written by planning, and read when it has ended.
    scans: Mutex<Vec<ScanKeys>>,
    /// Written by planning, and read once when the answer begins.
    names: Mutex<Vec<String>>,
    /// Hashes of the definitions of its views, which have no versions.
    views: Mutex<BTreeSet<u128>>,
    /// By node, if it is distributed.
    shares: Mutex<BTreeMap<u64, Share>>,
    locked: Mutex<Option<LockedRows>>,
    /// Its calls of `set_config`.
    pub settings: SettingCalls,
}

/// A call of `set_config`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The name, in lowercase.
    pub name: String,
    /// The value; `None` for the default.
    pub value: Option<String>,
    /// Whether it holds only to the end of the transaction.
    pub is_local: bool,
}

/// The calls of `set_config` that a query has made, in order.
#[derive(Debug, Clone, Default)]
pub struct SettingCalls(
    // The function adds to it on a query thread, and the connection takes from it afterwards.
    Arc<Mutex<Vec<Setting>>>,
);

impl SettingCalls {
    /// Adds a call in place of an earlier one that it overrides.
    pub fn add(&self, call: Setting) -> Result<(), Error> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| (&it.name, it.is_local) != (&call.name, call.is_local));
        let bytes = call.name.len() + call.value.as_ref().map_or(0, String::len);
        for (what, value, limit) in [
            ("settings in set_config", all.len() + 1, SETTINGS_MAX),
            ("bytes in a call of set_config", bytes, SETTING_BYTES_MAX),
        ] {
            if limit < value {
                return Err(Error::TooComplex { what, value, limit });
            }
        }
        all.push(call);
        Ok(())
    }

    /// Removes and returns them.
    #[must_use]
    pub fn take(&self) -> Vec<Setting> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Those of one query are equal.
impl PartialEq for SettingCalls {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for SettingCalls {}

impl Hash for SettingCalls {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

/// What a query with `FOR UPDATE` or `FOR SHARE` has locked so far.
#[derive(Debug, Clone)]
pub struct LockedRows {
    /// The strongest mode that it names.
    pub mode: LockMode,
    /// The encoded keys in each table; `None` for all that it reads.
    pub keys: Option<BTreeMap<DatasetKey, Vec<Vec<u8>>>>,
}

/// What one node has done for a distributed query.
#[derive(Debug, Clone, Default, bincode::Encode, bincode::Decode)]
pub struct Share {
    pub rows_scanned: u64,
    pub bytes_spilled: u64,
    /// The rows that it has produced in each stage.
    pub stage_rows: Vec<u64>,
}

/// A position in `datasets`, and the keys to which one scan of that table is limited, if it is.
pub type ScanKeys = (usize, Option<Vec<Vec<u8>>>);

/// What an answer was read from: whoever gets it again has read that, too.
#[derive(Debug, Clone)]
pub struct ReadNames {
    datasets: Vec<(DatasetKey, String)>,
    names: Vec<String>,
    scans: Vec<ScanKeys>,
}

impl ReadNames {
    /// Returns how many bytes they take.
    pub(crate) fn len_bytes(&self) -> usize {
        let datasets = self.datasets.iter();
        let datasets = datasets.map(|(_, name)| size_of::<(DatasetKey, String)>() + name.len());
        let keys = self.scans.iter().flat_map(|(_, keys)| keys.iter().flatten());
        let keys = keys.map(|key| size_of::<Vec<u8>>() + key.len());
        datasets
            .chain(keys)
            .chain(self.names.iter().map(|name| size_of::<String>() + name.len()))
            .sum()
    }
}

impl QueryStats {
    /// Returns how many rows were returned.
    #[must_use]
    pub fn rows(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }

    /// Returns how many rows of the files and deltas read are hidden by tombstones.
    #[must_use]
    pub fn rows_hidden(&self) -> u64 {
        self.rows_hidden.load(Ordering::Relaxed)
    }

    /// Returns how many data files statistics could not rule out.
    #[must_use]
    pub fn files_read(&self) -> u64 {
        self.files_read.load(Ordering::Relaxed)
    }

    /// Returns how many data files statistics ruled out.
    #[must_use]
    pub fn files_pruned(&self) -> u64 {
        self.files_pruned.load(Ordering::Relaxed)
    }

    /// Returns how many bytes of rows came from the log.
    #[must_use]
    pub fn delta_bytes(&self) -> u64 {
        self.delta_bytes.load(Ordering::Relaxed)
    }

    /// Says whether the answer is that of an earlier query, which was kept.
    #[must_use]
    pub fn is_repeated(&self) -> bool {
        self.is_repeated.load(Ordering::Relaxed)
    }

    /// Returns the rows that it has locked, if it locks any.
    pub fn locked(&self) -> MutexGuard<'_, Option<LockedRows>> {
        self.locked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn shares(&self) -> MutexGuard<'_, BTreeMap<u64, Share>> {
        self.shares.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number of its stages: one, unless it is distributed.
    pub fn stages(&self) -> u64 {
        self.shares().values().next().map_or(1, |it| it.stage_rows.len() as u64)
    }

    /// Describes each node's share, if it is distributed.
    pub fn nodes(&self) -> Option<String> {
        let describe = |(node, it): (&u64, &Share)| {
            format!(
                "node {node}: {} rows scanned, {} bytes spilled",
                it.rows_scanned, it.bytes_spilled
            )
        };
        Some(Vec::from_iter(self.shares().iter().map(describe)).join("; "))
            .filter(|it| !it.is_empty())
    }

    pub fn views(&self) -> MutexGuard<'_, BTreeSet<u128>> {
        self.views.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn note_view(&self, record: &impl bincode::Encode) {
        let bytes = bincode::encode_to_vec(record, bincode::config::standard())
            .expect("a vector has no limit");
        self.views().insert(xxhash_rust::xxh3::xxh3_128(&bytes));
    }

    /// Forgets the files of a physical plan that another one replaces.
    pub fn forget_files(&self) {
        self.files_read.store(0, Ordering::Relaxed);
        self.files_pruned.store(0, Ordering::Relaxed);
    }

    pub(crate) fn note_repeated(&self, read: &ReadNames) {
        self.is_repeated.store(true, Ordering::Relaxed);
        self.note_read(read, read.scans.clone());
    }

    /// Notes the tables and views of a kept plan, and the scans of one run.
    pub fn note_read(&self, read: &ReadNames, scans: Vec<ScanKeys>) {
        *self.scans.lock().unwrap_or_else(PoisonError::into_inner) = scans;
        self.datasets.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&read.datasets);
        self.names.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&read.names);
    }

    /// Notes the scans of a part of the query that has run apart.
    pub fn add_scans(&self, part: &Self) {
        let scans = part.scans.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.scans.lock().unwrap_or_else(PoisonError::into_inner).extend(scans);
    }

    pub fn read_names(&self) -> ReadNames {
        let datasets = self.datasets.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let names = self.names();
        let scans = self.scans.lock().unwrap_or_else(PoisonError::into_inner).clone();
        ReadNames { datasets, names, scans }
    }

    pub fn note_rows(&self, rows: usize) {
        self.rows.fetch_add(rows as u64, Ordering::Relaxed);
    }

    pub(crate) fn note_hidden(&self, rows: usize) {
        self.rows_hidden.fetch_add(rows as u64, Ordering::Relaxed);
    }

    pub(crate) fn note_files(&self, read: usize, pruned: usize) {
        self.files_read.fetch_add(read as u64, Ordering::Relaxed);
        self.files_pruned.fetch_add(pruned as u64, Ordering::Relaxed);
    }

    pub(crate) fn note_bytes(&self, bytes: u64) {
        self.delta_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Notes a reference to a dataset, and returns its number.
    pub fn note_dataset(&self, key: DatasetKey, name: &str) -> usize {
        let mut datasets = self.datasets.lock().unwrap_or_else(PoisonError::into_inner);
        datasets.push((key, name.to_owned()));
        datasets.len() - 1
    }

    /// Notes whose files a table has. A clone has those of its source.
    pub(crate) fn note_owners(&self, keys: impl IntoIterator<Item = DatasetKey>, name: &str) {
        let mut owners = self.owners.lock().unwrap_or_else(PoisonError::into_inner);
        owners.extend(keys.into_iter().map(|key| (key, name.to_owned())));
    }

    /// Notes a scan through a reference, and the keys to which it is limited.
    pub fn note_scan(&self, reference: usize, keys: Option<Vec<Vec<u8>>>) {
        self.scans.lock().unwrap_or_else(PoisonError::into_inner).push((reference, keys));
    }

    /// Returns the encoded keys of a dataset whose rows the result depends on, or `None` if it may
    /// depend on any row.
    #[must_use]
    pub fn keys_read(&self, dataset: DatasetKey) -> Option<Vec<Vec<u8>>> {
        let datasets = self.datasets();
        let scans = self.scans.lock().unwrap_or_else(PoisonError::into_inner);
        let mut read: Option<Vec<Vec<u8>>> = None;
        for reference in (0..datasets.len()).filter(|at| datasets[*at] == dataset) {
            let mut own = scans.iter().filter(|(of, _)| *of == reference).peekable();
            // A search function reads a table without a scan.
            own.peek()?;
            for (_, keys) in own {
                read.get_or_insert_default().extend(keys.clone()?);
            }
        }
        read
    }

    /// Notes that a view or dataset is read as of `at`, by a query that is asked at `asked_at`.
    pub fn note_name(&self, name: &str, at: LogIndex, asked_at: LogIndex) {
        let name = if at == asked_at { name.to_owned() } else { format!("{name} AS OF {at}") };
        self.names.lock().unwrap_or_else(PoisonError::into_inner).push(name);
    }

    /// Returns the names of the views that the query names, and of the datasets that it reads, below them as well; each with `AS OF`
    /// and its index where that is not the query's.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the datasets that the query names.
    #[must_use]
    pub fn datasets(&self) -> Vec<DatasetKey> {
        let datasets = self.datasets.lock().unwrap_or_else(PoisonError::into_inner);
        datasets.iter().map(|(key, _)| *key).collect()
    }

    /// Returns a dataset's name, or its id when the query did not name it.
    pub fn dataset_name(&self, id: impl std::fmt::Display, incarnation: u64) -> String {
        let id = id.to_string();
        let datasets = self.datasets.lock().unwrap_or_else(PoisonError::into_inner);
        let is_it = |key: &DatasetKey| key.incarnation.0 == incarnation && key.id.to_string() == id;
        let owners = self.owners.lock().unwrap_or_else(PoisonError::into_inner);
        let found = datasets.iter().chain(owners.iter()).find(|(key, _)| is_it(key));
        found.map_or(id, |(_, name)| name.clone())
    }
}
