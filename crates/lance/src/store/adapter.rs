//! A table's store as the object store that Lance reads and writes.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use alluvium_storage::{BlockHasher, BucketKind};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use lance_object_store::path::Path;
use lance_object_store::{
    Attributes, CopyMode, CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode, PutMultipartOptions,
    PutOptions, PutPayload, PutResult, Result, UploadPart,
};
use url::Url;

use super::conversion::{STORE_NAME, lance_error, lance_meta, lance_path, own_path};
use super::{TableStore, checksum};

/// Returns the store in the form that Lance takes.
pub(crate) fn for_lance(store: &Arc<TableStore>) -> Arc<lance_io::object_store::ObjectStore> {
    // Lance merges reads that are closer than the gap.
    let (gap_bytes, reads_in_flight) = match store.bucket.kind() {
        BucketKind::PerNode => (8 * 1024, 8),
        BucketKind::Shared => (64 * 1024, 32),
    };
    // Lance uses only the scheme. It bypasses the store for `file`, and warns of an unknown one.
    let scheme = Url::parse("memory:///").expect("a valid URL");
    let (has_equal_parts, lists_in_order, retries) = (true, true, 0);
    Arc::new(lance_io::object_store::ObjectStore::new(
        Arc::new(Adapter(Arc::clone(store))),
        scheme,
        Some(gap_bytes),
        None,
        has_equal_parts,
        lists_in_order,
        reads_in_flight,
        retries,
        None,
    ))
}

#[derive(Debug)]
struct Adapter(Arc<TableStore>);

impl fmt::Display for Adapter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{STORE_NAME}({})", self.0.name.directory())
    }
}

fn not_implemented(operation: &str) -> Error {
    Error::NotImplemented { operation: operation.to_owned(), implementer: STORE_NAME.to_owned() }
}

fn written() -> PutResult {
    PutResult { e_tag: None, version: None, extensions: Default::default() }
}

#[async_trait]
impl ObjectStore for Adapter {
    async fn put_opts(
        &self,
        key: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if options.mode != PutMode::Overwrite {
            return Err(not_implemented("conditional put"));
        }
        self.0.put(&own_path(key), payload.into()).await.map_err(lance_error)?;
        Ok(written())
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        _options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let (store, key) = (Arc::clone(&self.0), own_path(key));
        let own = store.begin_write(&key).map_err(lance_error)?;
        let inner = store.bucket.upload_outside(&own).await.map_err(lance_error)?;
        Ok(Box::new(Upload { store, key, inner, hasher: checksum::hasher() }))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let key = &own_path(location);
        let size = self.0.len_bytes(key).await.map_err(lance_error)?;
        // The digest of a deleted object may still be cached.
        if options.head && self.0.bucket.head(key).await.map_err(lance_error)?.is_none() {
            return Err(Error::NotFound { path: key.to_string(), source: "it was deleted".into() });
        }
        let invalid = |source| Error::Generic { store: STORE_NAME, source: Box::new(source) };
        let range = options.range.map_or(Ok(0..size), |it| it.as_range(size)).map_err(invalid)?;
        let parts = match options.head {
            true => Vec::new(),
            false => self.0.read(key, std::slice::from_ref(&range)).await.map_err(lance_error)?,
        };
        let payload = GetResultPayload::Stream(stream::iter(parts).map(Ok).boxed());
        let (location, last_modified) = (location.clone(), Default::default());
        let meta = ObjectMeta { location, last_modified, size, e_tag: None, version: None };
        let (attributes, extensions) = (Attributes::default(), Default::default());
        Ok(GetResult { payload, meta, range, attributes, extensions })
    }

    async fn get_ranges(&self, key: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.0.read(&own_path(key), ranges).await.map_err(lance_error)
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = Arc::clone(&self.0);
        let delete = move |key: Path| {
            let store = Arc::clone(&store);
            async move {
                store.delete(&own_path(&key)).await.map_err(lance_error)?;
                Ok(key)
            }
        };
        keys.and_then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let bucket = self.0.bucket.clone();
        let prefix = prefix.map_or_else(|| self.0.name.directory(), own_path);
        let listed = async move {
            let objects = bucket.list_objects(&prefix).await.map_err(lance_error)?;
            Ok::<_, Error>(stream::iter(objects).map(lance_meta).map(Ok))
        };
        stream::once(listed).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let prefix = prefix.cloned().unwrap_or_else(|| lance_path(&self.0.name.directory()));
        let depth = prefix.parts().count() + 1;
        let listed = self.list(Some(&prefix)).try_collect::<Vec<_>>().await?;
        let (objects, nested): (Vec<_>, Vec<_>) =
            listed.into_iter().partition(|meta| meta.location.parts().count() == depth);
        let mut common_prefixes: Vec<Path> =
            nested.iter().map(|meta| meta.location.parts().take(depth).collect()).collect();
        common_prefixes.dedup();
        Ok(ListResult { common_prefixes, objects, extensions: Default::default() })
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        if options.mode != CopyMode::Overwrite {
            return Err(not_implemented("conditional copy"));
        }
        let object = self.get(from).await?.bytes().await?;
        self.0.put(&own_path(to), object).await.map_err(lance_error)
    }
}

/// A multipart upload that writes the object's digest once it is complete.
#[derive(Debug)]
struct Upload {
    store: Arc<TableStore>,
    key: object_store::path::Path,
    inner: Box<dyn object_store::MultipartUpload>,
    hasher: BlockHasher,
}

#[async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, payload: PutPayload) -> UploadPart {
        for chunk in &payload {
            self.hasher.update(chunk);
        }
        self.inner.put_part(payload.into_iter().collect()).map_err(lance_error).boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        self.inner.complete().await.map_err(lance_error)?;
        let digest = std::mem::take(&mut self.hasher).finish();
        self.store.finish_write(&self.key, digest).await.map_err(lance_error)?;
        Ok(written())
    }

    async fn abort(&mut self) -> Result<()> {
        self.inner.abort().await.map_err(lance_error)
    }
}
