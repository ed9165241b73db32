//! Splitting a set of keys into blocks.

use alluvium_engine::internals::{BLOCK_BYTES, blocks_of};
use alluvium_types::KeyBlock;

#[test]
fn keys_are_cut_into_ascending_blocks_without_repeats() {
    let keys = |range: std::ops::Range<u32>| range.map(|n| n.to_be_bytes().to_vec());
    let count = u32::try_from(BLOCK_BYTES / 8 * 2 + 5).expect("fits");
    let blocks = blocks_of(keys(0..count).chain(keys(0..100)).collect()).expect("legal keys");
    assert_eq!(blocks.len(), 3);
    assert_eq!(blocks.iter().map(KeyBlock::len).sum::<u32>(), count);
    let bounds: Vec<_> = blocks.iter().filter_map(KeyBlock::bounds).collect();
    assert!(bounds.windows(2).all(|pair| pair[0].1 < pair[1].0));
}

#[test]
fn no_key_is_no_block() {
    assert_eq!(blocks_of(Vec::new()).expect("nothing"), []);
}
