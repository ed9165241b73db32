//! The storage format of user objects: small ones whole, large ones in chunks, with the chunk
//! hashes under the object's key.
//!
//! The log has the BLAKE3 hash of all bytes. Each chunk is a subtree of that hash and is verified
//! on its own, so no read or write holds more than two chunks in memory.

use alluvium_storage::layout::{blob_key, piece_key};
use alluvium_storage::{Bucket, Error as StorageError, Rescue};
use alluvium_types::Blob;
use blake3::hazmat::{
    ChainingValue, HasherExt as _, Mode, merge_subtrees_non_root, merge_subtrees_root,
};
use bytes::Bytes;
use object_store::path::Path;

use crate::runtime::blocking::blocking;

/// Bytes of a piece, and of the largest object that is kept whole. A power of two, so that each piece is a branch of the tree that BLAKE3
/// is.
pub const PIECE_BYTES: usize = 16 * 1024 * 1024;
/// Pieces of the largest object: 64 GiB. Their hashes, 128 KiB, are read before the first byte of it.
pub(crate) const PIECES_MAX: usize = 4_096;
const HASH_BYTES: usize = size_of::<ChainingValue>();

const _: () = assert!(PIECE_BYTES.is_power_of_two() && blake3::CHUNK_LEN < PIECE_BYTES);

/// An object of a bucket that has something of what a user keeps, and what its bytes must come to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// All bytes, with their hash.
    Whole([u8; 32]),
    /// The hashes of so many pieces; this is the hash of all bytes.
    Hashes(usize, [u8; 32]),
    /// A piece, with its hash.
    Piece(u32, ChainingValue),
}

impl Part {
    fn key(self, id: u128) -> Path {
        match self {
            Self::Whole(_) | Self::Hashes(..) => blob_key(id),
            Self::Piece(nth, _) => piece_key(id, nth),
        }
    }

    /// Returns whether the bytes match this part's hash.
    pub fn is_in(self, bytes: &[u8]) -> bool {
        match self {
            Self::Whole(hash) => *blake3::hash(bytes).as_bytes() == hash,
            Self::Hashes(pieces, hash) => {
                let (hashes, rest) = bytes.as_chunks::<HASH_BYTES>();
                pieces == hashes.len() && rest.is_empty() && hash_of_all(hashes) == hash
            }
            // An empty one has no hash.
            Self::Piece(nth, hash) => {
                (1..=PIECE_BYTES).contains(&bytes.len()) && hash_of_piece(nth, bytes) == hash
            }
        }
    }

    /// Reads a part of the blob `id`, and checks it.
    pub(crate) async fn read(self, bucket: &Bucket, id: u128) -> Result<Bytes, StorageError> {
        let key = self.key(id);
        let found = bucket.get(&key).await?;
        self.checked(bucket, &key, found).await
    }

    /// As [`Part::read`], or from its copy; says whether it is that.
    pub(crate) async fn read_rescued(
        self,
        bucket: &Bucket,
        rescue: Option<&Rescue>,
        id: u128,
    ) -> Result<(Bytes, bool), StorageError> {
        let first = async { Ok((self.read(bucket, id).await?, false)) };
        let Some(rescue) = rescue else { return first.await };
        let copy = async || {
            let (key, found) = rescue.whole(&self.key(id)).await?;
            Ok((self.checked(rescue.bucket(), &key, found).await?, true))
        };
        rescue.either(bucket.name(), first, copy).await
    }

    async fn checked(
        self,
        bucket: &Bucket,
        key: &Path,
        found: Option<Bytes>,
    ) -> Result<Bytes, StorageError> {
        let (bucket, key) = (bucket.name().to_owned(), key.to_string());
        let Some(bytes) = found else { return Err(StorageError::Missing { bucket, key }) };
        let held = bytes.clone();
        match blocking(move || self.is_in(&held)).await {
            true => Ok(bytes),
            false => Err(StorageError::FileHash { bucket, key }),
        }
    }
}

/// Says of how many pieces an object is; of none when it is kept whole.
pub fn pieces_of(len_bytes: u64) -> usize {
    match usize::try_from(len_bytes).unwrap_or(usize::MAX) {
        0..=PIECE_BYTES => 0,
        large => large.div_ceil(PIECE_BYTES),
    }
}

/// Returns the keys of everything that a bucket has of a blob, with the length of each.
pub fn objects_of(blob: &Blob) -> Vec<(Path, u64)> {
    let pieces = pieces_of(blob.len_bytes);
    if pieces == 0 {
        return vec![(blob_key(blob.id), blob.len_bytes)];
    }
    let piece_bytes = PIECE_BYTES as u64;
    let piece = |nth: usize| {
        let from = nth as u64 * piece_bytes;
        let key = piece_key(blob.id, u32::try_from(nth).unwrap_or(u32::MAX));
        (key, piece_bytes.min(blob.len_bytes - from))
    };
    let hashes = (blob_key(blob.id), (pieces * HASH_BYTES) as u64);
    std::iter::once(hashes).chain((0..pieces).map(piece)).collect()
}

/// Returns what is read first of a blob.
pub(crate) fn first_of(blob: &Blob) -> Part {
    match pieces_of(blob.len_bytes) {
        0 => Part::Whole(blob.blake3),
        pieces => Part::Hashes(pieces, blob.blake3),
    }
}

/// Returns the pieces whose hashes these are.
pub fn pieces_in(hashes: &[u8]) -> impl Iterator<Item = Part> {
    let (hashes, _) = hashes.as_chunks::<HASH_BYTES>();
    (0..).zip(hashes).map(|(nth, hash)| Part::Piece(nth, *hash))
}

/// Reads one of the [`objects_of`] a blob, and checks it.
pub(crate) async fn read_object(
    bucket: &Bucket,
    blob: &Blob,
    key: &Path,
) -> Result<Bytes, StorageError> {
    let first = first_of(blob).read(bucket, blob.id).await?;
    if *key == blob_key(blob.id) {
        return Ok(first);
    }
    let piece = pieces_in(&first).find(|part| part.key(blob.id) == *key);
    piece.expect("the key belongs to a chunk of this blob").read(bucket, blob.id).await
}

/// Returns the hash of a piece, as a branch of the tree over all bytes.
pub fn hash_of_piece(nth: u32, bytes: &[u8]) -> ChainingValue {
    let mut hasher = blake3::Hasher::new();
    hasher.set_input_offset(u64::from(nth) * PIECE_BYTES as u64);
    hasher.update(bytes).finalize_non_root()
}

/// Returns the hash of all bytes, of which there are two pieces or more.
pub fn hash_of_all(pieces: &[ChainingValue]) -> [u8; 32] {
    let (left, right) = pieces.split_at(left_of(pieces.len()));
    *merge_subtrees_root(&branch(left), &branch(right), Mode::Hash).as_bytes()
}

fn branch(pieces: &[ChainingValue]) -> ChainingValue {
    if let [piece] = pieces {
        return *piece;
    }
    let (left, right) = pieces.split_at(left_of(pieces.len()));
    merge_subtrees_non_root(&branch(left), &branch(right), Mode::Hash)
}

/// The left branch has the largest power of two that leaves something for the right one.
fn left_of(pieces: usize) -> usize {
    assert!(1 < pieces, "a single chunk has no subtrees");
    pieces.div_ceil(2).next_power_of_two()
}
