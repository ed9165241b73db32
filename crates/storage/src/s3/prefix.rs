//! The choice between the literal and the percent-encoded spelling of a prefix.
//!
//! A new bucket uses the prefix as it is written (`my data`). Earlier versions know only the encoded
//! spelling (`my%20data`), and their buckets stay there. The marker key under the encoded prefix
//! decides for both: it holds either the identity marker of such a bucket or a [`REDIRECT`], and
//! both are written with put-if-absent.
//!
//! Invariant: nothing but a trial object is put under the literal prefix before the redirect
//! exists. An earlier version takes the redirect for a damaged marker and refuses to write, so the
//! members of a cluster cannot fill two prefixes.

use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

use async_trait::async_trait;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt as _, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, Result,
};

use super::status::status_of;
use crate::layout::marker_key;

/// The content of the redirect. It is a stored format and must not change.
const REDIRECT: &str = "This Alluvium bucket is stored under the same prefix without percent-encoding.\n\
    Do not delete this object. Upgrade any node that reports it as a damaged marker.\n";
/// The keys of the temporary objects that check a store begin with this.
const TRIAL_KEYS: &str = "_alluvium/trial-";

type Store = Arc<dyn ObjectStore>;

/// Forwards each request to the prefix that the bucket uses.
#[derive(Debug, Clone)]
pub(super) struct PrefixResolver {
    literal: Store,
    encoded: Store,
    /// The result of the last lookup; `None` while the bucket is unused.
    resolved: Arc<RwLock<Option<Store>>>,
}

impl PrefixResolver {
    pub(super) fn new(literal: Store, encoded: Store) -> Self {
        Self { literal, encoded, resolved: Arc::default() }
    }

    /// Returns the store for a request that adds no data. It writes nothing.
    async fn for_read(&self, key: Option<&Path>) -> Result<Store> {
        Ok(self.resolve(key).await?.unwrap_or_else(|| Arc::clone(&self.literal)))
    }

    /// Returns the store to put `key` into. In an unused bucket it writes the redirect first.
    async fn for_write(&self, key: &Path) -> Result<Store> {
        if is_trial(key) {
            return self.for_read(Some(key)).await;
        }
        if let Some(store) = self.resolve(Some(key)).await? {
            return Ok(store);
        }
        match self.encoded.put_opts(&marker_key(), REDIRECT.into(), PutMode::Create.into()).await {
            Ok(_) | Err(Error::AlreadyExists { .. }) => {}
            Err(error) => return Err(error),
        }
        self.resolve(Some(&marker_key())).await?.ok_or_else(|| Error::Generic {
            store: "S3",
            source: "another node is claiming the bucket; retry later".into(),
        })
    }

    /// A request for the marker repeats the lookup, because the bucket may have been emptied.
    async fn resolve(&self, key: Option<&Path>) -> Result<Option<Store>> {
        let cached = self.resolved.read().unwrap_or_else(PoisonError::into_inner).clone();
        if cached.is_some() && key != Some(&marker_key()) {
            return Ok(cached);
        }
        let found = self.look_up().await?.cloned();
        self.resolved.write().unwrap_or_else(PoisonError::into_inner).clone_from(&found);
        Ok(found)
    }

    async fn look_up(&self) -> Result<Option<&Store>> {
        match self.encoded.get(&marker_key()).await {
            Ok(marker) => {
                let is_redirect = marker.bytes().await? == REDIRECT;
                Ok(Some(if is_redirect { &self.literal } else { &self.encoded }))
            }
            Err(Error::NotFound { .. }) => {
                Ok(self.has_encoded_data().await?.then_some(&self.encoded))
            }
            Err(error) => Err(error),
        }
    }

    /// Finds a bucket under the encoded prefix that has lost its marker, or never had one.
    async fn has_encoded_data(&self) -> Result<bool> {
        let mut objects = self.encoded.list(None);
        loop {
            match objects.try_next().await {
                // A marker here was put after the lookup, and may be a redirect.
                Ok(Some(meta)) if is_trial(&meta.location) || meta.location == marker_key() => {}
                Ok(found) => return Ok(found.is_some()),
                // The S3 bucket does not exist. The caller's own request reports that.
                Err(error) if status_of(&error) == Some(404) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
    }
}

fn is_trial(key: &Path) -> bool {
    key.as_ref().starts_with(TRIAL_KEYS)
}

impl fmt::Display for PrefixResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.literal, f)
    }
}

#[async_trait]
impl ObjectStore for PrefixResolver {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.for_write(location).await?.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.for_write(location).await?.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.for_read(Some(location)).await?.get_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let this = self.clone();
        let deleted =
            async move { this.for_read(None).await.map(|it| it.delete_stream(locations)) };
        stream::once(deleted).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let (this, prefix) = (self.clone(), prefix.cloned());
        let listed = async move { this.for_read(None).await.map(|it| it.list(prefix.as_ref())) };
        stream::once(listed).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.for_read(None).await?.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.for_write(to).await?.copy_opts(from, to, options).await
    }
}
