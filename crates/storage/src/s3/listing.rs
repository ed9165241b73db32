//! Foreign keys in listings: those that S3 allows and that are no [`Path`], such as `a//b` or `a/`.
//!
//! No node writes one. `object_store` fails a whole listing on the first kind, and lists the second
//! as `a`, which does not exist.

use bytes::Bytes;
use object_store::client::HttpRequest;
use object_store::path::Path;

use super::xml;

tokio::task_local! {
    static IS_COMPLETE: ();
}

/// Runs work that must not miss an object, such as the load of a folder. Its listings omit a
/// foreign key only if the object is empty, and otherwise fail.
pub fn with_complete_listings<F: Future>(work: F) -> impl Future<Output = F::Output> {
    IS_COMPLETE.scope((), work)
}

pub(super) fn is_requested(request: &HttpRequest) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|it| it == "list-type=2"))
}

/// Returns a page of `ListObjectsV2` without its foreign keys.
pub(super) fn without_foreign_keys(page: Bytes) -> Bytes {
    let Ok(text) = str::from_utf8(&page) else { return page };
    let is_complete = IS_COMPLETE.try_get().is_ok();
    let text = xml::retain(text, "Contents", |object| {
        xml::text(object, "Key").is_none_or(|key| is_path(&key))
            || is_complete && xml::text(object, "Size").is_some_and(|size| size != "0")
    });
    let is_folder = |prefix: String| prefix.strip_suffix('/').is_none_or(is_path);
    xml::retain(&text, "CommonPrefixes", |it| xml::text(it, "Prefix").is_none_or(is_folder)).into()
}

fn is_path(key: &str) -> bool {
    !key.is_empty() && Path::parse(key).is_ok_and(|path| path.as_ref() == key)
}
