//! The server side of SCRAM-SHA-256 (RFC 5802, RFC 7677).

use std::fmt;

use alluvium_types::{Secret, UserName};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac};

use crate::authentication::secrets::{Salt, draw_secret, of_32};

/// The server side of one SCRAM exchange.
#[derive(Debug)]
pub struct Scram {
    /// Nobody, where nobody can have the name.
    user: Option<UserName>,
    salt: [u8; 16],
    iterations: u32,
    /// A proof of any of them will do.
    secrets: Vec<Secret>,
    begun: Option<Transcript>,
}

/// What was said so far.
#[derive(Debug)]
struct Transcript {
    /// Of the client's first message, what comes before its name: whether it would have bound the exchange to its connection.
    header: String,
    nonce: String,
    /// What both sides sign, but for the client's last message.
    signed: String,
}

impl Scram {
    pub(crate) fn new(user: UserName, salt: Salt, secrets: Vec<Secret>) -> Self {
        let Salt { bytes: salt, iterations } = salt;
        Self { user: Some(user), salt, iterations, secrets, begun: None }
    }

    /// Returns the exchange with a name that nobody can have.
    pub(super) fn of_nobody() -> Self {
        Self { user: None, salt: [0; 16], iterations: 4_096, secrets: Vec::new(), begun: None }
    }

    /// Takes the client-first message and returns the server-first message, or `None` if it is
    /// malformed.
    pub fn begin(&mut self, message: &[u8]) -> Option<String> {
        self.begin_with(message, &draw_secret())
    }

    pub(crate) fn begin_with(&mut self, message: &[u8], own_nonce: &str) -> Option<String> {
        let message = std::str::from_utf8(message).ok()?;
        let (binding, rest) = message.split_once(',')?;
        let (_authorized_as, bare) = rest.split_once(',')?;
        // Binding to the connection is not offered: whoever asks for it talks to somebody who did.
        if !matches!(binding, "n" | "y") {
            return None;
        }
        let header = message
            .strip_suffix(bare)
            .expect("the bare message is a suffix of the message")
            .to_owned();
        // A name, which was said before, and a nonce. What else may follow is of no concern; what must be understood comes first.
        let client_nonce = bare.strip_prefix("n=")?.split(',').nth(1)?.strip_prefix("r=")?;
        if client_nonce.is_empty() {
            return None;
        }
        let nonce = format!("{client_nonce}{own_nonce}");
        let answer = format!("r={nonce},s={},i={}", BASE64.encode(self.salt), self.iterations);
        let signed = format!("{bare},{answer}");
        self.begun = Some(Transcript { header, nonce, signed });
        Some(answer)
    }

    /// Takes the client-final message. Returns the server-final message and the client's proof, or
    /// `None` if authentication failed.
    #[must_use]
    pub fn end(self, message: &[u8]) -> Option<(String, Proved)> {
        let Transcript { header, nonce, signed } = self.begun?;
        let message = std::str::from_utf8(message).ok()?;
        let (without_proof, proof) = message.rsplit_once(",p=")?;
        let said = format!("c={},r={nonce}", BASE64.encode(header));
        if without_proof != said {
            return None;
        }
        let proof: [u8; 32] = BASE64.decode(proof).ok()?.try_into().ok()?;
        let signed = format!("{signed},{without_proof}");
        let sign = |key: &[u8; 32]| {
            let key = hmac::Key::new(hmac::HMAC_SHA256, key);
            of_32(hmac::sign(&key, signed.as_bytes()).as_ref())
        };
        let is_proved = |secret: &&Secret| {
            let mut client_key = sign(&secret.stored_key);
            client_key.iter_mut().zip(proof).for_each(|(byte, proof)| *byte ^= proof);
            digest::digest(&digest::SHA256, &client_key).as_ref() == secret.stored_key
        };
        let secret = self.secrets.iter().find(is_proved)?;
        let answer = format!("v={}", BASE64.encode(sign(&secret.server_key)));
        Some((answer, Proved { user: self.user?, stored_key: secret.stored_key }))
    }
}

/// Proof that a client knows a secret. It is valid until the secret is dropped.
#[derive(Clone, PartialEq, Eq)]
pub struct Proved {
    pub(super) user: UserName,
    pub(super) stored_key: [u8; 32],
}

impl fmt::Debug for Proved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proved({})", self.user)
    }
}
