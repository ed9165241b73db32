//! An object store that runs a check before each request that changes an object.
//!
//! Reads pass unchecked, and so do the marker and the epochs, on which the check depends.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions, Result,
};

use crate::layout::is_bookkeeping;

/// Fails if the bucket may not be changed.
pub type Guard = Arc<dyn Fn() -> BoxFuture<'static, crate::Result<()>> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct GuardedStore {
    pub(crate) inner: Arc<dyn ObjectStore>,
    pub(crate) guard: Guard,
}

impl GuardedStore {
    async fn check(&self, key: &Path) -> Result<()> {
        if is_bookkeeping(key) { Ok(()) } else { Ok((self.guard)().await?) }
    }
}

impl fmt::Debug for GuardedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.inner, f)
    }
}

impl fmt::Display for GuardedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

#[async_trait]
impl ObjectStore for GuardedStore {
    async fn put_opts(
        &self,
        key: &Path,
        payload: PutPayload,
        opts: PutOptions,
    ) -> Result<PutResult> {
        self.check(key).await?;
        self.inner.put_opts(key, payload, opts).await
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        opts: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.check(key).await?;
        self.inner.put_multipart_opts(key, opts).await
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        self.inner.get_opts(key, options).await
    }

    async fn get_ranges(&self, key: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.inner.get_ranges(key, ranges).await
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let this = self.clone();
        let checked = keys.and_then(move |key| {
            let this = this.clone();
            async move { this.check(&key).await.map(|()| key) }
        });
        self.inner.delete_stream(checked.boxed())
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.check(to).await?;
        self.inner.copy_opts(from, to, options).await
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        self.check(from).await?;
        self.inner.rename_opts(from, to, options).await
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;
    use crate::{Bucket, Epoch};

    #[test]
    fn a_failing_guard_stops_puts_and_deletes_but_no_read_and_no_epoch() {
        let (open, key) = (Bucket::in_memory("b"), Path::from("kept"));
        block_on(open.put_new(&key, "x".into())).expect("puts");
        let refusing = open.clone();
        let guard: Guard =
            Arc::new(move || Box::pin(std::future::ready(Err(refusing.superseded(1)))));
        let bucket = open.guarded_by(guard);
        block_on(bucket.put_new(&Path::from("new"), "x".into())).expect_err("it is guarded");
        assert!(!block_on(bucket.delete(&key)).expect_err("it is guarded").is_transient());
        assert_eq!(block_on(bucket.get(&key)).expect("reads"), Some("x".into()));
        let epoch = Epoch { number: 1, token: 2 };
        block_on(bucket.put_epoch(1, epoch)).expect("puts");
        assert_eq!(block_on(bucket.epoch(1)).expect("reads"), Some(epoch));
    }
}
