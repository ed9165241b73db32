//! The entry points of the fuzz targets, one per input path. Seeded tests call them in every run.
//!
//! Not for production: they panic to report a violated property. Each returns whether it accepted
//! the bytes, and an accepted value must re-encode to the same bytes.

use openraft::entry::RaftPayload as _;

use crate::encoding::{
    decode_kept_membership, decode_log_id, decode_membership, decode_vote, encode_kept_membership,
    encode_log_id, encode_membership, encode_vote,
};
use crate::frame::Frame;
use crate::repair::Told;
use crate::snapshots::{read_to_end, resealed};

/// Decodes bytes as each value that Raft stores or sends: a vote, a log ID, a membership with and
/// without its log ID, a member's response to a repair, and an entry frame.
///
/// # Panics
/// If decoding panics, or accepts a value that re-encodes differently.
#[must_use]
pub fn consensus(bytes: &[u8]) -> bool {
    let again = [
        decode_vote(bytes).ok().map(|vote| encode_vote(&vote)),
        decode_log_id(bytes).ok().map(|id| encode_log_id(&id)),
        decode_membership(bytes).ok().map(|membership| encode_membership(&membership)),
        // Empty bytes mean no membership yet, which re-encodes as an empty membership.
        decode_kept_membership(bytes)
            .ok()
            .filter(|_| !bytes.is_empty())
            .map(|kept| encode_kept_membership(&kept)),
        Told::decode(bytes).ok().map(|told| told.encode().expect("it is no longer than it was")),
    ];
    let mut is_taken = false;
    for encoded in again.into_iter().flatten() {
        assert_eq!(encoded, bytes, "a value that would be written in another way");
        is_taken = true;
    }
    let Ok(frame) = Frame::parse(alluvium_types::fuzz::sealed(bytes).into()) else {
        return is_taken;
    };
    if let Some(membership) = frame.get_membership() {
        let again = Frame::blank().with_membership(membership);
        assert_eq!(again.entry().header(), frame.entry().header());
        assert!(frame.members_in_words().is_some(), "a membership is told in words");
    }
    true
}

/// Reads bytes as a snapshot file, both unchanged and with corrected checksums.
///
/// # Panics
/// If reading panics.
#[must_use]
pub fn snapshot_file(bytes: &[u8]) -> bool {
    let is_taken = read_to_end(&mut &*bytes).is_ok();
    read_to_end(&mut resealed(bytes).as_slice()).is_ok() || is_taken
}

#[cfg(test)]
mod tests;
