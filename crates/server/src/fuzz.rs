//! Entry points for the fuzz targets and for a seeded test: one function for each kind of input.
//!
//! Each returns whether it accepted the bytes, and panics unless accepted input survives a round
//! trip. They are not for production.

use alluvium_messages::options_to;
use alluvium_proto::v1;
use prost::Message as _;

use crate::convert::{
    access_from, access_to, caller_from, change_to, changes_from, field_to, fields_from,
    options_from, place_from, place_to,
};
use crate::http::fuzz::{is_document, is_header};

/// Reads bytes as a message of gRPC and what it has as the engine takes it; the first byte says which message.
///
/// # Panics
/// When reading does, or what was read is another thing after the way back.
#[must_use]
pub fn message(bytes: &[u8]) -> bool {
    let Some((&kind, bytes)) = bytes.split_first() else { return false };
    match kind % 4 {
        0 => v1::RegisterRequest::decode(bytes).is_ok_and(is_register),
        1 => v1::EvolveRequest::decode(bytes).is_ok_and(is_evolve),
        2 => v1::ChangeAccessRequest::decode(bytes).is_ok_and(is_access),
        _ => v1::PutBucketRequest::decode(bytes).is_ok_and(is_bucket),
    }
}

fn is_register(request: v1::RegisterRequest) -> bool {
    drop(caller_from(request.caller));
    let (Ok(fields), Ok(options)) = (fields_from(request.columns), options_from(request.options))
    else {
        return false;
    };
    let back = fields_from(fields.iter().map(field_to).collect());
    assert_eq!(back.ok(), Some(fields), "columns changed on the way back");
    let back = options_from(Some(options_to(&options)));
    assert_eq!(back.ok(), Some(options), "options changed on the way back");
    true
}

fn is_evolve(request: v1::EvolveRequest) -> bool {
    let Ok(changes) = changes_from(request.changes) else { return false };
    let back = changes_from(changes.iter().map(change_to).collect());
    assert_eq!(back.ok(), Some(changes), "changes are others on the way back");
    true
}

fn is_access(request: v1::ChangeAccessRequest) -> bool {
    let Ok(change) = access_from(request.change) else { return false };
    let back = access_from(Some(access_to(change.clone())));
    assert_eq!(back.ok(), Some(change), "a change of access is another on the way back");
    true
}

fn is_bucket(request: v1::PutBucketRequest) -> bool {
    let Some(place) = request.place.map(place_from) else { return false };
    assert_eq!(place_from(place_to(place.clone())), place, "a place is another on the way back");
    place.validate().is_ok()
}

/// Reads bytes as a JSON document of HTTP; the first byte says which.
///
/// # Panics
/// When reading does.
#[must_use]
pub fn document(bytes: &[u8]) -> bool {
    bytes.split_first().is_some_and(|(kind, bytes)| is_document(*kind, bytes))
}

/// Reads bytes as the value of a header; the first byte says of which.
///
/// # Panics
/// When reading does.
#[must_use]
pub fn header(bytes: &[u8]) -> bool {
    bytes.split_first().is_some_and(|(name, value)| is_header(*name, value))
}

#[cfg(test)]
mod tests;
