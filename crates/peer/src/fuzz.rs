//! The entry point of the fuzz target, which a seeded test also calls in every run.
//!
//! Not for production: it panics to report a violated property. The property is that an accepted
//! message is unchanged by a round trip.

use alluvium_proto::peer::v1 as wire;
use alluvium_raft::check_append;
use prost::Message as _;

use crate::convert::{
    answer_of_wire, answer_to_wire, append_of_wire, append_to_wire, reply_of_wire, reply_to_wire,
    transfer_of_wire, transfer_to_wire, vote_of_wire, vote_to_wire,
};
use crate::leader_client::error_of;

/// Decodes bytes as a peer message. The first byte selects the type.
///
/// # Panics
/// If decoding panics, or a round trip changes the message.
#[must_use]
pub fn message(bytes: &[u8]) -> bool {
    let Some((&kind, bytes)) = bytes.split_first() else { return false };
    match kind % 6 {
        0 => wire::AppendRequest::decode(bytes).is_ok_and(is_append),
        1 => wire::AppendReply::decode(bytes).is_ok_and(is_reply),
        2 => wire::VoteRequest::decode(bytes).is_ok_and(|request| {
            let Ok(read) = vote_of_wire(request) else { return false };
            assert_eq!(vote_of_wire(vote_to_wire(&read)).as_ref(), Ok(&read));
            true
        }),
        3 => wire::VoteReply::decode(bytes).is_ok_and(|reply| {
            let Ok(read) = answer_of_wire(reply) else { return false };
            assert_eq!(answer_of_wire(answer_to_wire(&read)).as_ref(), Ok(&read));
            true
        }),
        4 => wire::TransferRequest::decode(bytes).is_ok_and(|request| {
            let Ok(read) = transfer_of_wire(request) else { return false };
            assert_eq!(transfer_of_wire(transfer_to_wire(&read)).as_ref(), Ok(&read));
            true
        }),
        _ => wire::Refusal::decode(bytes).map(error_of).is_ok(),
    }
}

fn is_append(request: wire::AppendRequest) -> bool {
    let Ok(read) = append_of_wire(request) else { return false };
    let is_legal = check_append(&read).is_ok();
    let sent = append_to_wire(read);
    let back = append_of_wire(sent.clone()).expect("it was read before");
    assert_eq!(append_to_wire(back), sent);
    is_legal
}

fn is_reply(reply: wire::AppendReply) -> bool {
    let Ok(read) = reply_of_wire(reply) else { return false };
    assert_eq!(reply_of_wire(reply_to_wire(&read)).as_ref(), Ok(&read));
    true
}

#[cfg(test)]
mod tests;
