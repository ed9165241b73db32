//! A bucket that reads some data files from another store, so that they need not be copied.
//!
//! All other reads, and every write, deletion and listing, go to the bucket itself. Nothing is
//! verified here: the readers of data files check each block against the log.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use alluvium_stdx::{Clock, Prng};
use alluvium_storage::Bucket;
use alluvium_wal::Storage;
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

use super::repository::retrying;
use crate::error::Error;
use crate::runtime::machine::Machine;

/// Data files that are read where they are.
#[derive(Debug, Clone)]
pub(super) struct Overlay {
    source: Arc<dyn ObjectStore>,
    /// The key of each file, and that of its object in `source`.
    keys: Arc<BTreeMap<Path, Path>>,
}

/// A machine whose local bucket has an overlay. It has no Lance library and no Ollama.
#[derive(Debug)]
pub(super) struct OverlaidMachine {
    pub(super) machine: Arc<dyn Machine>,
    pub(super) overlay: Overlay,
}

#[derive(Debug)]
struct OverlaidStore {
    own: Arc<dyn ObjectStore>,
    overlay: Overlay,
}

impl Overlay {
    pub(super) fn new(source: &Bucket) -> Self {
        Self { source: source.store(), keys: Arc::default() }
    }

    pub(super) fn insert(&mut self, key: Path, in_source: Path) {
        Arc::make_mut(&mut self.keys).insert(key, in_source);
    }

    pub(super) fn contains(&self, key: &Path) -> bool {
        self.keys.contains_key(key)
    }

    /// Returns `bucket` with the files that were inserted so far.
    pub(super) fn over(&self, bucket: &Bucket) -> Bucket {
        let store = OverlaidStore { own: bucket.store(), overlay: self.clone() };
        Bucket::over(bucket.name(), Arc::new(store), bucket.kind())
    }
}

impl Machine for OverlaidMachine {
    fn clock(&self) -> Arc<dyn Clock> {
        self.machine.clock()
    }

    fn prng(&self) -> Prng {
        self.machine.prng()
    }

    fn log_storage(&self, directory: &std::path::Path) -> std::io::Result<Arc<dyn Storage>> {
        self.machine.log_storage(directory)
    }

    fn bucket(&self, name: &str, root: &std::path::Path) -> Result<Bucket, Error> {
        Ok(self.overlay.over(&self.machine.bucket(name, root)?))
    }
}

impl fmt::Display for OverlaidStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with files of {}", self.own, self.overlay.source)
    }
}

#[async_trait]
impl ObjectStore for OverlaidStore {
    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        match self.overlay.keys.get(key) {
            Some(key) => retrying(self.overlay.source.get_opts(key, options)).await,
            None => self.own.get_opts(key, options).await,
        }
    }

    async fn get_ranges(&self, key: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        match self.overlay.keys.get(key) {
            Some(key) => retrying(self.overlay.source.get_ranges(key, ranges)).await,
            None => self.own.get_ranges(key, ranges).await,
        }
    }

    async fn put_opts(&self, key: &Path, bytes: PutPayload, opts: PutOptions) -> Result<PutResult> {
        self.own.put_opts(key, bytes, opts).await
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.own.put_multipart_opts(key, options).await
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.own.delete_stream(keys)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.own.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.own.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.own.copy_opts(from, to, options).await
    }
}
