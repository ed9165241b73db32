//! Keys never collide, keep their order, and damaged blocks are refused.

use alluvium_stdx::Prng;

use super::*;

fn key(values: &[KeyValue<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_key(values.iter().copied(), &mut out);
    out
}

fn block(keys: &[&[u8]]) -> KeyBlock {
    let mut builder = KeyBlockBuilder::default();
    for (row, key) in keys.iter().enumerate() {
        builder.push(key.to_vec(), row as u64).expect("short keys");
    }
    builder.build_set().expect("few keys")
}

#[test]
fn the_encoding_is_pinned() {
    let values = [KeyValue::Int(-1), KeyValue::Utf8("a\0b"), KeyValue::Bool(true)];
    let expect = b"\x10\x7f\xff\xff\xff\xff\xff\xff\xff\x20a\0\xffb\0\x02";
    assert_eq!(key(&values), expect);
}

#[test]
fn museum_m30_binary_keys_never_collide() {
    let mut prng = Prng::from_seed(30);
    let mut seen = std::collections::BTreeMap::new();
    for _ in 0..20_000 {
        // Short strings of few letters, so that prefixes, zeros and 0xFF meet often.
        let letters = [0, 1, 0xff, 0xfe, b'a'];
        let mut draw = || {
            let length = prng.below(4);
            (0..length).filter_map(|_| prng.pick(&letters).copied()).collect::<Vec<u8>>()
        };
        let pair = (draw(), draw());
        let encoded = key(&[KeyValue::Bytes(&pair.0), KeyValue::Bytes(&pair.1)]);
        let earlier = seen.insert(encoded, pair.clone());
        assert!(earlier.is_none() || earlier == Some(pair.clone()), "{earlier:?} and {pair:?}");
    }
    // The encoding keeps the order of the values too.
    let values: Vec<_> = seen.into_values().collect();
    assert!(values.is_sorted());
}

#[test]
fn integers_sort_by_value_and_keep_their_key_when_widened() {
    let numbers = [i64::MIN, -5, -1, 0, 1, i64::MAX];
    let keys: Vec<_> = numbers.iter().map(|&n| key(&[KeyValue::Int(n)])).collect();
    assert!(keys.is_sorted());
    assert_eq!(key(&[KeyValue::Int(i64::from(-5_i8))]), keys[1]);
}

#[test]
fn a_block_round_trips_sorted_and_without_repeats() {
    let built = block(&[b"b", b"a", b"b", b""]);
    let parsed = KeyBlock::parse(built.as_bytes().clone()).expect("its own bytes");
    assert_eq!(parsed.iter().collect::<Vec<_>>(), [&b""[..], b"a", b"b"]);
    assert!(parsed.contains(b"a") && !parsed.contains(b"c"));
    assert_eq!(parsed.bounds(), Some((&b""[..], &b"b"[..])));
}

#[test]
fn an_upsert_that_repeats_a_key_names_both_rows() {
    let mut builder = KeyBlockBuilder::default();
    for (row, key) in [b"x", b"y", b"x"].iter().enumerate() {
        builder.push(key.to_vec(), row as u64).expect("short keys");
    }
    assert_eq!(builder.build_unique(), Err(Error::DuplicateKey { first: 0, second: 2 }));
}

#[test]
fn every_flipped_byte_and_every_cut_is_refused_or_reads_as_another_valid_block() {
    let good = block(&[b"aa", b"bb", b"cc"]).as_bytes().to_vec();
    for cut in 0..good.len() {
        let error = KeyBlock::parse(Bytes::copy_from_slice(&good[..cut]));
        assert!(error.is_err(), "cut at {cut}");
    }
    for at in 0..good.len() {
        for bit in 0..8 {
            let mut bad = good.clone();
            bad[at] ^= 1 << bit;
            if let Ok(block) = KeyBlock::parse(Bytes::from(bad)) {
                let keys: Vec<_> = block.iter().collect();
                assert!(keys.windows(2).all(|pair| pair[0] < pair[1]), "unsorted: {keys:?}");
            }
        }
    }
}

#[test]
fn a_key_as_long_as_one_may_be_is_taken_and_one_byte_more_is_not() {
    let mut builder = KeyBlockBuilder::default();
    let too_long = Err(Error::KeyTooLong { limit: KEY_BYTES_MAX, length: KEY_BYTES_MAX + 1 });
    assert_eq!(builder.push(vec![1; KEY_BYTES_MAX + 1], 0), too_long);
    builder.push(vec![1; KEY_BYTES_MAX], 0).expect("the limit itself is legal");
    let longest = builder.build_set().expect("one key").as_bytes().to_vec();
    assert_eq!(KeyBlock::parse(longest.clone().into()).map(|block| block.len()), Ok(1));
    // The same block, whose only key says that it is a byte longer, and is.
    let mut longer = longest;
    let length = u32::try_from(KEY_BYTES_MAX + 1).expect("small").to_le_bytes();
    longer[8..12].copy_from_slice(&length);
    longer.push(1);
    assert_eq!(KeyBlock::parse(longer.into()).map(|block| block.len()), too_long.map(|()| 0));
}

#[test]
fn a_key_is_measured_from_where_it_begins() {
    let (short, long) = (vec![1; KEY_BYTES_MAX - 1], vec![2; KEY_BYTES_MAX]);
    let both = block(&[&short, &long]).as_bytes().to_vec();
    assert_eq!(KeyBlock::parse(both.clone().into()).map(|block| block.len()), Ok(2));
    // The second key says that it is a byte longer, and is.
    let mut longer = both;
    let end = u32::try_from(short.len() + long.len() + 1).expect("small").to_le_bytes();
    longer[12..16].copy_from_slice(&end);
    longer.push(2);
    let too_long = Error::KeyTooLong { limit: KEY_BYTES_MAX, length: KEY_BYTES_MAX + 1 };
    assert_eq!(KeyBlock::parse(longer.into()), Err(too_long));
}

#[test]
fn a_block_that_claims_more_keys_than_one_may_have_is_refused_by_its_count() {
    let claim = |count: u32| KeyBlock::parse(count.to_le_bytes().to_vec().into());
    let (limit, count) = (KEYS_PER_BLOCK_MAX, u64::from(KEYS_PER_BLOCK_MAX) + 1);
    assert_eq!(claim(limit + 1), Err(Error::TooManyKeys { limit, count }));
    assert_eq!(claim(limit), Err(Error::KeyBlock { reason: "it is shorter than its offsets" }));
}

#[test]
fn a_block_of_as_many_keys_as_one_may_have_is_written_and_one_more_is_not() {
    let (limit, count) = (KEYS_PER_BLOCK_MAX, KEYS_PER_BLOCK_MAX as usize);
    let mut keys = vec![(Vec::new(), 0); count];
    assert_eq!(write_block(&keys).map(|block| block.len()), Ok(limit));
    keys.push((Vec::new(), 0));
    assert_eq!(write_block(&keys), Err(Error::TooManyKeys { limit, count: count as u64 + 1 }));
}

#[test]
fn a_block_without_keys_has_no_bounds() {
    let empty = block(&[]);
    assert_eq!((empty.len(), empty.is_empty(), empty.bounds()), (0, true, None));
    assert!(!empty.contains(b""));
    let one = block(&[b"a"]);
    assert_eq!((one.len(), one.is_empty()), (1, false));
}

#[test]
fn decimals_and_unsigned_numbers_sort_by_value() {
    let decimals = [i128::MIN, -1, 0, 1, i128::MAX];
    assert!(decimals.map(|number| key(&[KeyValue::Decimal(number)])).is_sorted_by(|a, b| a < b));
    let numbers = [0, 1, u64::MAX];
    assert!(numbers.map(|number| key(&[KeyValue::UInt(number)])).is_sorted_by(|a, b| a < b));
}
