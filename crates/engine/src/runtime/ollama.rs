//! The connection to an Ollama server, which a machine provides. `search` makes the calls.

use std::time::Duration;

use reqwest::{Client, Url};

use crate::error::{Error, SearchFault};

/// The Ollama server that embeds texts for a node. Clones share their connections.
#[derive(Debug, Clone)]
pub struct Ollama {
    pub(crate) client: Client,
    /// Without a trailing slash.
    pub(crate) url: String,
    pub(crate) timeout: Duration,
}

impl Ollama {
    /// Returns a client of the server at `url`, without contacting it. `timeout` limits each
    /// request. Proxy variables are ignored, and redirects are not followed.
    ///
    /// # Errors
    /// If the URL is not a plain `http` or `https` URL, or the timeout is zero.
    pub fn new(url: &str, timeout: Duration) -> Result<Self, Error> {
        let invalid = |reason: &str| SearchFault::OllamaSetting { reason: reason.to_owned() };
        let is_http = |url: &Url| matches!(url.scheme(), "http" | "https");
        let Some(url) = Url::parse(url).ok().filter(is_http) else {
            return Err(
                invalid("the URL must have the form http://HOST:PORT or https://HOST").into()
            );
        };
        // Errors show the URL to every client.
        let has_credentials = !url.username().is_empty() || url.password().is_some();
        if has_credentials || url.query().is_some() || url.fragment().is_some() {
            return Err(invalid("the URL cannot have credentials, a query or a fragment").into());
        }
        if timeout.is_zero() {
            return Err(invalid("the timeout must be above zero").into());
        }
        let client = Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .tls_built_in_root_certs(url.scheme() == "https")
            .timeout(timeout)
            .build()
            .map_err(|error| invalid(&root_cause(&error)))?;
        Ok(Self { client, url: url.as_str().trim_end_matches('/').to_owned(), timeout })
    }
}

pub(crate) fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
