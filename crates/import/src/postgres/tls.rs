//! The TLS configuration of a connection to PostgreSQL.

use std::sync::Arc;

use ring::digest;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::address::Tls;
use crate::{Address, Error};

pub(super) async fn start(
    address: &Address,
    socket: TcpStream,
) -> Result<TlsStream<TcpStream>, Error> {
    #[expect(deprecated, reason = "ring is the one cryptography provider")]
    let provider = Arc::new(crypto::ring::default_provider());
    let trusted = if Tls::VerifyCa <= address.tls { address.trusted()? } else { Vec::new() };
    let verifier = Verifier {
        mode: address.tls,
        trusted,
        algorithms: provider.signature_verification_algorithms,
    };
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(Error::connection)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let name = ServerName::try_from(address.host.clone()).map_err(Error::connection)?;
    Ok(TlsConnector::from(Arc::new(builder.with_no_client_auth())).connect(name, socket).await?)
}

/// Returns the `tls-server-end-point` of RFC 5929, unless the certificate's algorithm defines none.
pub(super) fn end_point(stream: &TlsStream<TcpStream>) -> Option<Vec<u8>> {
    use x509_parser::oid_registry as oid;
    let certificate = stream.get_ref().1.peer_certificates()?.first()?;
    let signature = x509_parser::parse_x509_certificate(certificate).ok()?.1.signature_algorithm;
    let hashes = [
        (oid::OID_PKCS1_SHA1WITHRSA, &digest::SHA256),
        (oid::OID_PKCS1_SHA256WITHRSA, &digest::SHA256),
        (oid::OID_PKCS1_SHA384WITHRSA, &digest::SHA384),
        (oid::OID_PKCS1_SHA512WITHRSA, &digest::SHA512),
        (oid::OID_SIG_ECDSA_WITH_SHA256, &digest::SHA256),
        (oid::OID_SIG_ECDSA_WITH_SHA384, &digest::SHA384),
        (oid::OID_SIG_ECDSA_WITH_SHA512, &digest::SHA512),
    ];
    let (_, hash) = hashes.iter().find(|(known, _)| *known == signature.algorithm)?;
    Some(digest::digest(hash, certificate).as_ref().to_vec())
}

/// Verifies as much of the server's certificate as libpq does in a mode.
#[derive(Debug)]
struct Verifier {
    mode: Tls,
    trusted: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// Returns whether a certificate is itself trusted, and valid. OpenSSL marks a self-signed one
    /// as a CA by default, which rustls refuses for a server.
    fn is_pinned(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        self.trusted.contains(certificate)
            && x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, it)| {
                (it.validity.not_before.timestamp()..=it.validity.not_after.timestamp())
                    .contains(&now.as_secs().cast_signed())
            })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if Tls::VerifyCa <= self.mode && !self.is_pinned(certificate, now) {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(self.trusted.iter().cloned());
            verify_server_cert_signed_by_trust_anchor(
                &certificate.try_into()?,
                &roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.mode == Tls::VerifyFull {
            verify_server_name(&certificate.try_into()?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
