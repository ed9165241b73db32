//! An object store that serves pinned files from memory, exactly as the store below would.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::ready;
use futures::stream::{self, BoxStream};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

use alluvium_storage::VerifiedStore;

use super::PinnedFile;

/// The store of one bucket for one query.
pub struct PinnedStore {
    store: VerifiedStore,
    // Planning fills it, reads look a key up; never held while a file is read.
    files: Mutex<BTreeMap<Path, Arc<PinnedFile>>>,
}

impl PinnedStore {
    /// Returns a store without pinned files.
    pub fn new(store: VerifiedStore) -> Self {
        Self { store, files: Mutex::default() }
    }

    /// Has a file read from memory.
    pub fn pin(&self, key: Path, file: Arc<PinnedFile>) {
        self.files.lock().unwrap_or_else(PoisonError::into_inner).insert(key, file);
    }

    fn pinned(&self, key: &Path) -> Option<Arc<PinnedFile>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner).get(key).map(Arc::clone)
    }

    /// Returns a file that is in memory now.
    fn held(&self, key: &Path) -> Option<Bytes> {
        self.pinned(key)?.bytes(&self.store, key)
    }
}

fn part(whole: &Bytes, range: &Range<u64>) -> Bytes {
    let place = |at: u64| usize::try_from(at).expect("a place in memory");
    whole.slice(place(range.start)..place(range.end))
}

impl fmt::Debug for PinnedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PinnedStore")
    }
}

impl fmt::Display for PinnedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PinnedStore({})", self.store)
    }
}

#[async_trait]
impl ObjectStore for PinnedStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if options.head {
            return self.store.get_opts(location, options).await;
        }
        let Some(whole) = self.held(location) else {
            return self.store.get_opts(location, options).await;
        };
        // The store below says what it would answer, and reads nothing for that.
        let told = GetOptions { head: true, ..options };
        let mut answer = self.store.get_opts(location, told).await?;
        let bytes = part(&whole, &answer.range);
        answer.payload = GetResultPayload::Stream(stream::once(ready(Ok(bytes))).boxed());
        Ok(answer)
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let fit = |whole: &Bytes| {
            let len_bytes = whole.len() as u64;
            ranges.iter().all(|range| range.start <= range.end && range.end <= len_bytes)
        };
        match self.held(location) {
            Some(whole) if fit(&whole) => {
                Ok(ranges.iter().map(|range| part(&whole, range)).collect())
            }
            // It also says what is wrong with them.
            Some(_) | None => self.store.get_ranges(location, ranges).await,
        }
    }

    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.store.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.store.put_multipart_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.store.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.store.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.store.copy_opts(from, to, options).await
    }
}
