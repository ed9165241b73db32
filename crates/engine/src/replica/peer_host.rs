//! The handler of the peer calls that go beyond Raft: forwarded commands, reports, and file reads.
//!
//! It holds no [`Context`](crate::context::Context), so a connection that outlives the node does
//! not keep the data directory locked.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_metastore::RocksStore;
use alluvium_peer::{FileParts, Host, NotAdmitted};
use alluvium_raft::AppliedState;
use alluvium_state_machine::catalog;
use alluvium_storage::Bucket;
use alluvium_types::codec::FORMAT_VERSION;
use alluvium_types::{Entry, ErrorKind, LogIndex};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use object_store::path::Path as ObjectPath;
use tokio::sync::watch;

use crate::clock::NodeClock;
use crate::cluster::digest_check::Digests;
use crate::cluster::membership::ClientUrls;
use crate::files::garbage_collector::SweepReports;
use crate::files::jobs::FileJobs;
use crate::log::backpressure::{Backpressure, carries_rows};
use crate::log::format::Formats;
use crate::store::bucket_registry::BucketRegistry;

/// What peers ask of this node.
#[derive(Debug)]
pub(crate) struct PeerHost {
    pub(crate) backpressure: Arc<Backpressure>,
    pub(crate) health: watch::Receiver<Bytes>,
    pub(crate) buckets: BucketRegistry,
    pub(crate) reports: Arc<SweepReports>,
    pub(crate) digests: Arc<Digests>,
    pub(crate) client_urls: Arc<ClientUrls>,
    pub(crate) formats: Arc<Formats>,
    pub(crate) store: Arc<RocksStore>,
    pub(crate) jobs: Arc<FileJobs>,
    pub(crate) clock: Arc<NodeClock>,
}

impl Host for PeerHost {
    fn admit(&self, entry: Entry) -> Result<Entry, NotAdmitted> {
        let mut envelope = entry.envelope().map_err(|_no| NotAdmitted::NotACommand)?;
        let kind = envelope.command.kind();
        self.backpressure.check(kind).map_err(|error| {
            match error.kind() == ErrorKind::StorageFull {
                true => NotAdmitted::Full(error.to_string()),
                false => NotAdmitted::NotNow(error.to_string()),
            }
        })?;
        if !self.clock.may_stamp() || (carries_rows(kind) && self.backpressure.is_behind()) {
            return Err(NotAdmitted::Busy);
        }
        // One clock stamps: another node's that is ahead would end everybody's sessions.
        envelope.proposed_at_ms = self.clock.stamp_ms();
        Entry::command(&envelope, &entry.body()).map_err(|_no| NotAdmitted::NotACommand)
    }

    fn required_format(&self) -> u16 {
        // If it cannot be read, only a node that reads everything is safe.
        catalog::format(self.store.as_ref()).unwrap_or(FORMAT_VERSION).max(self.formats.raising())
    }

    fn refuses_writes(&self) -> bool {
        self.backpressure.refuses_writes()
    }

    fn health(&self) -> Bytes {
        self.health.borrow().clone()
    }

    fn wall_ms(&self) -> Option<u64> {
        Some(self.clock.machine_ms())
    }

    fn reported(&self, node: u64, swept: LogIndex) {
        self.reports.record(node, swept);
        self.jobs.wake();
    }

    fn compared(&self, node: u64, checkpoint: AppliedState) {
        self.digests.record(node, checkpoint);
    }

    fn client_doors(&self, node: u64, url: Option<String>) -> BTreeMap<u64, String> {
        self.client_urls.record(url.map(|url| (node, url)));
        self.client_urls.all()
    }

    fn open_file<'a>(
        &'a self,
        bucket: &'a str,
        key: &'a str,
        part: u64,
    ) -> BoxFuture<'a, Result<Option<FileParts>, String>> {
        let (bucket, key) = (self.buckets.get(bucket), ObjectPath::parse(key));
        async move {
            let bucket = bucket.map_err(|error| error.to_string())?;
            let key = key.map_err(|error| error.to_string())?;
            let found = bucket.head(&key).await.map_err(|error| error.to_string())?;
            Ok(found.map(|found| parts_of(bucket, key, found.size, part)))
        }
        .boxed()
    }
}

/// Reads an object from its first byte to its last, a part at a time.
pub fn parts_of(bucket: Bucket, key: ObjectPath, size: u64, part: u64) -> FileParts {
    assert!(0 < part, "parts without bytes would never end");
    let starts = stream::iter((0..size.div_ceil(part)).map(move |nth| nth * part));
    let read = move |start: u64| {
        let (bucket, key) = (bucket.clone(), key.clone());
        let range = start..size.min(start + part);
        async move { bucket.get_part(&key, range).await.map_err(|error| error.to_string()) }
    };
    starts.then(read).boxed()
}
