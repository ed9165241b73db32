//! A file at an HTTP URL: read with GET, and written with PUT.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use alluvium_export::Existing;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, IF_NONE_MATCH};
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Error, StatusCode, Url};

use super::{Cause, exists, failed};
use crate::failure::Failure;

/// How long a server may be silent.
const TIMEOUT: Duration = Duration::from_secs(60);
/// An upload times out if it is slower than this.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 32 * 1024;

pub(crate) struct Resource(Url);

impl Resource {
    pub(super) fn new(url: &str) -> Result<Self, Failure> {
        Url::parse(url).map(Self).map_err(|error| Failure::usage(format!("invalid URL: {error}")))
    }

    pub(crate) fn name(&self) -> String {
        self.0.origin().ascii_serialization() + self.0.path()
    }

    fn client(&self) -> ClientBuilder {
        let client = Client::builder().user_agent(concat!("alluvium/", env!("CARGO_PKG_VERSION")));
        // A redirect must neither leave TLS nor learn the query.
        client.https_only(self.0.scheme() == "https").referer(false).connect_timeout(TIMEOUT)
    }

    /// Copies the file. A web page, such as a login form, is refused unless the format is known.
    pub(crate) async fn download(&self, mut copy: File, has_format: bool) -> Result<(), Failure> {
        let copied = async {
            let request = self.client().read_timeout(TIMEOUT).build()?.get(self.0.clone());
            let mut response = match request.send().await {
                // Its cause has the whole URL.
                Err(error) if error.is_redirect() => {
                    return Err("it redirects too often, or away from HTTPS".into());
                }
                sent => sent.map_err(Error::without_url)?,
            };
            if response.status() != StatusCode::OK {
                return Err(format!("the server returned {}", response.status()).into());
            }
            let media_type = response.headers().get(CONTENT_TYPE);
            if !has_format && media_type.is_some_and(|it| it.as_bytes().starts_with(b"text/html")) {
                return Err("it is a web page; use the URL of the raw file, or --format".into());
            }
            while let Some(chunk) = response.chunk().await.map_err(Error::without_url)? {
                copy.write_all(&chunk)?;
            }
            Ok::<_, Cause>(())
        };
        copied.await.map_err(|cause| failed("download", &self.name(), cause))
    }

    pub(super) async fn upload(&self, path: &Path, existing: Existing) -> Result<(), Failure> {
        let sent = async {
            let (bytes, file) = (path.metadata()?.len(), tokio::fs::File::open(path).await?);
            // A redirect may turn the request into a GET, whose success means nothing.
            let mut request = self.client().redirect(Policy::none()).build()?.put(self.0.clone());
            if existing == Existing::Refuse {
                request = request.header(IF_NONE_MATCH, "*");
            }
            let timeout = TIMEOUT + Duration::from_secs(bytes / UPLOAD_BYTES_PER_SECOND_MIN);
            let request = request.timeout(timeout).header(CONTENT_LENGTH, bytes).body(file);
            Ok::<_, Cause>(request.send().await.map_err(Error::without_url)?.status())
        };
        match sent.await.map_err(|cause| failed("upload", &self.name(), cause))? {
            status if status.is_success() => Ok(()),
            StatusCode::PRECONDITION_FAILED => Err(exists(&self.name())),
            status => Err(failed("upload", &self.name(), format!("the server returned {status}"))),
        }
    }
}
