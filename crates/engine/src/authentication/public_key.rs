//! The public keys of an issuer, as JSON Web Keys, and the check of a signature.
//!
//! The JWT libraries need a cryptography provider for the whole process, which a node must not
//! choose for the program that embeds it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use p521::ecdsa::signature::Verifier as _;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde_json::Value;

/// Begins an uncompressed point of an elliptic curve.
const UNCOMPRESSED: u8 = 4;

#[derive(Debug, Clone)]
pub(super) struct PublicKey {
    pub(super) id: Option<String>,
    material: Material,
}

#[derive(Debug, Clone)]
enum Material {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Curve { name: String, point: Vec<u8> },
}

impl PublicKey {
    /// Returns the signing keys of a key set, or `None` if it is none. Symmetric keys are omitted,
    /// because any client could sign with a published one.
    pub(super) fn all_of(set: &Value) -> Option<Vec<Self>> {
        let keys = set["keys"].as_array()?.iter().filter(|key| key["use"] != "enc");
        Some(keys.filter_map(Self::parse).collect())
    }

    fn parse(key: &Value) -> Option<Self> {
        let bytes = |name| URL_SAFE_NO_PAD.decode(key[name].as_str()?.trim_end_matches('=')).ok();
        let number = |name| Some(bytes(name)?.into_iter().skip_while(|it| *it == 0).collect());
        let curve = |point| Some(Material::Curve { name: key["crv"].as_str()?.to_owned(), point });
        let material = match key["kty"].as_str()? {
            "RSA" => Material::Rsa { modulus: number("n")?, exponent: number("e")? },
            "EC" => curve([vec![UNCOMPRESSED], bytes("x")?, bytes("y")?].concat())?,
            "OKP" => curve(bytes("x")?)?,
            _ => return None,
        };
        Some(Self { id: key["kid"].as_str().map(str::to_owned), material })
    }

    /// Returns whether this key has signed `message` with the algorithm of that name.
    pub(super) fn has_signed(&self, algorithm: &str, message: &[u8], signed: &[u8]) -> bool {
        match &self.material {
            Material::Rsa { modulus: n, exponent: e } => {
                let parameters = match algorithm {
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                    "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
                    _ => return false,
                };
                RsaPublicKeyComponents { n, e }.verify(parameters, message, signed).is_ok()
            }
            Material::Curve { name, point } if algorithm == "ES512" && name == "P-521" => {
                let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(point);
                let signed = p521::ecdsa::Signature::from_slice(signed);
                key.and_then(|key| key.verify(message, &signed?)).is_ok()
            }
            Material::Curve { name, point } => {
                let algorithm: &dyn VerificationAlgorithm = match (algorithm, name.as_str()) {
                    ("ES256", "P-256") => &signature::ECDSA_P256_SHA256_FIXED,
                    ("ES384", "P-384") => &signature::ECDSA_P384_SHA384_FIXED,
                    ("EdDSA", "Ed25519") => &signature::ED25519,
                    _ => return false,
                };
                UnparsedPublicKey::new(algorithm, point).verify(message, signed).is_ok()
            }
        }
    }
}
