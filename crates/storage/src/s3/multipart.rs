//! Multipart uploads that keep put-if-absent.
//!
//! The condition (`If-None-Match: *`) goes on `CompleteMultipartUpload`. Some stores honor it on
//! `PutObject` and ignore it there, so [`is_supported`] must pass before [`upload`] is relied on.
//! Invariant: an upload that fails or is cancelled is aborted, because stores charge for its parts.

use alluvium_stdx::Prng;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::client::HttpRequest;
use object_store::path::Path;
use object_store::{
    Error, HeaderValue, MultipartUpload, ObjectStore, ObjectStoreExt as _, PutMode,
    PutMultipartOptions, PutOptions, PutResult, Result, UploadPart,
};

use super::status::{is_outage, lacks_checksum};
use crate::layout::trial_key;
use crate::limits::{PART_BYTES, PARTS_IN_FLIGHT_MAX};

tokio::task_local! {
    /// Whether the upload that this task is completing must not replace an object.
    static IS_CONDITIONAL: bool;
}

/// Adds the condition to `CompleteMultipartUpload`, for which `object_store` has no option.
pub(super) fn add_condition(request: &mut HttpRequest) {
    // The task may also request temporary credentials through this client.
    let is_completion = request.uri().query().is_some_and(|it| it.starts_with("uploadId="));
    if is_completion && IS_CONDITIONAL.try_with(|it| *it).unwrap_or(false) {
        // The request is already signed. Only `host` and `x-amz-*` headers have to be.
        request.headers_mut().insert("if-none-match", HeaderValue::from_static("*"));
    }
}

/// Uploads `bytes` in parts. With `PutMode::Create`, an existing object gives `AlreadyExists`.
pub(super) async fn upload(
    store: &dyn ObjectStore,
    key: &Path,
    bytes: Bytes,
    options: PutOptions,
) -> Result<PutResult> {
    let PutOptions { mode, tags, attributes, extensions } = options;
    assert!(!matches!(mode, PutMode::Update(_)), "a multipart upload cannot compare versions");
    let options = PutMultipartOptions { tags, attributes, extensions };
    let mut upload = Upload(Some(store.put_multipart_opts(key, options).await?));
    let result = upload.send(bytes, &mode).await;
    // The caller needs the error of the upload, not that of the abort.
    drop(upload.abort().await);
    match result {
        Err(Error::Precondition { path, source } | Error::NotModified { path, source }) => {
            Err(Error::AlreadyExists { path, source })
        }
        // The upload no longer exists: it expired, or it was completed and the response was lost.
        // A retry of the put finds out which.
        Err(Error::NotFound { source, .. }) => Err(Error::Generic { store: "S3", source }),
        result => result,
    }
}

/// Checks with a temporary object that the store completes a conditional upload, refuses a second
/// one for the same key, and lets this client abort it.
///
/// # Errors
/// When the result is unknown: the store is down, or it refuses other requests too.
pub(super) async fn is_supported(
    store: &dyn ObjectStore,
    uploader: &dyn ObjectStore,
) -> Result<bool> {
    let key = trial_key(Prng::from_machine().next_u64());
    let probed = probe(uploader, &key).await;
    match store.delete(&key).await {
        Ok(()) | Err(Error::NotFound { .. }) => {}
        Err(error) => return Err(error),
    }
    probed.or_else(
        |error| if is_outage(&error) || lacks_checksum(&error) { Err(error) } else { Ok(false) },
    )
}

async fn probe(store: &dyn ObjectStore, key: &Path) -> Result<bool> {
    let bytes = Bytes::from_static(b"probe");
    upload(store, key, bytes.clone(), PutMode::Create.into()).await?;
    let mut second = Upload(Some(store.put_multipart(key).await?));
    let result = second.send(bytes, &PutMode::Create).await;
    second.abort().await?;
    match result {
        Ok(_) => Ok(false),
        Err(Error::Precondition { .. } | Error::NotModified { .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Returns whether the store refuses a part of `key` that has no checksum. It creates no object.
pub(super) async fn demands_checksums(store: &dyn ObjectStore, key: &Path) -> Result<bool> {
    let mut trial = Upload(Some(store.put_multipart(key).await?));
    let sent = trial.0.as_mut().expect("it is open").put_part("probe".into()).await;
    // The client may lack the permission, which an upload that succeeds does not need.
    drop(trial.abort().await);
    match sent {
        Err(error) if lacks_checksum(&error) => Ok(true),
        sent => sent.map(|()| false),
    }
}

/// A multipart upload; `None` once it is completed or aborted. Dropping an open one aborts it.
struct Upload(Option<Box<dyn MultipartUpload>>);

impl Upload {
    async fn send(&mut self, mut bytes: Bytes, mode: &PutMode) -> Result<PutResult> {
        let upload = self.0.as_mut().expect("an upload is sent once");
        let mut parts: Vec<UploadPart> = Vec::new();
        while !bytes.is_empty() {
            parts.push(upload.put_part(bytes.split_to(PART_BYTES.min(bytes.len())).into()));
        }
        let sent = stream::iter(parts).buffer_unordered(PARTS_IN_FLIGHT_MAX).boxed();
        sent.try_collect::<()>().await?;
        let result = IS_CONDITIONAL.scope(*mode == PutMode::Create, upload.complete()).await?;
        self.0 = None;
        Ok(result)
    }

    /// Aborts the upload unless it was completed.
    async fn abort(&mut self) -> Result<()> {
        let Some(upload) = &mut self.0 else { return Ok(()) };
        let aborted = upload.abort().await;
        self.0 = None;
        match aborted {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

impl Drop for Upload {
    #[expect(clippy::disallowed_methods, reason = "a cancelled put has no task left to abort in")]
    fn drop(&mut self) {
        if let Some(mut upload) = self.0.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(async move { upload.abort().await });
        }
    }
}
