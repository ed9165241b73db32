//! Data files: which exist here, writing and fetching them, and garbage collection.

mod assignment;
pub(crate) mod backfill;
pub(crate) mod by_reference;
pub(crate) mod candidates;
pub(crate) mod copies;
pub(crate) mod external_holds;
pub(crate) mod garbage_collector;
pub(crate) mod inventory;
pub(crate) mod jobs;
pub(crate) mod learner_timeout;
pub(crate) mod leases;
pub(crate) mod local_files;
pub(crate) mod materializer;
pub(crate) mod missing;
pub(crate) mod move_cleanup;
pub(crate) mod pending_moves;
pub(crate) mod quorum_wait;
pub(crate) mod seal_queue;
pub(crate) mod worker;
