//! The codec that decodes frontend messages and encodes backend messages.
//!
//! An oversized message is rejected without waiting for its body. Invariant: a message's length is
//! checked before its body is buffered, and the parser sees one whole message and nothing of the
//! next.

use bytes::BytesMut;
use pgwire::error::PgWireError;
use pgwire::messages::{
    DecodeContext, PgWireBackendMessage, PgWireFrontendMessage, ProtocolVersion,
};
use tokio_util::codec::{Decoder, Encoder};

use crate::framing::is_whole;

/// The maximum size of a message, such as a statement with its parameter values, or `CopyData`.
const MESSAGE_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The maximum size of a message before authentication, which needs only a user name and a SCRAM
/// proof.
const UNAUTHENTICATED_BYTES_MAX: usize = 10_000;
/// The size of the message type byte, which precedes the length except in the startup packets.
const KIND_BYTES: usize = 1;

/// The message codec. It tracks the phase of the connection, which determines how bytes are
/// decoded.
#[derive(Debug)]
pub(crate) struct Codec {
    context: DecodeContext,
    bytes_max: usize,
}

impl Default for Codec {
    fn default() -> Self {
        let context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
        Self { context, bytes_max: UNAUTHENTICATED_BYTES_MAX }
    }
}

impl Codec {
    /// Ends encryption negotiation. The startup message comes next.
    pub(crate) fn expect_startup(&mut self) {
        self.context.awaiting_frontend_ssl = false;
    }

    /// Records that the startup message has arrived. Authentication messages may follow.
    pub(crate) fn expect_proof(&mut self) {
        self.context.awaiting_frontend_startup = false;
    }

    /// Raises the message size limit, once the client has authenticated or if authentication is
    /// off.
    pub(crate) fn expect_statements(&mut self) {
        self.bytes_max = MESSAGE_BYTES_MAX;
    }
}

impl Decoder for Codec {
    type Item = PgWireFrontendMessage;
    type Error = PgWireError;

    fn decode(&mut self, bytes: &mut BytesMut) -> Result<Option<Self::Item>, PgWireError> {
        let start = if self.context.awaiting_frontend_startup { 0 } else { KIND_BYTES };
        let Some(length) = bytes.get(start..start + size_of::<u32>()) else { return Ok(None) };
        let length = u32::from_be_bytes(length.try_into().expect("four bytes"));
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        if self.bytes_max < length {
            return Err(PgWireError::MessageTooLarge(self.bytes_max, length));
        }
        if self.context.awaiting_frontend_ssl {
            // Anything but an encryption request stays in the buffer, and is decoded again in the
            // next phase.
            return PgWireFrontendMessage::decode(bytes, &self.context);
        }
        if bytes.len() < start + length {
            return Ok(None);
        }
        let mut message = bytes.split_to(start + length);
        let has_its_parts = match (self.context.awaiting_frontend_startup, message.first()) {
            (false, Some(&kind)) => {
                let body = message.get(start + size_of::<u32>()..);
                body.is_some_and(|body| is_whole(kind, body))
            }
            (true, _) | (false, None) => true,
        };
        let parsed = match has_its_parts {
            true => PgWireFrontendMessage::decode(&mut message, &self.context)?,
            false => None,
        };
        let malformed = || {
            PgWireError::ApiError("invalid message: its length does not match its contents".into())
        };
        parsed.map(Some).ok_or_else(malformed)
    }
}

impl Encoder<PgWireBackendMessage> for Codec {
    type Error = PgWireError;

    fn encode(
        &mut self,
        mut message: PgWireBackendMessage,
        bytes: &mut BytesMut,
    ) -> Result<(), PgWireError> {
        escape_nuls(&mut message);
        message.encode(bytes)
    }
}

/// Escapes NUL in the strings of a message. The protocol ends a string with it, so the client
/// would read the rest as further fields.
#[expect(clippy::wildcard_enum_match_arm, reason = "other messages have no string from a user")]
fn escape_nuls(message: &mut PgWireBackendMessage) {
    let escape = |text: &mut String| {
        if text.contains('\0') {
            *text = text.replace('\0', "\\0");
        }
    };
    match message {
        PgWireBackendMessage::ErrorResponse(error) => {
            error.fields.iter_mut().for_each(|(_, text)| escape(text));
        }
        PgWireBackendMessage::NoticeResponse(notice) => {
            notice.fields.iter_mut().for_each(|(_, text)| escape(text));
        }
        PgWireBackendMessage::RowDescription(columns) => {
            columns.fields.iter_mut().for_each(|column| escape(&mut column.name));
        }
        PgWireBackendMessage::ParameterStatus(status) => escape(&mut status.value),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nul_in_a_message_cannot_start_another_field() {
        let fields = vec![(b'C', "22P02".to_owned()), (b'M', "x\0C40001".to_owned())];
        let error = pgwire::messages::response::ErrorResponse::new(fields);
        let mut bytes = BytesMut::new();
        let encoded =
            Codec::default().encode(PgWireBackendMessage::ErrorResponse(error), &mut bytes);
        encoded.expect("it is encoded");
        assert_eq!(&bytes[5..], b"C22P02\0Mx\\0C40001\0\0");
    }

    #[test]
    fn who_has_proved_nothing_is_not_listened_to_for_long() {
        let mut codec = Codec::default();
        codec.expect_startup();
        codec.expect_proof();
        // The start of a 1 MiB `Query` message.
        let mut begun = BytesMut::from(&b"Q\0\x10\0\0SELECT"[..]);
        let refused = codec.decode(&mut begun.clone());
        assert!(matches!(refused, Err(PgWireError::MessageTooLarge(10_000, 1_048_576))));
        codec.expect_statements();
        let waits = codec.decode(&mut begun);
        assert!(matches!(waits, Ok(None)), "the rest is waited for: {waits:?}");
    }

    #[test]
    fn a_message_that_lies_about_its_length_is_refused_and_takes_nothing_of_the_next() {
        let mut codec = Codec::default();
        codec.expect_startup();
        codec.expect_proof();
        // A SASL message whose length is too small to cover the length field, and two messages with
        // missing fields.
        for lie in [&b"p\0\0\0\0abcd"[..], b"B\0\0\0\x08\0\0\xff\xff", b"E\0\0\0\x05\0"] {
            let mut bytes = BytesMut::from(&[lie, b"S\0\0\0\x04"].concat()[..]);
            let refused = codec.decode(&mut bytes);
            assert!(matches!(refused, Err(PgWireError::ApiError(_))), "{lie:?}: {refused:?}");
        }
        let mut two = BytesMut::from(&b"Q\0\0\0\x06;\0S\0\0\0\x04"[..]);
        let query = codec.decode(&mut two);
        assert!(matches!(query, Ok(Some(PgWireFrontendMessage::Query(_)))), "{query:?}");
        let sync = codec.decode(&mut two);
        assert!(matches!(sync, Ok(Some(PgWireFrontendMessage::Sync(_)))), "{sync:?}");
        assert!(two.is_empty());
    }
}
