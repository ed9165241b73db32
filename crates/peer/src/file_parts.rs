//! The chunks of a data file on the wire: its content, or the hashes of its blocks.
//!
//! Both forms of a chunk yield the same block hashes, those of the file's digest.

use alluvium_proto::peer::v1 as wire;
use alluvium_types::limits::FILE_BLOCK_BYTES;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use crate::limits::PART_BYTES;

const BLOCK_BYTES: usize = FILE_BLOCK_BYTES as usize;

const _: () = assert!(PART_BYTES.is_multiple_of(BLOCK_BYTES), "a part holds whole blocks");

pub(crate) fn with_content(content: Bytes) -> wire::FilePart {
    wire::FilePart { content, block_hashes: Bytes::new() }
}

pub(crate) fn with_hashes(content: &[u8]) -> wire::FilePart {
    let block_hashes = hash_blocks(content).flat_map(u128::to_le_bytes).collect();
    wire::FilePart { content: Bytes::new(), block_hashes }
}

/// Returns the hashes of a chunk's blocks. They are computed here if the sender is an older
/// release, which sends the content.
pub(crate) fn block_hashes(part: &wire::FilePart) -> impl Iterator<Item = u128> {
    let (sent, _incomplete) = part.block_hashes.as_chunks();
    sent.iter().copied().map(u128::from_le_bytes).chain(hash_blocks(&part.content))
}

fn hash_blocks(content: &[u8]) -> impl Iterator<Item = u128> {
    content.chunks(BLOCK_BYTES).map(xxh3_128)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_from_an_older_release_gives_the_hashes_that_a_current_one_sends() {
        for len in [0, 1, BLOCK_BYTES, BLOCK_BYTES + 1, PART_BYTES + BLOCK_BYTES + 5] {
            let file: Vec<u8> = (0..=250).cycle().take(len).collect();
            let expected: Vec<u128> = file.chunks(BLOCK_BYTES).map(xxh3_128).collect();
            let parts = || file.chunks(PART_BYTES);
            let old: Vec<_> = parts().map(Bytes::copy_from_slice).map(with_content).collect();
            let new: Vec<_> = parts().map(with_hashes).collect();
            assert!(new.iter().all(|part| part.content.is_empty()));
            for parts in [old, new] {
                assert_eq!(parts.iter().flat_map(block_hashes).collect::<Vec<_>>(), expected);
            }
        }
    }
}
