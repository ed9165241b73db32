//! A record that is replaced by another valid one, as on a disk that is a copy with another
//! history.
//!
//! Only the hash chain can tell it from the record that was written. Records that recovery may cut
//! as a torn tail are spared.

use alluvium_stdx::Prng;
use alluvium_wal::Lsn;
use alluvium_wal::limits::{RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES};
use alluvium_wal::record::{Header, Kind, decode, payload_hash};

/// Returns the content of a segment with another record in it; nothing when no record fits.
pub(super) fn forged(content: &[u8], prng: &mut Prng) -> Option<Vec<u8>> {
    let records = records(content);
    // A later record says that the one behind the forged one was synced.
    let synced = records.iter().map(|(_, header)| header.durable).max()?;
    let fits = |(_, header): &&(usize, Header)| {
        header.kind == Kind::Entry && 0 < header.payload_len && Lsn(header.lsn.0 + 1) <= synced
    };
    let fitting: Vec<_> = records.iter().filter(fits).collect();
    let &&(at, mut header) = prng.pick(&fitting)?;
    let mut forged = content.to_vec();
    let (head, rest) = forged.get_mut(at..)?.split_at_mut_checked(place(RECORD_HEADER_BYTES))?;
    let payload = rest.get_mut(..place(header.payload_len.into()))?;
    *payload.last_mut()? ^= 0xff;
    header.payload_hash = payload_hash(payload);
    head.copy_from_slice(&header.encode());
    Some(forged)
}

/// Returns the records that a segment begins with, each with its place.
fn records(content: &[u8]) -> Vec<(usize, Header)> {
    let mut records: Vec<(usize, Header)> = Vec::new();
    let mut at = place(SEGMENT_HEADER_BYTES);
    while let Some((header, _)) = content.get(at..).and_then(|bytes| decode(bytes).ok()) {
        // What follows the last one may be of an earlier life of the file.
        if records.last().is_some_and(|(_, before)| header.lsn.0 != before.lsn.0 + 1) {
            break;
        }
        records.push((at, header));
        at += place(header.record_bytes());
    }
    records
}

fn place(bytes: u64) -> usize {
    usize::try_from(bytes).expect("segments are small")
}
