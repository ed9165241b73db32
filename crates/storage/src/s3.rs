//! The client for Amazon S3 and compatible object stores.
//!
//! Must not print a credential. Invariant: a put-if-absent is conditional at the server
//! (`If-None-Match: *`), also in a multipart upload, so two writers cannot both succeed.

mod delete;
mod hidden;
mod listing;
mod multipart;
mod prefix;
mod read;
mod settings;
mod signed;
mod status;
mod store;
mod transport;
mod xml;

use std::sync::Arc;

use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{ObjectStore, RetryConfig};
use url::Url;

use self::delete::SingleDelete;
use self::prefix::PrefixResolver;
use self::settings::Settings;
use self::signed::SignedClient;
use self::store::S3Store;
use self::transport::Connector;
use crate::error::{Error, Result};
use crate::key_file::KeyFile;

pub use self::hidden::{HiddenKind, HiddenObject, HiddenObjects};
pub use self::listing::with_complete_listings;

/// Opens the store at `s3://BUCKET[/PREFIX]`. No request is sent until the store is used.
///
/// `variables` has the settings under the names of the AWS environment variables:
/// `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_REGION`, `AWS_ENDPOINT_URL_S3`,
/// `AWS_ENDPOINT_URL`, `AWS_ALLOW_HTTP` and others. Without keys, the client uses the role of the
/// machine or container. It retries failed requests, and resumes reads that are cut off.
///
/// # Errors
/// `Url` when the URL is not of that form or a variable is invalid. The message names the variable.
pub fn open(
    url: &str,
    variables: impl IntoIterator<Item = (String, String)>,
) -> Result<Arc<dyn ObjectStore>> {
    open_with_keys(url, variables, None)
}

/// As [`open`], but reads the keys from `key_file` (lines of `NAME=VALUE`) for each request.
///
/// # Errors
/// As [`open`]. An invalid key file is reported when the store is used.
pub fn open_with_keys(
    url: &str,
    variables: impl IntoIterator<Item = (String, String)>,
    key_file: Option<&std::path::Path>,
) -> Result<Arc<dyn ObjectStore>> {
    let Client { address, settings, builder, client } = Client::new(url, variables, key_file)?;
    let Address { literal, encoded, .. } = address;
    let single_delete = SingleDelete::new(&settings, &client).map(Arc::new);
    let at = |prefix| {
        Arc::new(S3Store::new(client.clone(), builder.clone(), prefix, single_delete.clone()))
    };
    if literal == encoded {
        return Ok(at(literal));
    }
    Ok(Arc::new(PrefixResolver::new(at(literal), at(encoded))))
}

/// As [`open_with_keys`], for what the bucket `name` keeps beside its current objects.
///
/// # Errors
/// As [`open`].
pub fn open_hidden(
    name: &str,
    url: &str,
    variables: impl IntoIterator<Item = (String, String)>,
    key_file: Option<&std::path::Path>,
) -> Result<HiddenObjects> {
    let Client { address, settings, client, .. } = Client::new(url, variables, key_file)?;
    let of_amazon = || format!("https://s3.{}.amazonaws.com/{}", settings.region(), address.bucket);
    let bucket_url = settings.bucket_url.clone().unwrap_or_else(of_amazon);
    let mut prefixes = vec![address.literal, address.encoded];
    prefixes.dedup();
    let client = SignedClient::new(bucket_url, &settings, &client);
    Ok(HiddenObjects { name: name.to_owned(), client, prefixes })
}

/// The client of `object_store`, and what it was built from.
struct Client {
    address: Address,
    settings: Settings,
    builder: AmazonS3Builder,
    client: AmazonS3,
}

impl Client {
    fn new(
        url: &str,
        variables: impl IntoIterator<Item = (String, String)>,
        key_file: Option<&std::path::Path>,
    ) -> Result<Self> {
        let address = Address::parse(url)?;
        let refused = |reason| Error::Url { url: url.to_owned(), reason };
        let settings =
            Settings::read(variables, &address.bucket, key_file.is_some()).map_err(refused)?;
        // The transport retries.
        let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        let mut builder = settings
            .builder()
            .with_bucket_name(&address.bucket)
            .with_retry(retry)
            .with_http_connector(Connector);
        if let Some(path) = key_file {
            builder = builder.with_credentials(Arc::new(KeyFile::new(path)));
        }
        let client = builder.clone().build().map_err(|error| refused(settings.explain(&error)))?;
        Ok(Self { address, settings, builder, client })
    }
}

/// The parts of `s3://BUCKET[/PREFIX]`.
struct Address {
    bucket: String,
    /// The prefix as it is written.
    literal: Path,
    /// The prefix as the path of a URL, with spaces and non-ASCII characters percent-encoded.
    encoded: Path,
}

impl Address {
    fn parse(url: &str) -> Result<Self> {
        let (address, more) = url.split_at(url.find(['?', '#']).unwrap_or(url.len()));
        if let Some((_, behind)) = url.rsplit_once('@') {
            // What precedes the `@` may be a password, so the error leaves it out.
            let behind = if more.is_empty() { behind } else { "..." };
            let reason = "the URL must not contain credentials".to_owned();
            return Err(Error::Url { url: format!("...@{behind}"), reason });
        }
        let refused =
            |reason: &str| Error::Url { url: address.to_owned(), reason: reason.to_owned() };
        if !more.is_empty() {
            // Other programs take keys in the query, so the error leaves it out.
            return Err(refused("the URL must not have a query or a fragment"));
        }
        let parse = |url: &str| Url::parse(url).map_err(|error| refused(&error.to_string()));
        let parsed = parse(url)?;
        if parsed.scheme() != "s3" {
            return Err(refused("the URL must begin with s3://"));
        }
        if parsed.port().is_some() {
            return Err(refused("the URL must not have a port"));
        }
        let bucket = parsed.host_str().filter(|host| !host.is_empty());
        let bucket = bucket.ok_or_else(|| refused("the URL has no bucket name"))?.to_owned();
        let invalid = |error: object_store::path::Error| refused(&error.to_string());
        let encoded = Path::parse(parsed.path()).map_err(invalid)?;
        let literal = Path::from_url_path(parse(&escape_percent(url))?.path()).map_err(invalid)?;
        Ok(Self { bucket, literal, encoded })
    }
}

/// Escapes each `%`, so that decoding the parsed URL undoes only what the parser encoded. Dot
/// segments such as `%2e%2e` are left for the parser to resolve, as the check for nested buckets
/// resolves them.
fn escape_percent(url: &str) -> String {
    let escape = |segment: &str| match segment.to_ascii_lowercase().replace("%2e", ".").as_str() {
        "." | ".." => segment.to_owned(),
        _ => segment.replace('%', "%25"),
    };
    url.split('/').map(escape).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(more: &[(&str, &str)]) -> Vec<(String, String)> {
        let some = [
            ("AWS_REGION", "eu-west-1"),
            ("AWS_ACCESS_KEY_ID", "somebody"),
            ("AWS_SECRET_ACCESS_KEY", "hush-hush"),
        ];
        let all = some.iter().chain(more);
        all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn an_address_of_a_bucket_is_taken_and_every_other_one_is_refused_with_its_reason() {
        for url in ["s3://bucket", "s3://bucket/", "s3://bucket/a/b", "s3://my.bucket-1/x"] {
            open(url, variables(&[])).expect(url);
        }
        for (url, reason) in [
            ("bucket", "relative URL"),
            ("https://bucket", "must begin with s3://"),
            ("s3://", "no bucket name"),
            ("s3:///a", "no bucket name"),
            ("s3://bucket:90/x", "must not have a port"),
        ] {
            let error = open(url, variables(&[])).expect_err(url).to_string();
            assert!(error.contains(reason) && error.contains(url), "{error}");
        }
    }

    #[test]
    fn no_error_shows_a_credential() {
        for url in [
            "s3://me:hush-hush@bucket",
            "s3://me:hush/hush@bucket",
            "me:hush@bucket",
            "s3://bucket/a?s3_access_key_id=me&s3_secret_access_key=hush",
            "s3://bucket#hush",
            "s3://bucket?of=me@home&key=hush",
            "s3://me:hu?hush@bucket",
        ] {
            let error = open(url, variables(&[])).expect_err("refused");
            assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
        }
        let plain = variables(&[("AWS_ENDPOINT_URL", "http://127.0.0.1:1")]);
        let error = open("s3://bucket", plain).expect_err("refused");
        assert!(error.to_string().contains("AWS_ALLOW_HTTP"), "{error}");
        assert!(!format!("{error} {error:?}").contains("hush"), "{error:?}");
        let plain = [("AWS_ENDPOINT_URL", "http://127.0.0.1:1"), ("AWS_ALLOW_HTTP", "true")];
        let store = open("s3://bucket", variables(&plain)).expect("allowed");
        assert!(!format!("{store} {store:?}").contains("hush"), "a store shows its key");
    }
}
