//! Verification of a JSON Web Token.
//!
//! `jsonwebtoken` only parses keys. Its verification needs a cryptography provider for the whole
//! process, which a node must not choose for the program that embeds it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind};
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

const CLOCK_SKEW_SECONDS: f64 = 30.0;

/// The header fields that verification reads. Any other field may have any type.
#[derive(Deserialize)]
struct Header {
    alg: Algorithm,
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
    pub(super) fn verify(&self, keys: &[DecodingKey]) -> Result<Value, &'static str> {
        if !keys.iter().any(|key| self.is_signed_by(key)) {
            return Err("invalid signature");
        }
        decode(self.claims).ok_or("malformed claims")
    }

    /// A symmetric key signs nothing, because an issuer publishes its keys.
    fn is_signed_by(&self, key: &DecodingKey) -> bool {
        let message = self.signed.as_bytes();
        let rsa = |parameters| match key.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                RsaPublicKeyComponents { n, e }.verify(parameters, message, &self.signature).is_ok()
            }
            DecodingKeyKind::SecretOrDer(_) => false,
        };
        let curve = |algorithm: &'static dyn VerificationAlgorithm| {
            key.try_get_as_bytes().is_ok_and(|point| {
                UnparsedPublicKey::new(algorithm, point).verify(message, &self.signature).is_ok()
            })
        };
        match (key.family(), self.header.alg) {
            (AlgorithmFamily::Rsa, Algorithm::RS256) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            (AlgorithmFamily::Rsa, Algorithm::RS384) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            (AlgorithmFamily::Rsa, Algorithm::RS512) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            (AlgorithmFamily::Rsa, Algorithm::PS256) => rsa(&signature::RSA_PSS_2048_8192_SHA256),
            (AlgorithmFamily::Rsa, Algorithm::PS384) => rsa(&signature::RSA_PSS_2048_8192_SHA384),
            (AlgorithmFamily::Rsa, Algorithm::PS512) => rsa(&signature::RSA_PSS_2048_8192_SHA512),
            (AlgorithmFamily::Ec, Algorithm::ES256) => curve(&signature::ECDSA_P256_SHA256_FIXED),
            (AlgorithmFamily::Ec, Algorithm::ES384) => curve(&signature::ECDSA_P384_SHA384_FIXED),
            (AlgorithmFamily::Ed, Algorithm::EdDSA) => curve(&signature::ED25519),
            _ => false,
        }
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

/// Fails unless the claims are from `issuer`, for `audience`, and valid now.
pub(super) fn check_claims(
    claims: &Value,
    issuer: &str,
    audience: &str,
) -> Result<(), &'static str> {
    let has = |claim: &str, value: &str| {
        let claim = &claims[claim];
        claim == value || claim.as_array().is_some_and(|all| all.iter().any(|it| it == value))
    };
    let now = jsonwebtoken::get_current_timestamp() as f64;
    let expiry = claims["exp"].as_f64().ok_or("it has no expiry time")?;
    // Some issuers quote the number.
    let number = |it: &Value| it.as_f64().or_else(|| it.as_str()?.parse().ok());
    let start = if claims["nbf"].is_null() { Some(now) } else { number(&claims["nbf"]) };
    let start = start.ok_or("its start time is malformed")?;
    let checks = [
        (has("iss", issuer), "it is from another issuer"),
        (has("aud", audience), "it is for another audience"),
        (now <= expiry + CLOCK_SKEW_SECONDS, "it has expired"),
        (start <= now + CLOCK_SKEW_SECONDS, "it is not valid yet"),
    ];
    checks.into_iter().try_for_each(|(holds, reason)| holds.ok_or(reason))
}
