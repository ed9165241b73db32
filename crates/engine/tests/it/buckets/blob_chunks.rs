//! The chunks of a large blob, and their hashes.

use alluvium_engine::internals::{
    PIECE_BYTES, Part, hash_of_all, hash_of_piece, objects_of, pieces_in, pieces_of,
};
use alluvium_types::Blob;

fn bytes(len: usize) -> Vec<u8> {
    let some: Vec<u8> = (0..251).collect();
    let mut all = some.repeat(len.div_ceil(some.len()));
    all.truncate(len);
    all
}

#[test]
fn the_hashes_of_the_pieces_come_to_the_hash_of_all_bytes() {
    for len in [PIECE_BYTES + 1, 2 * PIECE_BYTES, 2 * PIECE_BYTES + 1_025, 5 * PIECE_BYTES] {
        let (all, mut hashes) = (bytes(len), Vec::new());
        for (nth, piece) in (0..).zip(all.chunks(PIECE_BYTES)) {
            hashes.push(hash_of_piece(nth, piece));
        }
        assert_eq!(hashes.len(), pieces_of(len as u64), "{len}");
        let hash = hash_of_all(&hashes);
        assert_eq!(hash, *blake3::hash(&all).as_bytes(), "{len}");
        let listed = hashes.concat();
        assert!(Part::Hashes(hashes.len(), hash).is_in(&listed));
        assert!(!Part::Hashes(hashes.len() + 1, hash).is_in(&listed));
        let pieces: Vec<Part> = pieces_in(&listed).collect();
        assert!(pieces[1].is_in(&all[PIECE_BYTES..len.min(2 * PIECE_BYTES)]), "{len}");
        assert!(!pieces[0].is_in(&all[1..PIECE_BYTES]), "{len}");
    }
}

#[test]
fn an_object_is_kept_whole_up_to_a_piece_and_its_parts_have_its_bytes() {
    let piece = PIECE_BYTES as u64;
    for (len_bytes, objects) in [(0, 1), (piece, 1), (piece + 1, 3), (2 * piece, 3)] {
        let found = objects_of(&Blob { id: 7, len_bytes, blake3: [0; 32] });
        assert_eq!(found.len(), objects, "{len_bytes}");
        let of_pieces = found.iter().skip(usize::from(1 < objects)).map(|(_, len)| len);
        assert_eq!(of_pieces.sum::<u64>(), len_bytes);
    }
}
