//! Entry points for the fuzz targets and for a seeded test: one function for each kind of input.
//!
//! Each returns whether it accepted the bytes, and panics unless accepted input survives a round
//! trip. They are not for production.

use object_store::path::Path;
use uuid::Uuid;

use crate::key_file;
use crate::layout::outside::{DeltaLakeName, listed_manifest, manifest_key};
use crate::layout::{blob_key, blob_of, check_key, damaged_key, marker_key, piece_key, piece_of};
use crate::place::directory;
use crate::{BucketIdentity, DataFileName};

/// A dataset, whose table each key is asked about.
const TABLE: DeltaLakeName = DeltaLakeName { dataset: Uuid::from_u128(0xabc), incarnation: 2 };

/// Reads bytes as the marker that says whose a bucket is, as they are and with a right checksum.
///
/// # Panics
/// When reading does, or takes what would be written in another way.
#[must_use]
pub fn identity(bytes: &[u8]) -> bool {
    let mut sealed = bytes.to_vec();
    if let Some((body, check)) = sealed.split_last_chunk_mut::<8>() {
        *check = xxhash_rust::xxh3::xxh3_64(body).to_le_bytes();
    }
    let is_identity = |bytes: &[u8]| {
        let Some(identity) = BucketIdentity::decode(bytes) else { return false };
        assert_eq!(identity.encode(), bytes, "a marker that would be written in another way");
        true
    };
    is_identity(&sealed) || is_identity(bytes)
}

/// Reads a text as the key of an object, of each kind that there is, and as the name of a dataset that has a manifest.
///
/// # Panics
/// When reading does; when one key is that of two kinds, or leaves the bucket; when a manifest takes the place of what a node
/// reads.
#[must_use]
pub fn key(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    let manifest = manifest_key(text, TABLE.dataset);
    assert!(listed_manifest(manifest.path()).is_some(), "{manifest:?} is not found again");
    assert!(!is_read_by_nodes(manifest.path()), "{manifest:?} is what a node reads");
    let Ok(key) = Path::parse(text) else { return false };
    if check_key(&key).is_ok() {
        assert!(key.parts().all(|part| part.as_ref() != ".."), "{key} leaves the bucket");
    }
    if let Ok(name) = DataFileName::parse(&key) {
        assert_eq!((name.key(), check_key(&key).is_ok()), (key.clone(), true));
        let aside = damaged_key(&key).expect("it names a data file");
        assert!(DataFileName::parse(&aside).is_err(), "{aside} is set aside and still a data file");
    }
    if let Some(id) = blob_of(&key) {
        assert_eq!(blob_key(id), key);
    }
    if let Some((id, nth)) = piece_of(&key) {
        assert_eq!((piece_key(id, nth), blob_of(&key)), (key.clone(), None));
    }
    let version = TABLE.version(&key);
    let is_outside = version.is_some() || listed_manifest(&key).is_some();
    assert!(!(is_outside && is_read_by_nodes(&key)), "{key} may be replaced and is read by nodes");
    is_outside || is_read_by_nodes(&key)
}

fn is_read_by_nodes(key: &Path) -> bool {
    DataFileName::parse(key).is_ok() || blob_of(key).is_some() || *key == marker_key()
}

/// Reads a text as the address of a directory, and as a file with the keys of a store.
///
/// # Panics
/// When reading does; when a directory is not named by its whole path, or a key could not be sent.
#[must_use]
pub fn address(bytes: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(bytes) else { return false };
    let directory = directory(text).ok().flatten();
    if let Some(path) = &directory {
        let is_plain = path.components().all(|part| part != std::path::Component::ParentDir);
        assert!(path.is_absolute() && is_plain, "{text:?} is {}", path.display());
    }
    let keys = key_file::parse(text).ok();
    if let Some(keys) = &keys {
        let texts = [Some(&keys.key_id), Some(&keys.secret_key), keys.token.as_ref()];
        let is_sent = |text: &String| text.bytes().all(|byte| byte.is_ascii_graphic());
        assert!(texts.into_iter().flatten().all(is_sent), "a header cannot have such a key");
    }
    directory.is_some() || keys.is_some()
}

#[cfg(test)]
mod tests;
