//! Verification of a JSON Web Token.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::public_key::PublicKey;

const CLOCK_SKEW_SECONDS: f64 = 30.0;

/// The header fields that verification reads. Any other field may have any type.
#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    crit: Option<Value>,
}

/// A token whose signature has not been checked.
pub(super) struct Token<'a> {
    header: Header,
    claims: &'a str,
    signed: &'a str,
    signature: Vec<u8>,
}

impl<'a> Token<'a> {
    /// Returns `None` if the text is malformed, or requires an extension.
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let header = decode::<Header>(header).filter(|it| it.crit.is_none())?;
        Some(Self { header, claims, signed, signature: URL_SAFE_NO_PAD.decode(signature).ok()? })
    }

    pub(super) fn key_id(&self) -> Option<&str> {
        self.header.kid.as_deref()
    }

    /// Returns the claims, if one of the keys has signed them.
    pub(super) fn verify(&self, keys: &[PublicKey]) -> Result<Value, &'static str> {
        let (algorithm, message) = (&self.header.alg, self.signed.as_bytes());
        if !keys.iter().any(|key| key.has_signed(algorithm, message, &self.signature)) {
            return Err("invalid signature");
        }
        decode(self.claims).ok_or("malformed claims")
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// Returns whether a claim is `value`, or a list that has it.
pub(super) fn has(claim: &Value, value: &str) -> bool {
    claim == value || claim.as_array().is_some_and(|all| all.iter().any(|it| it == value))
}

/// Returns whether the issuer vouches for the claim `email`. Entra does so with `xms_edov`, and
/// Cognito quotes the boolean.
pub(super) fn is_email_verified(claims: &Value) -> bool {
    let is_true = |claim: &Value| claim == true || claim == "true" || claim == "1";
    is_true(&claims["email_verified"]) || is_true(&claims["xms_edov"])
}

/// Fails unless the claims are valid at `now_ms`.
pub(super) fn check_times(claims: &Value, now_ms: u64) -> Result<(), &'static str> {
    let now = now_ms as f64 / 1_000.0;
    let expiry = claims["exp"].as_f64().ok_or("it has no expiry time")?;
    // Some issuers quote the number.
    let number = |it: &Value| it.as_f64().or_else(|| it.as_str()?.parse().ok());
    let start = if claims["nbf"].is_null() { Some(now) } else { number(&claims["nbf"]) };
    let start = start.ok_or("its start time is malformed")?;
    let checks = [
        (now <= expiry + CLOCK_SKEW_SECONDS, "it has expired"),
        (start <= now + CLOCK_SKEW_SECONDS, "it is not valid yet"),
    ];
    checks.into_iter().try_for_each(|(holds, reason)| holds.ok_or(reason))
}
