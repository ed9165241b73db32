//! What the fuzz targets call, and a test with a seed in every run: one function for each way in.
//!
//! It must not be called in production: it panics when a promise is broken, which is how a search finds that. Invariant:
//! each function says whether it took the bytes, and what it took encodes to the same bytes again.

use openraft::entry::RaftPayload as _;

use crate::encoding::{
    decode_kept_membership, decode_log_id, decode_membership, decode_vote, encode_kept_membership,
    encode_log_id, encode_membership, encode_vote,
};
use crate::frame::Frame;
use crate::repair::Told;
use crate::snapshots::{read_to_end, resealed};

/// Reads bytes as each value that consensus keeps or sends: a vote, the identity of an entry, a membership with and without
/// the entry that set it, what a member says to a repair, and the frame of an entry.
///
/// # Panics
/// When reading does, or takes what encodes to other bytes.
#[must_use]
pub fn consensus(bytes: &[u8]) -> bool {
    let again = [
        decode_vote(bytes).ok().map(|vote| encode_vote(&vote)),
        decode_log_id(bytes).ok().map(|id| encode_log_id(&id)),
        decode_membership(bytes).ok().map(|membership| encode_membership(&membership)),
        // No bytes are no membership yet, which is kept as one when it is written again.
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

/// Reads bytes as a snapshot file, as they are and with right checksums.
///
/// # Panics
/// When reading does.
#[must_use]
pub fn snapshot_file(bytes: &[u8]) -> bool {
    let is_taken = read_to_end(&mut &*bytes).is_ok();
    read_to_end(&mut resealed(bytes).as_slice()).is_ok() || is_taken
}

#[cfg(test)]
mod tests;
