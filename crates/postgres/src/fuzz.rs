//! Entry points for the fuzz targets and their seeded tests, one for each kind of client input.
//!
//! They must not be called in production: they report a violated invariant to the fuzzer by
//! panicking. Each returns whether the input was accepted.

use bytes::{Bytes, BytesMut};
use pgwire::api::Type;
use pgwire::api::portal::{Format, Portal};
use pgwire::messages::startup::PasswordMessageFamily;
use pgwire::messages::{PgWireFrontendMessage, SslNegotiationMetaMessage};
use tokio_util::codec::Decoder as _;

use crate::auth::initial;
use crate::codec::Codec;
use crate::copy::fuzz::{lines, values};
use crate::parameters::value;

/// The parameter types to fuzz: those that are decoded instead of passed through.
static TYPES: [Type; 20] = [
    Type::BOOL,
    Type::INT2,
    Type::INT4,
    Type::INT8,
    Type::OID,
    Type::FLOAT4,
    Type::FLOAT8,
    Type::NUMERIC,
    Type::BYTEA,
    Type::DATE,
    Type::TIME,
    Type::TIMESTAMP,
    Type::TIMESTAMPTZ,
    Type::UUID,
    Type::BOOL_ARRAY,
    Type::INT4_ARRAY,
    Type::INT8_ARRAY,
    Type::FLOAT8_ARRAY,
    Type::TEXT_ARRAY,
    Type::TEXT,
];

/// Decodes bytes as frontend messages. The first byte selects the phase of the connection:
/// encryption negotiation, startup, authentication or normal operation.
///
/// # Panics
/// If the decoder panics, or reads a message beyond its input.
#[must_use]
pub fn messages(bytes: &[u8]) -> bool {
    let Some((&stage, bytes)) = bytes.split_first() else { return false };
    let mut codec = Codec::default();
    let stage = stage % 4;
    if 1 <= stage {
        codec.expect_startup();
    }
    if 2 <= stage {
        codec.expect_proof();
    }
    if 3 <= stage {
        codec.expect_statements();
    }
    let (mut bytes, mut is_taken) = (BytesMut::from(bytes), false);
    while let Ok(Some(message)) = codec.decode(&mut bytes) {
        is_taken = true;
        if let PgWireFrontendMessage::SslNegotiation(SslNegotiationMetaMessage::None) = message {
            codec.expect_startup();
        } else if let PgWireFrontendMessage::Startup(_) = message {
            codec.expect_proof();
        } else if let PgWireFrontendMessage::PasswordMessageFamily(PasswordMessageFamily::Raw(
            said,
        )) = message
        {
            drop(initial(&said.freeze()));
        }
    }
    is_taken
}

/// Decodes bytes as a parameter value. The first byte selects the type, and text or binary format.
///
/// # Panics
/// If the decoder panics.
#[must_use]
pub fn parameter(bytes: &[u8]) -> bool {
    let Some((&how, bytes)) = bytes.split_first() else { return false };
    let data_type = &TYPES[usize::from(how >> 1) % TYPES.len()];
    let is_text = how & 1 == 1;
    let mut portal = Portal::<()>::default();
    portal.parameter_format = if is_text { Format::UnifiedText } else { Format::UnifiedBinary };
    portal.parameters = vec![Some(Bytes::copy_from_slice(bytes))];
    value(&portal, 0, data_type).is_ok()
}

/// Parses bytes as `COPY` data in the text format, or in CSV if the first byte is odd.
///
/// # Panics
/// If the parser panics, if the rows depend on how the input is split into chunks, or if they
/// change when they are written and parsed again.
#[must_use]
pub fn copied_text(bytes: &[u8]) -> bool {
    lines(bytes)
}

/// Parses bytes as `COPY` data in the binary format.
///
/// # Panics
/// If the parser panics, or if the rows depend on how the input is split into chunks.
#[must_use]
pub fn copied_binary(bytes: &[u8]) -> bool {
    values(bytes)
}

#[cfg(test)]
mod tests;
