//! Jobs that write, verify and delete data files: seal, compaction, scrub, Delta Lake and Lance.
//!
//! A file's content depends only on its plan and on the metadata as of the plan's log entry, so
//! every replica produces the same bytes. A file is attested only after it has been read back from
//! its bucket and its rows counted and checksummed. A compaction whose rows do not add up fails.
//!
//! The caller schedules, retries and proposes. The jobs block the thread that they run on.
//!
//! | module | contents |
//! |---|---|
//! | `context` | what a job may read |
//! | `deltas`, `keys`, `tombstones` | unsealed rows, their keys, and deleted rows |
//! | `seal`, `compact`, `slice`, `publish` | writing a file, reading it back and attesting it |
//! | `verify`, `scrub` | checks for corruption |
//! | `sweep` | garbage collection |
//! | `projection` | the index, files and deleted rows of a version for outside readers |
//! | `delta_lake` | the Delta Lake log over the same files |
//! | [`lance`] | Lance tables over copies of the same files |

#![deny(missing_docs)]

mod compact;
mod context;
mod delta_lake;
mod deltas;
mod error;
mod keys;
pub mod lance;
mod projection;
mod publish;
mod scrub;
mod seal;
mod slice;
mod sweep;
mod tombstones;
mod verify;

#[cfg(test)]
mod tests;

pub use compact::{compact, erase};
pub use context::{FileContext, LogSource, file_key, object_key, parquet_recipe, storage_digest};
pub use delta_lake::{
    DeletedRows, DeltaLakeFinding, DeltaLakeFormat, DeltaLakeTable, DeltaLakeWriter,
    delete_delta_lake, delta_lake_versions, is_delta_lake_writable, is_manifest_of,
    verify_delta_lake, write_delta_lake,
};
pub use deltas::{read_delta, read_table_delta};
pub use error::{Error, LogError, Sums};
pub use keys::{KeyBounds, count_keys, has_key_before, key_stats, scan_file};
pub use projection::HiddenRows;
pub use scrub::{ScrubReport, check_file, scrub};
pub use seal::seal;
pub use slice::{SortCache, write_slice};
pub use sweep::{leave, sweep};
pub use tombstones::{TombstoneIndex, row_indexes};
pub use verify::{Damage, DatasetReport, verify_dataset};
