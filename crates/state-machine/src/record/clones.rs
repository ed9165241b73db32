//! The records of clones, branches and dropped tables.

use bincode::{Decode, Encode};

use alluvium_types::{DatasetKey, LogIndex, Role, SchemaVersion, TablePolicy, UserName};

use super::{DatasetCounters, IndexRecord, PolicyRecord, Properties};

/// Where a clone comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct CloneRecord {
    /// The table that was cloned. It may have been purged since.
    pub source: DatasetKey,
    /// The index at which that table was read.
    pub at: LogIndex,
    /// Its first ancestor that is not a clone. Only tables with the same root share files.
    pub root: DatasetKey,
    /// Whether its shared files are to be replaced.
    pub is_materializing: bool,
}

/// A branch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BranchRecord {
    /// The index of its creation, which is the base of its merge.
    pub index: LogIndex,
    /// Log time of its creation.
    pub created_at_ms: u64,
    /// Who created it.
    pub actor: String,
}

/// A schema that a branch has copied or changed. Without this record, the branch has the schema of
/// the main branch. Each field is `None` if there is no such schema, and otherwise its comment.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BranchNamespace {
    /// What the main branch had when the record was first written.
    pub base: Option<Option<String>>,
    /// What the branch has.
    pub current: Option<Option<String>>,
}

/// A table of the main branch at the start of another. Its history cannot tell this: properties and
/// policies have none, and the rest may be expired.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BaseRecord {
    /// The version of its columns.
    pub schema_version: SchemaVersion,
    /// Its properties.
    pub properties: Properties,
    /// Its policy.
    pub policy: TablePolicy,
    /// Its [`DatasetCounters::rows_added`].
    pub rows_added: u64,
    /// Its [`DatasetCounters::keys_hidden`].
    pub keys_hidden: u64,
}

/// A dropped table whose data is kept, with what an undrop gives back to it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TrashRecord {
    /// The index of the drop.
    pub dropped_at: LogIndex,
    /// Log time of the drop.
    pub dropped_at_ms: u64,
    /// Log time from which the leader purges it.
    pub purge_at_ms: u64,
    /// Who dropped it.
    pub actor: String,
    /// Its retention floor before the drop.
    pub floor: LogIndex,
    /// Its counters.
    pub counters: DatasetCounters,
    /// Its policy.
    pub policy: Option<PolicyRecord>,
    /// Whether Lance was on.
    pub has_lance: bool,
    /// Its indexes.
    pub indexes: Vec<IndexRecord>,
    /// The privileges on it, each with its user's salt. A later user of the name removes its own.
    pub grants: Vec<(UserName, [u8; 16], Role)>,
}
