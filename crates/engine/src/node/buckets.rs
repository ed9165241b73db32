//! The facade's methods for buckets, their request log, and user objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_storage::{Copies, Failure, Health};
use alluvium_types::{BucketPlace, LogIndex, Role};
use bytes::Bytes;
use tokio::sync::oneshot;

use crate::api::{Caller, Written};
use crate::buckets::admin::{BucketAdmin, BucketInfo};
use crate::buckets::blobs::{BlobInfo, BlobRead, BlobStore, BlobWriter};
use crate::buckets::migration::Migrator;
use crate::buckets::request_log::RequestLog;
use crate::error::{Error, error_chain};
use crate::node::Node;
use crate::replica::Task;

/// The task that writes when somebody asks for it.
const TASK: &str = "bucket-errors-now";

impl Node {
    /// Sets the size of the disk cache of shared buckets, which is in the data directory and is kept
    /// across restarts. It is off until this is called; zero also empties it.
    ///
    /// # Errors
    /// If the cache's directory cannot be used. The node works without it, and raises an alarm.
    pub async fn set_disk_cache(&self, bytes: u64) -> Result<(), Error> {
        let set = self.replica().inventory.on_cache(move |cache| cache.set_limit(bytes)).await;
        self.parts.probes.cache_failure.send_replace(set.as_ref().err().map(|it| error_chain(it)));
        set
    }

    /// Sets whether the large writes that this node receives for shared buckets bypass the log,
    /// as they do by default. Rows in the log can be restored to any point between two backups.
    pub fn set_writes_by_reference(&self, is_on: bool) {
        let setting = &self.replica().inventory.writes_by_reference;
        setting.store(is_on, std::sync::atomic::Ordering::Relaxed);
    }

    /// Sets how long garbage collection waits for a silent learner while this node leads. The
    /// default is ten minutes.
    pub fn set_learner_timeout(&self, timeout: std::time::Duration) {
        self.replica().collector.learners.set(timeout);
    }

    pub(super) fn bucket_admin(&self) -> BucketAdmin {
        let (proposer, inventory, cx) = self.handles();
        BucketAdmin { proposer, inventory, cx }
    }

    fn blob_store(&self) -> BlobStore {
        let (proposer, inventory, cx) = self.handles();
        BlobStore { proposer, inventory, cx }
    }

    fn migrator(&self) -> Migrator {
        self.replica().migrator(self.proposer.clone())
    }

    /// Stores an object in a shared bucket, replacing any object of that name. It never falls back
    /// to another bucket.
    ///
    /// # Errors
    /// If the bucket is node-local, missing or unreachable, or the caller's precondition fails.
    pub async fn put_blob(
        &self,
        caller: &Caller,
        place: (&str, &str),
        bytes: Bytes,
    ) -> Result<Written, Error> {
        self.blob_store().put_blob(caller, place, bytes).await
    }

    /// Starts a streaming write of an object; otherwise like [`Node::put_blob`].
    ///
    /// # Errors
    /// If the bucket is node-local, missing or unreachable.
    pub async fn begin_blob(&self, place: (&str, &str)) -> Result<BlobWriter, Error> {
        self.blob_store().begin_blob(place).await
    }

    /// Deletes an object.
    ///
    /// # Errors
    /// [`Rejection::BlobNotFound`](alluvium_types::Rejection::BlobNotFound), or if the caller's
    /// precondition fails.
    pub async fn drop_blob(&self, caller: &Caller, place: (&str, &str)) -> Result<Written, Error> {
        self.blob_store().drop_blob(caller, place).await
    }

    /// Reads the latest version of an object, from its bucket or from its rescue copy.
    ///
    /// # Errors
    /// [`Rejection::BlobNotFound`](alluvium_types::Rejection::BlobNotFound), or the bucket's error
    /// if there is no copy either.
    pub async fn blob(&self, bucket: &str, name: &str) -> Result<BlobRead, Error> {
        self.blob_store().blob(bucket, name).await
    }

    /// Lists at most `limit` objects of a bucket in name order, starting after `after`.
    ///
    /// # Errors
    /// If the bucket does not exist.
    pub async fn blobs(
        &self,
        bucket: &str,
        after: &str,
        limit: usize,
    ) -> Result<(LogIndex, Vec<BlobInfo>), Error> {
        self.blob_store().blobs(bucket, after, limit).await
    }

    /// Moves a table's data files to another bucket while reads and writes continue. One log entry
    /// switches the location, also for time-travel reads. The old files are deleted once no reader
    /// uses them.
    ///
    /// The call is idempotent, so it uses no sequence number.
    ///
    /// # Errors
    /// If either bucket is unreachable and has no rescue copies;
    /// [`Rejection::NotMovable`](alluvium_types::Rejection::NotMovable) if the files of an earlier
    /// move are not deleted yet. Files already copied are kept for a day, and a retry on this node
    /// reuses them.
    pub async fn move_dataset(
        &self,
        caller: &Caller,
        name: &str,
        bucket: &str,
    ) -> Result<Written, Error> {
        self.migrator().move_dataset(caller, name, bucket).await
    }

    /// Sets or unsets the rescue bucket, which holds copies of the objects in all other buckets.
    /// Copies in a previous rescue bucket are left there.
    ///
    /// # Errors
    /// If the bucket is not in the catalog, or is unreachable.
    pub async fn set_rescue(&self, caller: &Caller, name: Option<&str>) -> Result<Written, Error> {
        self.bucket_admin().set_rescue(caller, name).await
    }

    /// Returns the progress of copying to the rescue bucket, or `None` if there is no rescue
    /// bucket.
    ///
    /// # Errors
    /// If the caller lacks the privilege.
    pub fn copies(&self) -> Result<Option<Copies>, Error> {
        self.bucket_admin().copies()
    }

    /// Adds a bucket for all members, or changes how one is reached. A bucket that is in use cannot
    /// change its location.
    ///
    /// This node probes the location first: it must not belong to another cluster, it must have the
    /// marker if the bucket already holds files, and the store must support conditional writes. The
    /// bucket of the cluster that this one was recovered from is also accepted; its marker keeps it
    /// read-only.
    ///
    /// # Errors
    /// [`Rejection::BucketExists`](alluvium_types::Rejection::BucketExists) if another location has
    /// the name and `replaces` is false, or the node's configuration has it;
    /// [`Rejection::BucketInUse`](alluvium_types::Rejection::BucketInUse); any error of the store.
    pub async fn put_bucket(
        &self,
        caller: &Caller,
        name: &str,
        place: BucketPlace,
        replaces: bool,
    ) -> Result<Written, Error> {
        self.bucket_admin().put_bucket(caller, name, place, replaces).await
    }

    /// Removes an empty bucket. Its marker stays, and an operator must delete it before another
    /// cluster can use the location. For a permanently lost bucket, use [`Node::give_up_bucket`].
    ///
    /// # Errors
    /// [`Rejection::BucketNotFound`](alluvium_types::Rejection::BucketNotFound) and
    /// [`Rejection::BucketInUse`](alluvium_types::Rejection::BucketInUse); [`Error::OwnBucket`] for
    /// the node-local bucket.
    pub async fn drop_bucket(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.bucket_admin().drop_bucket(caller, name).await
    }

    /// Lists the buckets in name order, and checks that each is reachable from this node.
    ///
    /// # Errors
    /// If the metadata cannot be read.
    pub async fn bucket_list(&self) -> Result<Vec<BucketInfo>, Error> {
        self.bucket_admin().bucket_list().await
    }

    /// Force-removes a permanently lost bucket, discarding its user objects, their rescue copies
    /// and its pending deletions. The bucket itself is not contacted. Returns the number of user
    /// objects discarded.
    ///
    /// A retry finds no such bucket, so the call uses no sequence number.
    ///
    /// # Errors
    /// [`Rejection::BucketInUse`](alluvium_types::Rejection::BucketInUse) if tables are in it: move
    /// them from their rescue copies or drop them first. Also
    /// [`Rejection::BucketProtected`](alluvium_types::Rejection::BucketProtected),
    /// [`Error::BucketNotFound`] and [`Error::OwnBucket`].
    pub async fn give_up_bucket(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        self.bucket_admin().give_up_bucket(caller, name).await
    }

    /// Returns this node's failed bucket requests, newest first, optionally only those of one
    /// bucket and not older than `since_ms` (Unix time in milliseconds).
    ///
    /// # Errors
    /// If the caller lacks the reader role on all tables.
    pub fn bucket_errors(
        &self,
        bucket: Option<&str>,
        since_ms: u64,
        limit: usize,
    ) -> Result<Vec<Failure>, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        let mut found = self.parts.request_log.journal().failures();
        found.retain(|failure| {
            since_ms <= failure.at_ms && bucket.is_none_or(|bucket| bucket == failure.bucket)
        });
        found.truncate(limit);
        Ok(found)
    }

    /// Writes buffered bucket errors to disk, as the node does every minute, and returns their
    /// number.
    ///
    /// # Errors
    /// If the caller is not an administrator, or the write fails.
    pub async fn flush_bucket_errors(&self) -> Result<u64, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        self.to_the_end(|log| async move { log.flush().await }).await
    }

    /// Merges the files of the bucket error log into one, and returns the number of errors in it.
    ///
    /// # Errors
    /// As [`Node::flush_bucket_errors`].
    pub async fn compact_bucket_errors(&self) -> Result<u64, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        self.to_the_end(|log| async move { log.compact().await }).await
    }

    /// Does something in a task of its own: whoever asked may leave, and a file is written all the same.
    async fn to_the_end<F>(&self, work: impl FnOnce(Arc<RequestLog>) -> F) -> Result<u64, Error>
    where
        F: Future<Output = Result<u64, Error>> + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let work = work(Arc::clone(&self.parts.request_log));
        self.spawn(Task::new(TASK, async move { drop(sender.send(work.await)) }));
        receiver.await.map_err(|_lost| Error::TaskFailed { task: TASK })?
    }

    /// Returns this node's request statistics per bucket for the last minutes, including the
    /// current one. Buckets without requests are omitted.
    ///
    /// # Errors
    /// If the caller lacks the reader role on all tables.
    pub fn bucket_health(&self, minutes: u64) -> Result<BTreeMap<String, Health>, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        Ok(self.parts.request_log.journal().health(minutes))
    }
}
