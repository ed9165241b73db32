//! From the address of a bucket that several nodes see to its store.
//!
//! Must not: ask the store anything, or show a credential. Invariant: two addresses of one place are told apart by the marker there, not
//! here.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use object_store::ObjectStore;
use url::Url;

use crate::durable_local::DurableLocal;
use crate::error::{Error, Result};
use crate::s3::open_with_keys;

/// What the address of a directory begins with.
const DIRECTORY: &str = "file:";

/// Returns the directory of the unfinished objects of a bucket, if that is a directory itself.
#[must_use]
pub fn temporary_directory(url: &str) -> Option<PathBuf> {
    Some(directory(url).ok()??.join(crate::local_root::TEMPORARY_DIR))
}

/// Makes the store of `s3://BUCKET[/PREFIX]`, as [`crate::s3::open_with_keys`] does, or of `file:///DIRECTORY`, which must have been begun
/// ([`DurableLocal::begin_shared`]), and be the same one wherever it is opened.
///
/// # Errors
/// `Url` when the address is of neither form, or a variable has no legal value.
pub fn open(
    url: &str,
    variables: impl IntoIterator<Item = (String, String)>,
    key_file: Option<&Path>,
) -> Result<Arc<dyn ObjectStore>> {
    match directory(url)? {
        Some(dir) => Ok(Arc::new(DurableLocal::shared(&dir))),
        None => open_with_keys(url, variables, key_file),
    }
}

/// Returns the directory of an address; nothing when it is one of a store.
///
/// # Errors
/// `Url` when it begins as one of a directory, and is none.
pub fn directory(url: &str) -> Result<Option<PathBuf>> {
    if !url.starts_with(DIRECTORY) {
        return Ok(None);
    }
    let refused = |reason: &str| Error::Url { url: url.to_owned(), reason: reason.to_owned() };
    let parsed = Url::parse(url).map_err(|error| refused(&error.to_string()))?;
    if parsed.query().is_some() || parsed.fragment().is_some() {
        return Err(refused("the URL must not have a query or a fragment"));
    }
    // A slash that is written as %2f can hide a step up from whoever made the address plain.
    let is_plain = |path: &PathBuf| path.components().all(|part| part != Component::ParentDir);
    let path = parsed.to_file_path().ok().filter(is_plain);
    let path =
        path.ok_or_else(|| refused("expected file:///PATH with an absolute path and no `..`"))?;
    match path.components().any(|part| matches!(part, Component::Normal(_))) {
        true => Ok(Some(path)),
        false => Err(refused("the root directory cannot be a bucket")),
    }
}

#[cfg(test)]
mod tests {
    use object_store::path::Path as Key;
    use object_store::{ObjectStoreExt as _, PutPayload};

    use super::*;

    fn opened(url: &str) -> Result<Arc<dyn ObjectStore>> {
        open(url, [], None)
    }

    #[test]
    fn the_address_of_a_directory_is_taken_and_every_other_one_is_refused_with_its_reason() {
        for (url, dir) in [
            ("file:///a/b", "/a/b"),
            ("file:///a%20b", "/a b"),
            ("file:///a/../b", "/b"),
            ("file://localhost/a", "/a"),
        ] {
            let store = opened(url).expect(url);
            assert_eq!(store.to_string(), format!("DurableLocal({dir})"), "{url}");
        }
        for (url, reason) in [
            ("file:///", "root directory"),
            ("file://there/a", "absolute path"),
            ("file:///a/..%2fb", "absolute path"),
            ("file:///a?b", "a query or a fragment"),
            ("ftp://a", "must begin with s3://"),
        ] {
            let error = opened(url).expect_err(url).to_string();
            assert!(error.contains(reason) && error.contains(url), "{error}");
        }
    }

    #[tokio::test]
    async fn a_directory_where_nothing_is_mounted_is_away_and_nothing_is_put_there() {
        let dir = tempfile::tempdir().expect("a directory");
        let place = dir.path().join("mounted");
        let store = || opened(&format!("file://{}", place.display())).expect("an address");
        let put = async |store: &Arc<dyn ObjectStore>, key: &str| {
            store.put(&Key::from(key), PutPayload::from_static(b"x")).await.map(drop)
        };
        let is_away = |error: &object_store::Error| matches!(Error::find_in(error), Some(away @ Error::Away { .. }) if away.is_transient());
        std::fs::create_dir(&place).expect("a mount point");
        assert!(put(&store(), "a/b").await.is_err_and(|error| is_away(&error)), "nobody began it");
        DurableLocal::begin_shared(&place).expect("it is there");
        let (used, unused) = (store(), store());
        put(&used, "a/b").await.expect("it is begun");
        alluvium_stdx::durable::rename(&place, &dir.path().join("elsewhere")).expect("unmounted");
        std::fs::create_dir(&place).expect("the mount point shows");
        for store in [used, unused] {
            let key = Key::from("a/b");
            assert!(put(&store, "a/c").await.is_err_and(|error| is_away(&error)));
            assert!(store.head(&key).await.is_err_and(|error| is_away(&error)), "not absent");
            assert!(store.delete(&key).await.is_err_and(|error| is_away(&error)), "not deleted");
        }
        assert_eq!(std::fs::read_dir(&place).expect("listed").count(), 0);
    }
}
