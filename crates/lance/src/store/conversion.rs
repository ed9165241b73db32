//! Conversions between our version of `object_store` and the one that Lance has.

use lance_object_store::path::Path as LancePath;
use object_store::ObjectMeta;
use object_store::path::Path;

pub(super) const STORE_NAME: &str = "LanceTable";
const SAME_GRAMMAR: &str = "both versions accept the same paths";

/// Returns a key in the form that Lance takes.
pub(crate) fn lance_path(key: &Path) -> LancePath {
    LancePath::parse(key).expect(SAME_GRAMMAR)
}

pub(super) fn own_path(key: &LancePath) -> Path {
    Path::parse(key).expect(SAME_GRAMMAR)
}

pub(super) fn lance_meta(meta: ObjectMeta) -> lance_object_store::ObjectMeta {
    let ObjectMeta { location, last_modified, size, e_tag, version } = meta;
    let location = lance_path(&location);
    lance_object_store::ObjectMeta { location, last_modified, size, e_tag, version }
}

/// Keeps a missing object recognizable, and the cause in the chain of sources.
#[expect(clippy::wildcard_enum_match_arm, reason = "Lance treats all other errors alike")]
pub(super) fn lance_error(error: impl Into<object_store::Error>) -> lance_object_store::Error {
    match error.into() {
        object_store::Error::NotFound { path, source } => {
            lance_object_store::Error::NotFound { path, source }
        }
        object_store::Error::Generic { store, source } => {
            lance_object_store::Error::Generic { store, source }
        }
        other => lance_object_store::Error::Generic { store: STORE_NAME, source: Box::new(other) },
    }
}
