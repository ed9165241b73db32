//! Buckets: where data files live, how they are named, and why a reader may believe their bytes.
//!
//! Guarantees: an object is put whole or not at all, and is durable when the put returns ([`DurableLocal`]);
//! an object that exists is never replaced by other bytes ([`Bucket::put_new`]); a reader behind
//! [`VerifiedStore`] sees bytes whose block hashes were checked, or an error that names the bucket, the key
//! and the block; one data file has one key and one key one data file ([`DataFileName`]).
//!
//! Does not: decide which files must exist, or read a listing to find out. The log decides; objects are a
//! cache of it. An error on a probe is an error, never "absent".
//!
//! In reading order: [`layout`] names objects, [`bucket`] puts and reads them, [`durable_local`] is the
//! local backend, [`blocks`] and [`verified`] check bytes, [`rescue`] reads copies, [`retry`] bounds how long a writer insists, [`journal`] notes what failed,
//! [`fault_store`] breaks a store on purpose and [`suite`] says what every store must do, and
//! [`fuzz`] is what the fuzz targets call.

// The simulator has no buckets that are reached over a network, and links nothing of what reaches them.
#[cfg(simulation)]
extern crate plain_object_store as object_store;

pub mod blocks;
pub mod bucket;
pub mod durable_local;
pub mod error;
pub mod fault_store;
#[cfg(not(simulation))]
pub mod fuzz;
pub mod identity;
pub mod journal;
pub mod layout;
pub mod limits;
pub mod patience;
#[cfg(not(simulation))]
pub mod place;
pub mod rescue;
pub mod retry;
#[cfg(not(simulation))]
pub mod s3;
pub mod suite;
pub mod verified;

#[cfg(not(simulation))]
mod key_file;
mod local_read;
mod local_root;
mod local_upload;
mod time;
mod watched;

pub use blocks::{BlockHasher, FileDigest};
pub use bucket::{Bucket, BucketConfig, BucketKind, Opening, Put};
pub use durable_local::DurableLocal;
pub use error::{Error, KeyFault, Operation, Result};
pub use fault_store::{FaultCounts, FaultRates, FaultStore};
pub use identity::BucketIdentity;
pub use journal::{Failure, Health, Journal};
pub use layout::DataFileName;
pub use local_root::{Step, StepHook};
pub use rescue::{Copies, Outages, Rescue};
pub use retry::RetryPolicy;
pub use verified::{Registry, VerifiedFile, VerifiedStore};
