//! The unchanged sources of `crates/materialize`, with simulated rows under the names of Arrow and
//! of the crates for rows and Parquet.
//!
//! Every module is the product's. Delta Lake tables are left out, because only other programs read
//! them.

#![forbid(unsafe_code)]
#![deny(missing_docs)]
#![expect(
    clippy::useless_conversion,
    clippy::needless_question_mark,
    reason = "errors of several crates are one here"
)]

extern crate alluvium_simulated_rows as alluvium_parquet;
extern crate alluvium_simulated_rows as alluvium_rows;
extern crate alluvium_simulated_rows as arrow;
extern crate alluvium_simulated_storage as alluvium_storage;
extern crate plain_object_store as object_store;

#[path = "../../../../crates/materialize/src/compact.rs"]
mod compact;
#[path = "../../../../crates/materialize/src/context.rs"]
mod context;
#[path = "../../../../crates/materialize/src/deltas.rs"]
mod deltas;
#[path = "../../../../crates/materialize/src/error.rs"]
mod error;
#[path = "../../../../crates/materialize/src/publish.rs"]
mod publish;
#[path = "../../../../crates/materialize/src/scrub.rs"]
mod scrub;
#[path = "../../../../crates/materialize/src/seal.rs"]
mod seal;
#[path = "../../../../crates/materialize/src/slice.rs"]
mod slice;
#[path = "../../../../crates/materialize/src/sweep.rs"]
mod sweep;
#[path = "../../../../crates/materialize/src/tombstones.rs"]
mod tombstones;
#[path = "../../../../crates/materialize/src/verify.rs"]
mod verify;

pub use alluvium_parquet::verify;
pub use compact::{compact, erase};
pub use context::{FileContext, LogSource, file_key, object_key, parquet_recipe, storage_digest};
pub use deltas::{read_delta, read_table_delta};
pub use error::{Error, LogError, Sums};
pub use scrub::{ScrubReport, check_file, scrub};
pub use seal::seal;
pub use slice::{SortCache, write_slice};
pub use sweep::{leave, sweep};
pub use tombstones::{TombstoneIndex, row_indexes};
pub use verify::{Damage, DatasetReport, verify_dataset};
