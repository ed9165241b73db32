//! Buckets: object storage for data files, with verified reads.
//!
//! A put is atomic, and durable when it returns ([`DurableLocal`]). An existing object is never
//! replaced with different content ([`Bucket::put_new`]). A read through [`VerifiedStore`] returns
//! bytes whose block hashes were checked, or an error that names the bucket, key and block. Data
//! files and object keys correspond one to one ([`DataFileName`]).
//!
//! The log decides which files exist, never a bucket listing. A failed existence check is an error
//! and is never treated as a missing object.
//!
//! | module | contents |
//! |---|---|
//! | [`layout`], [`bucket`] | object keys; puts and reads |
//! | [`durable_local`], [`s3`] | the backends |
//! | [`blocks`], [`verified`] | block hashes and verified reads |
//! | [`disk_cache`] | blocks of shared files on the local disk |
//! | [`rescue`] | fallback reads from the rescue bucket |
//! | [`retry`], [`journal`] | the retry policy; request counts and recent failures |
//! | [`fault_store`], [`suite`], [`fuzz`] | fault injection, conformance tests, fuzz entry points |

// The simulator has no buckets that are reached over a network, and links nothing of what reaches them.
#[cfg(simulation)]
extern crate plain_object_store as object_store;

pub mod blocks;
pub mod bucket;
pub mod disk_cache;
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

mod guarded;
#[cfg(not(simulation))]
mod key_file;
mod local_read;
mod local_root;
mod local_upload;
mod page_cache;
mod time;
mod watched;

pub use blocks::{BlockHasher, FileDigest};
pub use bucket::{Bucket, BucketConfig, BucketKind, Epoch, Opening, Put};
pub use disk_cache::{CacheUsage, DiskCache};
pub use durable_local::DurableLocal;
pub use error::{Error, KeyFault, Operation, Result};
pub use fault_store::{FaultCounts, FaultRates, FaultStore};
pub use guarded::Guard;
pub use identity::BucketIdentity;
pub use journal::{Failure, Health, Journal};
pub use layout::DataFileName;
pub use local_root::{Step, StepHook};
pub use rescue::{Copies, Outages, Rescue};
pub use retry::RetryPolicy;
pub use verified::{Registry, VerifiedFile, VerifiedStore};
