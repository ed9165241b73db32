//! Entry points for fuzzing the parsers of request bodies and headers. They are not for production.

use axum::http::header::{ACCEPT, IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde::de::DeserializeOwned;

use super::call::{TIMEOUT_MS, expected_index, session_of, timeout};
use super::dataset_types::{Compact, Evolve, Execute, Expire, Register, Tombstone};
use super::{accept, dataset_types};

/// Says whether bytes are a document of this kind.
pub(crate) fn is_document(kind: u8, bytes: &[u8]) -> bool {
    match kind % 7 {
        0 => read::<Register>(bytes).map(|register| register.into_message(None)).is_some(),
        1 => read::<Evolve>(bytes).is_some(),
        2 => read::<Tombstone>(bytes).is_some(),
        3 => read::<Execute>(bytes).is_some(),
        4 => read::<Compact>(bytes).is_some(),
        5 => read::<Expire>(bytes).is_some(),
        _ => read::<dataset_types::Nothing>(bytes).is_some(),
    }
}

fn read<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes).ok()
}

/// Says whether a header may have this value.
pub(crate) fn is_header(name: u8, value: &[u8]) -> bool {
    let Ok(value) = HeaderValue::from_bytes(value) else { return false };
    let of = |name: HeaderName| HeaderMap::from_iter([(name, value.clone())]);
    match name % 5 {
        0 => timeout(&of(HeaderName::from_static(TIMEOUT_MS))).is_ok(),
        1 => value.to_str().is_ok_and(|text| session_of(text).is_ok()),
        2 => expected_index(&of(IF_MATCH)).is_ok(),
        3 => expected_index(&of(IF_NONE_MATCH)).is_ok(),
        _ => accept::wanted(&of(ACCEPT)).is_ok(),
    }
}
