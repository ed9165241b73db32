//! The `DeleteObject` request, for stores that lack `DeleteObjects` (bulk delete).
//!
//! `object_store` sends only bulk deletes.

use std::sync::atomic::{AtomicBool, Ordering};

use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{Error, Result};

use super::settings::Settings;
use super::signed::{SignedClient, body_of};

/// Deletes objects one request at a time.
#[derive(Debug)]
pub(super) struct SingleDelete {
    client: SignedClient,
    has_succeeded: AtomicBool,
}

impl SingleDelete {
    /// Returns `None` for Amazon's own endpoints, which support bulk delete.
    pub(super) fn new(settings: &Settings, client: &AmazonS3) -> Option<Self> {
        let client = SignedClient::new(settings.bucket_url.clone()?, settings, client);
        Some(Self { client, has_succeeded: AtomicBool::new(false) })
    }

    /// Returns whether the store has accepted a single delete, so that bulk delete can be skipped.
    pub(super) fn has_succeeded(&self) -> bool {
        self.has_succeeded.load(Ordering::Relaxed)
    }

    /// Deletes the object with the full key `key`.
    pub(super) async fn delete(&self, key: &Path) -> Result<()> {
        let response = self.client.send("DELETE", key.as_ref(), &[]).await?;
        let status = response.status();
        if status.is_success() {
            self.has_succeeded.store(true, Ordering::Relaxed);
            return Ok(());
        }
        let body = body_of(response).await?;
        let body = String::from_utf8_lossy(&body);
        let source = format!("DELETE {key} returned {status}: {body}").into();
        let path = key.to_string();
        Err(match status.as_u16() {
            401 => Error::Unauthenticated { path, source },
            403 => Error::PermissionDenied { path, source },
            404 => Error::NotFound { path, source },
            _ => Error::Generic { store: "S3", source },
        })
    }
}
