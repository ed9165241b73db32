//! Segment headers and names.

use super::*;

fn golden() -> SegmentHeader {
    SegmentHeader {
        owner: Owner { cluster: 0x0011_2233_4455_6677_8899_aabb_ccdd_eeff, node: 5 },
        seq: SegmentSeq(7),
        first_lsn: Lsn(1_000),
        segment_bytes: limits::SEGMENT_BYTES_DEFAULT,
        prev_hash: 0xfeed,
    }
}

#[test]
fn the_bytes_of_a_segment_header_are_pinned() {
    let bytes = include_bytes!("../../../tests/testdata/wal/segment-header-v1.bin");
    assert_eq!(&golden().encode(), bytes);
    assert_eq!(SegmentHeader::decode(bytes), Ok(golden()));
}

#[test]
fn every_flipped_bit_of_a_segment_header_is_noticed() {
    let header = golden().encode();
    for bit in 0..HEADER_LEN * 8 {
        let mut flipped = header;
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(SegmentHeader::decode(&flipped).is_err(), "bit {bit}");
    }
}

#[test]
fn each_life_of_a_file_has_its_own_fingerprint() {
    let next = SegmentHeader { seq: SegmentSeq(8), ..golden() };
    assert_ne!(next.life(), golden().life());
}

#[test]
fn only_names_that_we_write_are_ours() {
    assert_eq!(classify(&segment_name(SegmentSeq(12))), FileKind::Segment(SegmentSeq(12)));
    assert_eq!(classify(&spare_name(3)), FileKind::Spare(3));
    assert_eq!(classify("watermark"), FileKind::Watermark);
    assert_eq!(classify("slot-twin"), FileKind::Twin);
    for name in [
        "segment-12.wal",
        "segment-00000000000000000012.wal.bak",
        "spare-.wal",
        "x",
        "segment-+0000000000000000012.wal",
        "segment-99999999999999999999.wal",
    ] {
        assert_eq!(classify(name), FileKind::Unknown, "{name}");
    }
}

#[test]
fn genesis_differs_between_owners() {
    let owner = golden().owner;
    let others = [Owner { node: 6, ..owner }, Owner { cluster: 1, ..owner }];
    assert!(others.iter().all(|other| genesis_hash(*other) != genesis_hash(owner)));
}

#[test]
fn an_intact_header_that_holds_what_this_version_does_not_know_is_refused() {
    let uneven = (limits::SEGMENT_BYTES_DEFAULT + 1).to_le_bytes();
    let large = (limits::SEGMENT_BYTES_MAX + limits::ALIGNMENT).to_le_bytes();
    // Version, reserved, header length, segment bytes twice, and what follows the last field.
    let cases: [(usize, &[u8]); 6] =
        [(8, &[0]), (10, &[1]), (12, &[1]), (56, &uneven), (56, &large), (200, &[1])];
    for (offset, field) in cases {
        let mut bytes = golden().encode();
        bytes[offset..offset + field.len()].copy_from_slice(field);
        let crc = header_crc(&bytes).to_le_bytes();
        bytes[HEADER_LEN - CRC_LEN..].copy_from_slice(&crc);
        assert_eq!(SegmentHeader::decode(&bytes), Err(HeaderDefect::UnknownField), "{offset}");
    }
}
