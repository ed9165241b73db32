//! The data directory: its layout, its lock, and the identity of the node that owns it.
//!
//! A directory belongs to one node of one cluster for good. Another node's directory, a newer
//! format, or a directory that a running process holds is refused before anything in it is touched.

use std::fs::{File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};

use alluvium_stdx::{Prng, durable};

use crate::api::DEFAULT_BUCKET;
use crate::error::Error;
use crate::runtime::machine::Machine;

/// Layout of `node.alluvium`, little-endian: 8 bytes magic, `u16` format version, one byte that is 1 when the node
/// joined a cluster and 0 when it founded one, 5 bytes zero, `u128` cluster id, `u64` node id, `u32` CRC-32C of all
/// before it.
const MAGIC: [u8; 8] = *b"ALVNODE\0";
const FORMAT_VERSION: u16 = 1;
const IDENTITY_BYTES: usize = 44;
/// The name of the file that holds the node's identity.
pub const IDENTITY_FILE: &str = "node.alluvium";
pub(crate) const LOCK_FILE: &str = "lock";
/// The subdirectory through which programs on this machine find a server. It holds no data.
pub const RUN_DIRECTORY: &str = "run";
/// Exists once the log has files, so that a deleted log is not taken for a new one.
const LOG_MARKER_FILE: &str = "log.created";
/// Exists once the node has used a shared bucket.
pub(crate) const EPOCHS_FILE: &str = "bucket-epochs";
const SUSPECT_FILE: &str = "meta.suspect";
/// Says why the node is in quarantine.
const QUARANTINE_FILE: &str = "quarantine";
/// Says that the node shall be given the state of another one.
const REINSTALL_FILE: &str = "reinstall";
/// Begins the name of a directory for what is set aside.
const EVIDENCE: &str = "quarantined.";
/// The prefix of the temporary directory of a backup.
pub(crate) const BACKUP_SCRATCH: &str = "alluvium-backup-";
/// Made by the file system itself.
const LOST_AND_FOUND: &str = "lost+found";
/// Damaged metadata stores that are kept; a store that is damaged more often has another fault.
const SET_ASIDE_MAX: u32 = 3;

/// How far it is to give the node the state of another one. Each step can be done again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reinstalling {
    /// Nobody asked for it.
    Not,
    /// A snapshot of another node is to be received.
    Wanted,
    /// It was: what the old state left is to be set aside.
    Received {
        /// Where it is kept.
        evidence: PathBuf,
    },
}

/// An open, locked data directory. Invariant: the lock is held as long as the value lives.
#[derive(Debug)]
pub struct DataDir {
    root: PathBuf,
    identity: NodeIdentity,
    /// None when a directory that is only read has no lock file, because no process ever had it open here.
    _lock: Option<File>,
}

/// Whose directory it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The cluster, drawn once when its first node is made.
    pub cluster_id: u128,
    /// The node.
    pub node_id: u64,
    /// Whether it joined a cluster that was there: such a node never founds one, however empty its log is.
    pub joined: bool,
}

/// Whose a directory becomes when it is new.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewIdentity {
    /// The node.
    pub node_id: u64,
    /// The cluster; nothing draws one.
    pub cluster_id: Option<u128>,
    /// Whether the node joins a cluster.
    pub joined: bool,
}

/// A directory that no other process has, whosever it is. It is taken before a cluster is asked to let the node in: of
/// two processes on one new directory, the second would leave a member behind that nobody ever is.
#[derive(Debug)]
pub struct Claim {
    root: PathBuf,
    lock: File,
}

impl Claim {
    /// Takes a directory, making it when it is new.
    pub fn take(root: &Path) -> Result<Self, Error> {
        durable::create_private_dir(root).map_err(|source| unusable(root, source))?;
        let lock = take_lock(root)?;
        Ok(Self { root: root.to_owned(), lock })
    }

    /// Returns whose the directory is; nothing when it is new.
    pub fn identity(&self) -> Result<Option<NodeIdentity>, Error> {
        read_identity(&self.root)
    }

    /// Opens the directory, as the new node's when it is nobody's. One that is not the `expected` node's is refused.
    pub fn open(
        self,
        expected: Option<u64>,
        new: NewIdentity,
        machine: &dyn Machine,
    ) -> Result<DataDir, Error> {
        let Self { root, lock } = self;
        let identity = match read_identity(&root)? {
            Some(identity) => identity,
            None => create_identity(&root, new, machine.prng())?,
        };
        refuse_foreign(&root, identity, expected.unwrap_or(identity.node_id))?;
        Ok(DataDir { root, identity, _lock: Some(lock) })
    }
}

impl DataDir {
    /// Opens the directory of the `expected` node for reading what is there. Nothing in it is made or changed; while the value
    /// lives, no process can open the directory for writing, unless it has no lock file yet.
    pub fn look(root: &Path, expected: Option<u64>) -> Result<Self, Error> {
        let lock = share_lock(root)?;
        let identity = read_identity(root)?;
        let absent = || unusable(&root.join(IDENTITY_FILE), std::io::ErrorKind::NotFound.into());
        let identity = identity.ok_or_else(absent)?;
        refuse_foreign(root, identity, expected.unwrap_or(identity.node_id))?;
        Ok(Self { root: root.to_owned(), identity, _lock: lock })
    }

    /// Returns a directory without lock and identity file: all simulated nodes share one process.
    #[cfg(simulation)]
    pub(crate) fn simulated(root: PathBuf, identity: NodeIdentity) -> Self {
        Self { root, identity, _lock: None }
    }

    /// Returns the identity of the directory's node.
    pub fn identity(&self) -> NodeIdentity {
        self.identity
    }

    pub(crate) fn wal(&self) -> PathBuf {
        self.root.join("wal")
    }

    pub(crate) fn metadata(&self) -> PathBuf {
        self.root.join("meta")
    }

    /// Returns a name that is not taken, for a metadata store that is set aside; none when many are.
    pub(crate) fn damaged_metadata(&self) -> Option<PathBuf> {
        let name = |number: u32| self.root.join(format!("meta.damaged.{number}"));
        (0..SET_ASIDE_MAX).map(name).find(|path| !path.exists())
    }

    /// Returns the corrupt or diverged logs and states that were kept for a diagnosis.
    pub(crate) fn set_aside(&self) -> Result<Vec<PathBuf>, Error> {
        let (failed, mut found) = (|source| unusable(&self.root, source), Vec::new());
        for entry in std::fs::read_dir(&self.root).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let has_prefix =
                |prefix: &&str| entry.file_name().to_string_lossy().starts_with(prefix);
            if ["meta.damaged.", "damaged-log.", EVIDENCE].iter().any(has_prefix) {
                found.push(entry.path());
            }
        }
        Ok(found)
    }

    /// Says whether the metadata store was found damaged while it was in use.
    pub(crate) fn is_suspect(&self) -> bool {
        self.root.join(SUSPECT_FILE).exists()
    }

    /// Leaves word that the metadata store is damaged; the next start builds it anew. The word decides nothing
    /// that is true: without it the same damage is met again, with it the store is made from snapshot and log.
    pub(crate) fn suspect_metadata(&self) -> Result<(), Error> {
        let path = self.root.join(SUSPECT_FILE);
        durable::write(&path, b"the metadata store is damaged\n")
            .map_err(|source| unusable(&path, source))
    }

    /// Removes the word.
    pub(crate) fn trust_metadata(&self) -> Result<(), Error> {
        let path = self.root.join(SUSPECT_FILE);
        match std::fs::remove_file(&path) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            Err(source) => Err(unusable(&path, source)),
        }
    }

    /// Puts the node into quarantine, over restarts.
    pub(crate) fn quarantine(&self, why: &str) -> Result<(), Error> {
        let path = self.root.join(QUARANTINE_FILE);
        durable::write(&path, format!("{why}\n").as_bytes())
            .map_err(|source| unusable(&path, source))
    }

    /// Says why the node is in quarantine, if it is.
    pub(crate) fn quarantined(&self) -> Result<Option<String>, Error> {
        let path = self.root.join(QUARANTINE_FILE);
        match durable::read_bounded(&path, 4096) {
            Ok(why) => Ok(Some(String::from_utf8_lossy(&why).trim_end().to_owned())),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(unusable(&path, source)),
        }
    }

    /// Leaves word that the next start shall take the state of another node.
    pub(crate) fn want_reinstall(&self) -> Result<(), Error> {
        let path = self.root.join(REINSTALL_FILE);
        durable::write(&path, b"take the state of another node\n")
            .map_err(|source| unusable(&path, source))
    }

    /// Says how far a reinstall is that somebody asked for.
    pub(crate) fn reinstalling(&self) -> Result<Reinstalling, Error> {
        let path = self.root.join(REINSTALL_FILE);
        let word = match std::fs::read_to_string(&path) {
            Ok(word) => word,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(Reinstalling::Not);
            }
            Err(source) => return Err(unusable(&path, source)),
        };
        match word.trim_end() {
            evidence if evidence.starts_with(EVIDENCE) => {
                Ok(Reinstalling::Received { evidence: self.root.join(evidence) })
            }
            _ => Ok(Reinstalling::Wanted),
        }
    }

    /// Leaves word that the snapshots are those of another node now: the state that was made of the old ones only has to
    /// go, and is not needed for anything.
    pub(crate) fn note_received(&self, evidence: &Path) -> Result<(), Error> {
        let path = self.root.join(REINSTALL_FILE);
        let name = evidence.file_name().and_then(|name| name.to_str()).expect("evidence_name");
        durable::write(&path, format!("{name}\n").as_bytes())
            .map_err(|source| unusable(&path, source))
    }

    /// Says whether a node that differs again may be given another's state without being asked.
    pub(crate) fn may_reinstall(&self) -> bool {
        (0..SET_ASIDE_MAX).any(|number| !self.evidence_name(number).exists())
    }

    fn evidence_name(&self, number: u32) -> PathBuf {
        self.root.join(format!("{EVIDENCE}{number}"))
    }

    /// Makes a directory for what is set aside; one that a crash left half full is used again.
    pub(crate) fn evidence(&self) -> Result<PathBuf, Error> {
        let is_whole = |path: &PathBuf| path.join(QUARANTINE_FILE).exists();
        let mut names = (0..).map(|number| self.evidence_name(number));
        let path = names.find(|path| !is_whole(path)).expect("numbers do not end");
        durable::create_dir_all(&path).map_err(|source| unusable(&path, source))?;
        Ok(path)
    }

    /// Ends the quarantine, if a crash has not come behind that: its reason is kept with the evidence.
    pub(crate) fn end_quarantine(&self, evidence: &Path) -> Result<(), Error> {
        let failed = |source| unusable(&self.root, source);
        let reason = self.root.join(QUARANTINE_FILE);
        if reason.try_exists().map_err(failed)? {
            durable::rename(&reason, &evidence.join(QUARANTINE_FILE)).map_err(failed)?;
        }
        durable::remove_file(&self.root.join(REINSTALL_FILE)).map_err(failed)
    }

    pub(crate) fn snapshots(&self) -> PathBuf {
        self.root.join("snapshots")
    }

    pub(crate) fn local_bucket(&self) -> PathBuf {
        self.root.join("buckets").join(DEFAULT_BUCKET)
    }

    /// Refuses a directory whose log is empty or gone while something that the log made is there: an empty log
    /// would declare all of that void.
    pub(crate) fn refuse_remains(&self, has_state: bool) -> Result<(), Error> {
        let snapshots = first_file(&self.snapshots(), &|_| true)?;
        let is_data = |name: &str| name.ends_with(".parquet");
        let data = first_file(&self.local_bucket(), &is_data)?;
        let state = has_state.then(|| self.metadata());
        match state.or(snapshots).or(data) {
            Some(remains) => Err(Error::LogMissing { path: self.wal(), remains }),
            None => Ok(()),
        }
    }

    /// Refuses a log without files, unless the directory has never had one.
    pub(crate) fn refuse_deleted_log(&self, files: &[String]) -> Result<(), Error> {
        let remains = self.root.join(LOG_MARKER_FILE);
        match files.is_empty() && remains.exists() {
            true => Err(Error::LogMissing { path: self.wal(), remains }),
            false => Ok(()),
        }
    }

    /// A node on a full disk must still start, so a failure is only logged.
    pub(crate) fn mark_log_created(&self) {
        let path = self.root.join(LOG_MARKER_FILE);
        if !path.exists()
            && let Err(error) = durable::write(&path, &[])
        {
            tracing::warn!(path = %path.display(), %error, "could not create the file");
        }
    }

    pub(crate) fn bucket_errors(&self) -> PathBuf {
        self.root.join("bucket-errors")
    }

    pub(crate) fn corrupt_files(&self) -> PathBuf {
        self.root.join("corrupt-files")
    }

    pub(crate) fn clock(&self) -> PathBuf {
        self.root.join("clock")
    }

    pub(crate) fn bucket_epochs(&self) -> PathBuf {
        self.root.join(EPOCHS_FILE)
    }

    pub(crate) fn cache(&self) -> PathBuf {
        self.root.join("cache")
    }

    pub(crate) fn runs(&self) -> PathBuf {
        self.root.join("index-runs")
    }

    pub(crate) fn spill(&self) -> PathBuf {
        self.root.join("spill")
    }

    /// Creates the directory of temporary files, and removes what a killed process has left in it.
    pub(crate) fn reset_spill(&self) -> Result<(), Error> {
        let spill = self.spill();
        durable::create_dir_all(&spill).map_err(|source| unusable(&spill, source))?;
        for entry in std::fs::read_dir(&spill).map_err(|source| unusable(&spill, source))? {
            let path = entry.map_err(|source| unusable(&spill, source))?.path();
            let removed = match path.is_dir() {
                true if path.ends_with(LOST_AND_FOUND) => Ok(()),
                true => std::fs::remove_dir_all(&path),
                false => std::fs::remove_file(&path),
            };
            if let Err(error) = removed {
                tracing::warn!(path = %path.display(), %error, "could not remove temporary files");
            }
        }
        Ok(())
    }
}

/// Returns a file below `dir` whose name is one of those looked for.
fn first_file(dir: &Path, is_it: &dyn Fn(&str) -> bool) -> Result<Option<PathBuf>, Error> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(unusable(dir, source)),
    };
    for entry in entries {
        let path = entry.map_err(|source| unusable(dir, source))?.path();
        if path.is_dir() {
            if let Some(found) = first_file(&path, is_it)? {
                return Ok(Some(found));
            }
        } else if path.file_name().and_then(|name| name.to_str()).is_some_and(is_it) {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

fn take_lock(root: &Path) -> Result<File, Error> {
    let path = root.join(LOCK_FILE);
    let mut options = OpenOptions::new();
    let file = options.create(true).truncate(false).write(true).open(&path);
    let file = file.map_err(|source| unusable(root, source))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::DirectoryLocked { path: root.to_owned() }),
        Err(TryLockError::Error(source)) => Err(unusable(root, source)),
    }
}

/// Takes the lock together with others who only read.
fn share_lock(root: &Path) -> Result<Option<File>, Error> {
    let file = match File::open(root.join(LOCK_FILE)) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(unusable(root, source)),
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(Error::DirectoryLocked { path: root.to_owned() }),
        Err(TryLockError::Error(source)) => Err(unusable(root, source)),
    }
}

fn refuse_foreign(root: &Path, identity: NodeIdentity, expected: u64) -> Result<(), Error> {
    let found = identity.node_id;
    match found == expected {
        true => Ok(()),
        false => Err(Error::ForeignDirectory { path: root.to_owned(), found, expected }),
    }
}

pub(crate) fn read_identity(root: &Path) -> Result<Option<NodeIdentity>, Error> {
    let path = root.join(IDENTITY_FILE);
    let bytes = match durable::read_bounded(&path, 4096) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            // A directory with other things in it is somebody's: making it ours could hide them.
            return refuse_foreign_content(root).map(|()| None);
        }
        Err(source) => return Err(unusable(root, source)),
    };
    let damaged = || Error::DamagedIdentity { path: path.clone() };
    let version = bytes.get(8..10).and_then(|two| two.try_into().ok()).map(u16::from_le_bytes);
    let (true, Some(version)) = (bytes.starts_with(&MAGIC), version) else {
        return Err(damaged());
    };
    if version > FORMAT_VERSION {
        let (found, supported) = (version, FORMAT_VERSION);
        return Err(Error::NewerDirectory { path: root.to_owned(), found, supported });
    }
    decode_identity(&bytes).map(Some).ok_or_else(damaged)
}

fn refuse_foreign_content(root: &Path) -> Result<(), Error> {
    let entries = std::fs::read_dir(root).map_err(|source| unusable(root, source))?;
    for entry in entries {
        let name = entry.map_err(|source| unusable(root, source))?.file_name();
        let ours = name == LOCK_FILE
            || name == LOST_AND_FOUND
            || name == RUN_DIRECTORY
            || name == *durable::temporary_name(Path::new(IDENTITY_FILE));
        if !ours {
            let path = root.to_owned();
            return Err(Error::NotADataDirectory { path, found: name.display().to_string() });
        }
    }
    Ok(())
}

fn create_identity(root: &Path, new: NewIdentity, mut prng: Prng) -> Result<NodeIdentity, Error> {
    let drawn = (u128::from(prng.next_u64()) << 64) | u128::from(prng.next_u64());
    let NewIdentity { node_id, cluster_id, joined } = new;
    let identity = NodeIdentity { cluster_id: cluster_id.unwrap_or(drawn), node_id, joined };
    durable::write(&root.join(IDENTITY_FILE), &encode_identity(identity))
        .map_err(|source| unusable(root, source))?;
    Ok(identity)
}

/// Returns the contents of the identity file.
pub fn encode_identity(identity: NodeIdentity) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(IDENTITY_BYTES);
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&FORMAT_VERSION.to_le_bytes());
    bytes.push(u8::from(identity.joined));
    bytes.extend_from_slice(&[0; 5]);
    bytes.extend_from_slice(&identity.cluster_id.to_le_bytes());
    bytes.extend_from_slice(&identity.node_id.to_le_bytes());
    bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
    assert_eq!(bytes.len(), IDENTITY_BYTES, "the layout is fixed");
    bytes
}

fn decode_identity(bytes: &[u8]) -> Option<NodeIdentity> {
    let (content, checksum) = bytes.split_at_checked(IDENTITY_BYTES - 4)?;
    let checksum = u32::from_le_bytes(checksum.try_into().ok()?);
    let cluster_id = u128::from_le_bytes(content.get(16..32)?.try_into().ok()?);
    let node_id = u64::from_le_bytes(content.get(32..40)?.try_into().ok()?);
    let joined = match content.get(10)? {
        0 => false,
        1 => true,
        _ => return None,
    };
    (crc32c::crc32c(content) == checksum).then_some(NodeIdentity { cluster_id, node_id, joined })
}

pub(crate) fn unusable(root: &Path, source: std::io::Error) -> Error {
    Error::DirectoryUnusable { path: root.to_owned(), source }
}
