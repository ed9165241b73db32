//! The `s3://` and `https://` locations of `load` and `export`.
//!
//! The client makes these requests with its own credentials, and the data passes through a
//! temporary file. Invariant: no message or lineage has the password or the query of a URL.

use std::path::Path;

use alluvium_export::{Existing, Format};

use crate::failure::Failure;

mod http;
mod s3;

pub(crate) use http::Resource;
pub(crate) use s3::Objects;

/// A location that is not a local path.
pub(crate) enum Remote {
    S3(Objects),
    Http(Resource),
}

impl Remote {
    /// Returns `None` for a local path. No request is sent yet.
    pub(crate) fn parse(path: &Path) -> Result<Option<Self>, Failure> {
        let text = path.to_string_lossy();
        let Some((scheme, rest)) = text.split_once("://").filter(|(it, _)| !it.contains('/'))
        else {
            return Ok(None);
        };
        match scheme.to_ascii_lowercase().as_str() {
            "s3" => Ok(Some(Self::S3(Objects::new(rest)?))),
            "http" | "https" => Ok(Some(Self::Http(Resource::new(&text)?))),
            _ => Err(Failure::usage(format!("{scheme}:// locations are not supported"))
                .with_hint("use a local path, s3:// or https://")),
        }
    }

    /// Returns the URL without secrets.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::S3(objects) => objects.name(),
            Self::Http(resource) => resource.name(),
        }
    }

    /// Fails early if an export cannot be written here.
    pub(crate) async fn check(&self, format: Format, existing: Existing) -> Result<(), Failure> {
        match (self, format == Format::Lance) {
            (Self::S3(objects), true) => objects.check_folder().await,
            (Self::S3(objects), false) => objects.check_file(existing).await,
            (Self::Http(_), true) => {
                Err(Failure::usage("a Lance dataset cannot be sent to one URL")
                    .with_hint("use a local path or s3://"))
            }
            (Self::Http(_), false) => Ok(()),
        }
    }

    /// Uploads a finished export.
    pub(crate) async fn upload(&self, path: &Path, existing: Existing) -> Result<(), Failure> {
        match self {
            Self::S3(objects) => objects.upload(path, existing).await,
            Self::Http(resource) => resource.upload(path, existing).await,
        }
    }
}

type Cause = Box<dyn std::error::Error + Send + Sync>;

fn failed(action: &str, name: &str, cause: impl Into<Cause>) -> Failure {
    let reason = alluvium_server::failures::chain(cause.into().as_ref());
    Failure::io(&format!("{action} {name}"), &std::io::Error::other(reason))
}

fn exists(name: &str) -> Failure {
    alluvium_export::Error::Exists { path: name.into() }.into()
}
