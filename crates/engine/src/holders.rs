//! The registry of what holds values of rows (ADR 0087).
//!
//! An erasure, its check, its receipt, `verify` and a backup each go through [`Holder::all`] with an
//! exhaustive match. So a new holder fails the build until each of them has a rule for it.

use alluvium_state_machine::record::DatasetRecord;
use alluvium_state_machine::{RowValues, Table, View, catalog};

use crate::error::Error;

/// Declares the enum together with the list of its variants, so that the list cannot miss one.
macro_rules! holders {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A kind of place that can hold values of rows.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Holder {
            $($(#[$doc])* $name,)*
            /// Records of the metadata: see [`Table::row_values`].
            Records(RowValues),
        }

        const DECLARED: &[Holder] = &[$(Holder::$name,)*];
    };
}

// In the order in which an erasure must clear them: readers fill the caches, and deleting an
// object can leave a version of it.
holders! {
    /// The Raft log.
    Log,
    /// The snapshots of the state.
    Snapshots,
    /// Corrupt logs and states that were kept for a diagnosis.
    SetAside,
    /// The files of RocksDB, which also have overwritten records.
    MetadataFiles,
    /// The attested files of the [`tables`].
    DataFiles,
    /// Queries, transactions and backups, with their spill files. Each has a read lease.
    Readers,
    /// Results that outlive their lease, such as a cursor `WITH HOLD`, with their spill files.
    HeldResults,
    /// The caches in memory and on disk, and the changes that wait for subscribers.
    Caches,
    /// The last errors of the jobs, which can quote a value.
    JobErrors,
    /// Delta Lake logs, which refer to data files.
    DeltaLogs,
    /// Lance tables and their index files.
    LanceTables,
    /// Objects that the state does not refer to: replaced files, and copies of them.
    StrayObjects,
    /// The temporary files of a bucket that is a directory.
    UnfinishedObjects,
    /// The old object versions and incomplete multipart uploads of an S3 bucket.
    HiddenObjects,
    /// The objects that users keep in buckets.
    UserObjects,
    /// Buckets that a table was moved from, and that have been removed.
    RemovedBuckets,
    /// The databases that connectors follow.
    Sources,
    /// Backups.
    Backups,
}

impl Holder {
    /// Returns every holder, in the order of their declaration.
    pub(crate) fn all() -> Vec<Self> {
        let mut all = DECLARED.to_vec();
        for records in Table::ALL.into_iter().filter_map(Table::row_values).map(Self::Records) {
            if !all.contains(&records) {
                all.push(records);
            }
        }
        all
    }
}

/// Returns the tables that have rows: those of every branch, clones, dropped tables until they are
/// purged, and tables that a load is creating.
pub(crate) fn tables(view: &dyn View) -> Result<Vec<DatasetRecord>, Error> {
    Ok(catalog::stored(view)?)
}

/// Returns how a finding names one of the [`tables`].
pub(crate) fn label(table: &DatasetRecord) -> String {
    match table.dropped {
        true => format!("{} (dropped, not purged)", table.name),
        false => table.name.to_string(),
    }
}
