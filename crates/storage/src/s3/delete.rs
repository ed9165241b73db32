//! The `DeleteObject` request, for stores that lack `DeleteObjects` (bulk delete).
//!
//! `object_store` sends only bulk deletes, so this request is built and signed here. Invariant: it
//! goes to the same endpoint, with the same credentials, as every other request of the client.

use std::sync::atomic::{AtomicBool, Ordering};

use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector as _, HttpRequest, HttpRequestBody, ReqwestConnector,
};
use object_store::path::Path;
use object_store::{Error, Result};
use tokio::sync::OnceCell;

use super::settings::Settings;
use super::status::is_retryable;
use crate::limits::{S3_BACKOFF_FIRST, S3_RETRIES_MAX};

/// Deletes objects one request at a time.
#[derive(Debug)]
pub(super) struct SingleDelete {
    bucket_url: String,
    region: String,
    /// `None` if requests are not signed.
    credentials: Option<AwsCredentialProvider>,
    is_requester_pays: bool,
    options: ClientOptions,
    /// Created on first use, because most stores never need it.
    client: OnceCell<HttpClient>,
    has_succeeded: AtomicBool,
}

impl SingleDelete {
    /// Returns `None` for Amazon's own endpoints, which support bulk delete.
    pub(super) fn new(settings: &Settings, client: &AmazonS3) -> Option<Self> {
        Some(Self {
            bucket_url: settings.bucket_url.clone()?,
            region: settings.region().to_owned(),
            credentials: settings.is_signed.then_some(client.credentials()).cloned(),
            is_requester_pays: settings.is_requester_pays,
            options: settings.client_options(),
            client: OnceCell::new(),
            has_succeeded: AtomicBool::new(false),
        })
    }

    /// Returns whether the store has accepted a single delete, so that bulk delete can be skipped.
    pub(super) fn has_succeeded(&self) -> bool {
        self.has_succeeded.load(Ordering::Relaxed)
    }

    /// Deletes the object with the full key `key`, and retries through a short outage.
    pub(super) async fn delete(&self, key: &Path) -> Result<()> {
        let connect = async || ReqwestConnector::default().connect(&self.options);
        let client = self.client.get_or_try_init(connect).await?;
        let mut retries = 0;
        let response = loop {
            let response = client.execute(self.request(key).await?).await;
            let is_final = response.as_ref().is_ok_and(|it| !is_retryable(it.status().as_u16()));
            if is_final || retries == S3_RETRIES_MAX {
                break response.map_err(generic)?;
            }
            crate::time::sleep(S3_BACKOFF_FIRST * (1 << retries)).await;
            retries += 1;
        };
        let status = response.status();
        if status.is_success() {
            self.has_succeeded.store(true, Ordering::Relaxed);
            return Ok(());
        }
        let body = response.into_body().bytes().await.map_err(generic)?;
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

    async fn request(&self, key: &Path) -> Result<HttpRequest> {
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.method_mut() = "DELETE".parse().expect("DELETE is an HTTP method");
        let uri = format!("{}/{}", self.bucket_url, encode(key));
        *request.uri_mut() = uri.parse().map_err(generic)?;
        if let Some(credentials) = &self.credentials {
            let credential = credentials.get_credential().await?;
            AwsAuthorizer::new(&credential, "s3", &self.region)
                .with_request_payer(self.is_requester_pays)
                .authorize(&mut request, None);
        }
        Ok(request)
    }
}

/// Percent-encodes a key as Signature Version 4 requires: all but `/` and unreserved characters.
fn encode(key: &Path) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    key.as_ref().bytes().map(encode).collect()
}

fn generic(source: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::Generic { store: "S3", source: Box::new(source) }
}
