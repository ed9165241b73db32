//! Requests that `object_store` has no method for.
//!
//! Invariant: they go to the same endpoint, with the same credentials, as every other request of
//! the client.

use bytes::Bytes;
use object_store::ClientOptions;
use object_store::aws::{AmazonS3, AwsAuthorizer, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector as _, HttpRequest, HttpRequestBody, HttpResponse,
};
use object_store::{Error, Result};
use tokio::sync::OnceCell;

use super::settings::Settings;
use super::transport::Connector;

/// Signs and sends requests without a body.
#[derive(Debug)]
pub(super) struct SignedClient {
    bucket_url: String,
    region: String,
    /// `None` if requests are not signed.
    credentials: Option<AwsCredentialProvider>,
    is_requester_pays: bool,
    options: ClientOptions,
    /// Created on first use, because most stores never need it.
    client: OnceCell<HttpClient>,
}

impl SignedClient {
    pub(super) fn new(bucket_url: String, settings: &Settings, client: &AmazonS3) -> Self {
        Self {
            bucket_url,
            region: settings.region().to_owned(),
            credentials: settings.is_signed.then_some(client.credentials()).cloned(),
            is_requester_pays: settings.is_requester_pays,
            options: settings.client_options(),
            client: OnceCell::new(),
        }
    }

    /// Sends a request. `key` is a full key, or empty for the bucket.
    pub(super) async fn send(
        &self,
        method: &str,
        key: &str,
        query: &[(&str, &str)],
    ) -> Result<HttpResponse> {
        let connect = async || Connector.connect(&self.options);
        let client = self.client.get_or_try_init(connect).await?;
        client.execute(self.request(method, key, query).await?).await.map_err(generic)
    }

    async fn request(
        &self,
        method: &str,
        key: &str,
        query: &[(&str, &str)],
    ) -> Result<HttpRequest> {
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.method_mut() = method.parse().map_err(generic)?;
        let mut uri = self.bucket_url.clone();
        if !key.is_empty() {
            uri = format!("{uri}/{}", encode(key, b"/"));
        }
        for (nth, (name, value)) in query.iter().enumerate() {
            uri = format!("{uri}{}{name}={}", if nth == 0 { '?' } else { '&' }, encode(value, b""));
        }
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

pub(super) async fn body_of(response: HttpResponse) -> Result<Bytes> {
    response.into_body().bytes().await.map_err(generic)
}

/// Percent-encodes as Signature Version 4 requires: all but `kept` and unreserved characters.
fn encode(text: &str, kept: &[u8]) -> String {
    let is_plain =
        |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) || kept.contains(&byte);
    let encode = |byte: u8| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

fn generic(source: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::Generic { store: "S3", source: Box::new(source) }
}
