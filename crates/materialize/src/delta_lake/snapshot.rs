//! The complete state of one table version, and its forms as a commit and as a checkpoint.
//!
//! Invariant: a commit repeats the whole state, so the newest commit is all that a writer needs to
//! read. It also removes what the previous version had, for readers that replay the log.

use std::collections::BTreeMap;

use alluvium_types::LogIndex;
use bytes::Bytes;
use serde_json::{Value, json};

use super::actions;
use crate::Error;

/// The `engineInfo` of our commits, and the `appId` of the transaction that has the log index.
const ENGINE: &str = "alluvium";

/// The actions that describe a table version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Snapshot {
    pub(super) protocol: Value,
    pub(super) metadata: Value,
    /// The `add` actions by path, all with `dataChange` set.
    pub(super) files: BTreeMap<String, Value>,
    /// Recorded in contiguous versions only; otherwise the version number is the log index.
    pub(super) log_index: Option<LogIndex>,
}

impl Snapshot {
    /// Parses a commit; `None` if it is corrupt or another program wrote it.
    pub(super) fn parse(commit: &[u8]) -> Option<Self> {
        let mut lines = str::from_utf8(commit).ok()?.lines();
        let first: Value = serde_json::from_str(lines.next()?).ok()?;
        if first["commitInfo"]["engineInfo"] != ENGINE {
            return None;
        }
        let (mut protocol, mut metadata, mut log_index) = (None, None, None);
        let mut files = BTreeMap::new();
        for line in lines {
            let action: BTreeMap<String, Value> = serde_json::from_str(line).ok()?;
            let (kind, mut fields) = action.into_iter().next()?;
            let is_duplicate = match kind.as_str() {
                "protocol" => protocol.replace(fields).is_some(),
                "metaData" => metadata.replace(fields).is_some(),
                "txn" => log_index.replace(LogIndex(fields["version"].as_u64()?)).is_some(),
                "add" => {
                    let path = fields["path"].as_str()?.to_owned();
                    fields["dataChange"] = true.into();
                    files.insert(path, fields).is_some()
                }
                "remove" => false,
                _ => return None,
            };
            if is_duplicate {
                return None;
            }
        }
        let snapshot = Self { protocol: protocol?, metadata: metadata?, files, log_index };
        // The schema of a checkpoint checks the type of every field.
        actions::checkpoint(&snapshot.actions()).ok().map(|_| snapshot)
    }

    /// Returns the log index whose rows the version has.
    pub(super) fn index(&self, version: u64) -> LogIndex {
        self.log_index.unwrap_or(LogIndex(version))
    }

    /// Returns whether the two differ in nothing but the value of the log index.
    pub(super) fn is_equivalent(&self, other: &Self) -> bool {
        self.log_index.is_some() == other.log_index.is_some()
            && self.protocol == other.protocol
            && self.metadata == other.metadata
            && self.files == other.files
    }

    /// Returns the rows of the checkpoint.
    pub(super) fn actions(&self) -> Vec<Value> {
        self.header().chain(self.files.values().map(|add| json!({ "add": add }))).collect()
    }

    fn header(&self) -> impl Iterator<Item = Value> {
        let transaction =
            |index: LogIndex| json!({ "txn": { "appId": ENGINE, "version": index.0 } });
        [json!({ "protocol": self.protocol }), json!({ "metaData": self.metadata })]
            .into_iter()
            .chain(self.log_index.map(transaction))
    }

    /// Returns the checkpoint as a Parquet file.
    pub(super) fn checkpoint(&self) -> Result<Bytes, Error> {
        super::file(&actions::checkpoint(&self.actions())?)
    }

    /// Returns the content of `_last_checkpoint` when this is the newest version.
    pub(super) fn last_checkpoint(&self, version: u64) -> Bytes {
        let size = self.header().count() + self.files.len();
        json!({ "version": version, "size": size }).to_string().into()
    }

    /// Returns the commit that leads here from `previous`.
    pub(super) fn commit(&self, version: u64, previous: Option<&Self>, timestamp_ms: u64) -> Bytes {
        let mut info = json!({ "operation": "WRITE", "engineInfo": ENGINE });
        if let Some(index) = self.log_index {
            info["version"] = version.into();
            info["timestamp"] = timestamp_ms.into();
            info["operationParameters"] = json!({ "logIndex": index.0.to_string() });
        }
        let mut actions = vec![json!({ "commitInfo": info })];
        actions.extend(self.header());
        for (path, add) in previous.iter().flat_map(|previous| &previous.files) {
            if !self.has_file(path, add) {
                actions.push(remove(add, timestamp_ms));
            }
        }
        for (path, add) in &self.files {
            let is_new = !previous.is_some_and(|previous| previous.has_file(path, add));
            let mut add = add.clone();
            add["dataChange"] = is_new.into();
            actions.push(json!({ "add": add }));
        }
        actions.iter().map(|action| format!("{action}\n")).collect::<String>().into()
    }

    /// Returns whether this version has a logical file: a path together with its deletion vector.
    fn has_file(&self, path: &str, add: &Value) -> bool {
        self.files.get(path).is_some_and(|own| vector_id(own) == vector_id(add))
    }
}

/// Returns the version that `_last_checkpoint` names; `None` if it is corrupt.
pub(super) fn last_checkpoint_version(content: &[u8]) -> Option<u64> {
    let content: Value = serde_json::from_slice(content).ok()?;
    content["size"].as_u64().and(content["version"].as_u64())
}

/// Returns the fields that make up the protocol's `uniqueId` of a deletion vector.
fn vector_id(add: &Value) -> [&Value; 3] {
    ["storageType", "pathOrInlineDv", "offset"].map(|field| &add["deletionVector"][field])
}

fn remove(add: &Value, timestamp_ms: u64) -> Value {
    let mut remove =
        json!({ "path": add["path"], "deletionTimestamp": timestamp_ms, "dataChange": true });
    if let Some(vector) = add.get("deletionVector") {
        remove["deletionVector"] = vector.clone();
    }
    json!({ "remove": remove })
}
