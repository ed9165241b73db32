//! Transactions: several steps in one entry.

use bincode::{Decode, Encode};

use super::{Append, Drop, Evolve, Register, RegisterWith, Tombstone, Upsert};
use crate::{DatasetKey, FileId, LogIndex};

/// Does several things at one index. A step that is refused refuses them all.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Transaction {
    /// The steps, in order. A dataset gets rows in one of them at most, and hidden keys in one.
    pub steps: Vec<Step>,
}

/// One part of a transaction. Rows and keys are those of uploads: the entry has no body.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Step {
    /// Refuses the transaction unless a dataset last changed at this index.
    Unchanged {
        /// The dataset.
        dataset: DatasetKey,
        /// The index.
        changed_at: LogIndex,
    },
    /// Registers a dataset whose name must be free.
    Create(Register),
    /// Hides rows.
    Tombstone(Tombstone),
    /// Adds rows; to a dataset of an earlier step under [`crate::Incarnation::UNMADE`].
    Append(Append),
    /// Ends a dataset.
    Drop(Drop),
    /// Registers a dataset whose name must be free, with settings.
    CreateWith(RegisterWith),
    /// Defines an index; on a dataset of an earlier step under [`crate::Incarnation::UNMADE`].
    CreateIndex(DatasetKey, crate::NewIndex),
    /// Removes all rows, and keeps their history. It must precede the steps that add rows.
    Truncate(DatasetKey),
    /// Adds rows and hides older rows with the same keys.
    Upsert(Upsert),
    /// Records where the rows of this entry came from.
    Lineage(DatasetKey, crate::Origin),
    /// Changes a connector; of a dataset of an earlier step under [`crate::Incarnation::UNMADE`].
    Connector(DatasetKey, crate::ConnectorChange),
    /// As [`Command::Catalog`]. The name of a new table must be free.
    Catalog(crate::CatalogChange),
    /// Changes a dataset's columns.
    Evolve(Evolve),
    /// Adds rows with a schema that an earlier step gives the dataset. They were staged as those of
    /// a new dataset are: under [`crate::Incarnation::UNMADE`] and schema version 1.
    Fill(Append),
    /// Holds if no erasure of the dataset has begun above an index. For copies of its past.
    NotErased {
        /// The dataset.
        dataset: DatasetKey,
        /// The index.
        since: LogIndex,
    },
    /// Changes a definition.
    Define(crate::Definition),
    /// Removes the rows of data files, and keeps their history. It holds if they are all live, and
    /// must precede the steps that add rows. A dataset with a key needs [`Step::CopyOnWrite`] first.
    RemoveFiles(DatasetKey, Vec<FileId>),
    /// Makes the outcome [`crate::Outcome::Upserted`] with the row count of a statement. A conflict
    /// then does not use up the sequence number, because the proposer runs the statement again.
    Report(u64),
    /// [`Step::Unchanged`] for several datasets, which counts as one step.
    AllUnchanged(Vec<(DatasetKey, LogIndex)>),
    /// Adds the rows of a [`crate::Maintenance::Reserve`], whose columns the dataset must have by now.
    /// If the dataset was reserved too, the earlier step that registers it gives it that identity.
    Adopt(Append),
    /// Declares that the entry adds some of the rows again that it truncates or removes with their
    /// files. The change feed omits those.
    CopyOnWrite(DatasetKey),
    /// Changes connectors.
    Follow(crate::FollowChange),
    /// Changes the types, the nullability or the key of a dataset's columns. It must precede the
    /// steps that add rows.
    Reshape(crate::Reshape),
    /// Checks and records row locks.
    LockRows(crate::RowLocks),
    /// Changes a stream table, or lets a later step change its rows.
    Stream(DatasetKey, crate::StreamChange),
    /// Changes the consumer of a name.
    Consumer(String, crate::ConsumerChange),
    /// The hash that its session records instead of that of the entry, because a retry of the same
    /// request has other rows.
    Request(u128),
    /// Changes a materialized view, or lets later steps change its rows.
    MaterializedView(DatasetKey, crate::MaterializedViewChange),
}
