//! What an S3 bucket keeps and a listing does not show: the noncurrent versions of objects, and the
//! parts of incomplete multipart uploads.
//!
//! Invariant: no current version and no delete marker is ever listed or deleted here.

use bytes::Bytes;
use object_store::path::Path;

use super::signed::{SignedClient, body_of};
use super::status::is_retryable;
use super::xml::{elements, text};
use crate::bucket::without_token;
use crate::error::{Error, Operation, Result};

/// The kinds of hidden objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HiddenKind {
    /// A version that was deleted or replaced.
    Version,
    /// A multipart upload that was neither completed nor aborted.
    Upload,
}

/// A noncurrent version or an incomplete upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HiddenObject {
    /// Its key below the prefix of the bucket's URL.
    pub key: Path,
    kind: HiddenKind,
    full_key: String,
    id: String,
}

/// Lists, reads and deletes the hidden objects of one bucket.
#[derive(Debug)]
pub struct HiddenObjects {
    pub(super) name: String,
    pub(super) client: SignedClient,
    /// Each spelling of the URL's prefix.
    pub(super) prefixes: Vec<Path>,
}

/// The names that the S3 API has for one kind.
struct Protocol {
    listing: &'static str,
    result: &'static str,
    item: &'static str,
    id: &'static str,
    id_parameter: &'static str,
    next_marker: &'static str,
    marker_parameter: &'static str,
}

impl HiddenKind {
    /// Every kind.
    pub const ALL: [Self; 2] = [Self::Version, Self::Upload];

    /// Returns what users call objects of this kind.
    #[must_use]
    pub fn plural(self) -> &'static str {
        match self {
            Self::Version => "old object versions",
            Self::Upload => "incomplete multipart uploads",
        }
    }

    fn protocol(self) -> Protocol {
        match self {
            Self::Version => Protocol {
                listing: "versions",
                result: "<ListVersionsResult",
                item: "Version",
                id: "VersionId",
                id_parameter: "versionId",
                next_marker: "NextVersionIdMarker",
                marker_parameter: "version-id-marker",
            },
            Self::Upload => Protocol {
                listing: "uploads",
                result: "<ListMultipartUploadsResult",
                item: "Upload",
                id: "UploadId",
                id_parameter: "uploadId",
                next_marker: "NextUploadIdMarker",
                marker_parameter: "upload-id-marker",
            },
        }
    }
}

impl HiddenObjects {
    /// Lists the hidden objects of a kind below the prefix.
    ///
    /// # Errors
    /// `Store`, which is transient only for an outage.
    pub async fn list(&self, kind: HiddenKind) -> Result<Vec<HiddenObject>> {
        let mut found = Vec::new();
        if kind == HiddenKind::Upload || self.may_have_versions().await {
            for prefix in &self.prefixes {
                self.list_below(kind, prefix, &mut found).await?;
            }
        }
        Ok(found)
    }

    /// Reads a version.
    ///
    /// # Errors
    /// As [`Self::list`].
    pub async fn read(&self, version: &HiddenObject) -> Result<Bytes> {
        let query = [(version.kind.protocol().id_parameter, version.id.as_str())];
        self.send("GET", Operation::Get, &version.full_key, &query).await
    }

    /// Deletes a version, or aborts an upload.
    ///
    /// # Errors
    /// As [`Self::list`]. Object Lock refuses it.
    pub async fn delete(&self, object: &HiddenObject) -> Result<()> {
        let query = [(object.kind.protocol().id_parameter, object.id.as_str())];
        match self.send("DELETE", Operation::Delete, &object.full_key, &query).await {
            Ok(_) | Err(Error::Store { source: object_store::Error::NotFound { .. }, .. }) => {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns `false` if the store has no versioning, or reports that it was never enabled.
    async fn may_have_versions(&self) -> bool {
        match self.exchange("GET", "", &[("versioning", "")]).await {
            Ok((200, body)) => {
                let body = String::from_utf8_lossy(&body);
                !body.contains("<VersioningConfiguration")
                    || text(&body, "Status").is_some_and(|status| status != "Disabled")
            }
            Ok((status, _)) => status != 501,
            Err(_) => true,
        }
    }

    async fn list_below(
        &self,
        kind: HiddenKind,
        prefix: &Path,
        found: &mut Vec<HiddenObject>,
    ) -> Result<()> {
        let prefix = if prefix.is_root() { String::new() } else { format!("{prefix}/") };
        let (protocol, mut markers) = (kind.protocol(), None::<(String, String)>);
        let invalid = || {
            let source = "the response is not a valid listing".into();
            self.failed(Operation::List, &prefix, object_store::Error::NotSupported { source })
        };
        // MinIO takes the prefix of a listing of uploads for a whole key, and so finds none.
        let requested = if kind == HiddenKind::Upload { "" } else { prefix.as_str() };
        loop {
            let mut query = vec![(protocol.listing, ""), ("prefix", requested)];
            if let Some((key, id)) = &markers {
                query.push(("key-marker", key.as_str()));
                query.extend((!id.is_empty()).then_some((protocol.marker_parameter, id.as_str())));
            }
            let page = self.send("GET", Operation::List, "", &query).await?;
            let page = String::from_utf8_lossy(&page);
            found.extend(parse(kind, &page, &prefix).ok_or_else(invalid)?);
            if text(&page, "IsTruncated").is_none_or(|it| it != "true") {
                return Ok(());
            }
            let id = text(&page, protocol.next_marker).unwrap_or_default();
            let next = text(&page, "NextKeyMarker").map(|key| (key, id));
            if next.is_none() || next == markers {
                return Err(invalid());
            }
            markers = next;
        }
    }

    /// Returns the status and the body of the response.
    async fn exchange(
        &self,
        method: &str,
        key: &str,
        query: &[(&str, &str)],
    ) -> object_store::Result<(u16, Bytes)> {
        let response = self.client.send(method, key, query).await?;
        Ok((response.status().as_u16(), body_of(response).await?))
    }

    async fn send(
        &self,
        method: &str,
        operation: Operation,
        key: &str,
        query: &[(&str, &str)],
    ) -> Result<Bytes> {
        let sent = self.exchange(method, key, query).await;
        let (status, body) = sent.map_err(|source| self.failed(operation, key, source))?;
        if (200..300).contains(&status) {
            return Ok(body);
        }
        // The rest of the body may repeat what was signed.
        let code = text(&String::from_utf8_lossy(&body), "Code").unwrap_or_default();
        let source = format!("status {status} {code}").trim_end().into();
        let source = match status {
            404 => object_store::Error::NotFound { path: key.to_owned(), source },
            _ if is_retryable(status) => object_store::Error::Generic { store: "S3", source },
            _ => object_store::Error::NotSupported { source },
        };
        Err(self.failed(operation, key, source))
    }

    fn failed(&self, operation: Operation, key: &str, source: object_store::Error) -> Error {
        let (bucket, source) = (self.name.clone(), without_token(key, source));
        Error::Store { bucket, key: key.to_owned(), operation, source }
    }
}

/// Returns the hidden objects of one page, or `None` if it is not a listing.
fn parse(kind: HiddenKind, page: &str, prefix: &str) -> Option<Vec<HiddenObject>> {
    let (protocol, mut found) = (kind.protocol(), Vec::new());
    page.contains(protocol.result).then_some(())?;
    for item in elements(page, protocol.item) {
        let (full_key, id) = (text(item, "Key")?, text(item, protocol.id)?);
        if kind == HiddenKind::Version && text(item, "IsLatest")? != "false" {
            continue;
        }
        // A key that is no valid path was not written by a node.
        if let Some(Ok(key)) = full_key.strip_prefix(prefix).map(Path::parse) {
            found.push(HiddenObject { key, kind, full_key, id });
        }
    }
    Some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_noncurrent_versions_below_the_prefix_are_listed() {
        let item = |element: &str, key: &str, id: &str, is_latest: bool| {
            format!(
                "<{element}><Key>{key}</Key><VersionId>{id}</VersionId>\
                 <IsLatest>{is_latest}</IsLatest></{element}>"
            )
        };
        let items = [
            item("Version", "a&amp;b/x", "2", true),
            item("Version", "a&amp;b/x", "1", false),
            item("DeleteMarker", "a&amp;b/y", "3", false),
            item("Version", "other/x", "4", false),
        ];
        let page =
            format!("<ListVersionsResult xmlns=\"s3\">{}</ListVersionsResult>", items.concat());
        let found = parse(HiddenKind::Version, &page, "a&b/").expect("a listing");
        let found = Vec::from_iter(found.iter().map(|it| (it.key.as_ref(), it.id.as_str())));
        assert_eq!(found, [("x", "1")]);
        assert_eq!(parse(HiddenKind::Version, "<ListBucketResult></ListBucketResult>", ""), None);
    }
}
