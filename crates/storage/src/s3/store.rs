//! The S3 client under one prefix, with multipart puts and a fallback for bulk delete.
//!
//! Invariant: a put is split into parts only on a store that is known to honor its condition.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::{self, BoxStream, StreamExt as _};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::OnceCell;

use super::delete::SingleDelete;
use super::status::{is_outage, lacks_checksum};
use super::{multipart, read};
use crate::limits::{DELETE_BATCH_KEYS_MAX, SINGLE_PUT_BYTES_MAX};

/// See the module. Clones share what they have found out about the store.
#[derive(Clone)]
pub(super) struct S3Store {
    /// The client of `object_store`, which prepends `prefix` to each key.
    inner: Arc<dyn ObjectStore>,
    prefix: Path,
    builder: Arc<AmazonS3Builder>,
    /// The client for uploads once the store has demanded checksums, which other stores reject.
    with_checksums: Arc<OnceCell<Arc<dyn ObjectStore>>>,
    checksums_probed: Arc<OnceCell<()>>,
    single_delete: Option<Arc<SingleDelete>>,
    supports_multipart: Arc<OnceCell<bool>>,
}

impl S3Store {
    pub(super) fn new(
        client: AmazonS3,
        builder: AmazonS3Builder,
        prefix: Path,
        single_delete: Option<Arc<SingleDelete>>,
    ) -> Self {
        Self {
            inner: under(client, &prefix),
            builder: Arc::new(builder),
            with_checksums: Arc::default(),
            checksums_probed: Arc::default(),
            prefix,
            single_delete,
            supports_multipart: Arc::default(),
        }
    }

    fn uploader(&self) -> &dyn ObjectStore {
        self.with_checksums.get().unwrap_or(&self.inner).as_ref()
    }

    async fn upload(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let in_parts = SINGLE_PUT_BYTES_MAX < payload.content_length()
            && !matches!(options.mode, PutMode::Update(_))
            && self.supports_multipart().await?;
        match in_parts {
            true => multipart::upload(self.uploader(), location, payload.into(), options).await,
            false => self.uploader().put_opts(location, payload, options).await,
        }
    }

    async fn supports_multipart(&self) -> Result<bool> {
        let probe = || multipart::is_supported(self, self.uploader());
        self.supports_multipart.get_or_try_init(probe).await.copied()
    }

    async fn enable_checksums(&self) -> Result<()> {
        let builder = self.builder.as_ref().clone().with_checksum_algorithm(Checksum::SHA256);
        let build = || async { builder.build().map(|it| under(it, &self.prefix)) };
        self.with_checksums.get_or_try_init(build).await.map(drop)
    }

    /// Deletes `keys` in bulk, or one by one if the store refuses that. Stores that lack bulk
    /// delete report it with 400, 403, 404, 405 or 501, so every refusal counts.
    async fn delete_batch(self, keys: Vec<Result<Path>>) -> Vec<Result<Path>> {
        let keys: Vec<Path> = match keys.into_iter().collect() {
            Ok(keys) => keys,
            Err(error) => return vec![Err(error)],
        };
        let Some(single) = &self.single_delete else { return self.delete_in_bulk(keys).await };
        if !single.has_succeeded() {
            let results = self.delete_in_bulk(keys.clone()).await;
            if results.iter().all(|result| result.as_ref().err().is_none_or(is_outage)) {
                return results;
            }
        }
        let mut results = Vec::with_capacity(keys.len());
        for key in keys {
            let full_key: Path = self.prefix.parts().chain(key.parts()).collect();
            results.push(single.delete(&full_key).await.map(|()| key));
        }
        results
    }

    async fn delete_in_bulk(&self, keys: Vec<Path>) -> Vec<Result<Path>> {
        self.inner.delete_stream(stream::iter(keys).map(Ok).boxed()).collect().await
    }
}

fn under(client: AmazonS3, prefix: &Path) -> Arc<dyn ObjectStore> {
    match prefix.is_root() {
        true => Arc::new(client),
        false => Arc::new(PrefixStore::new(client, prefix.clone())),
    }
}

/// The builder holds the keys.
impl fmt::Debug for S3Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for S3Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

#[async_trait]
impl ObjectStore for S3Store {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        match self.upload(location, payload.clone(), options.clone()).await {
            Err(error) if lacks_checksum(&error) => {}
            result => return result,
        }
        self.enable_checksums().await?;
        self.upload(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        // The caller sends the parts, so a refused one cannot be sent again with a checksum.
        let probe = || async {
            let is_on = self.with_checksums.initialized();
            match !is_on && multipart::demands_checksums(self.inner.as_ref(), location).await? {
                true => self.enable_checksums().await,
                false => Ok(()),
            }
        };
        self.checksums_probed.get_or_try_init(probe).await?;
        self.uploader().put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        read::get(&self.inner, location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let batches = locations.chunks(DELETE_BATCH_KEYS_MAX);
        batches.then(move |keys| store.clone().delete_batch(keys)).flat_map(stream::iter).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
