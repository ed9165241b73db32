//! The TLS configuration of a connection to PostgreSQL.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject as _;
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
    let provider = Arc::new(crypto::ring::default_provider());
    let verifier = AnyCertificate(provider.signature_verification_algorithms);
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder.map_err(Error::connection)?;
    let builder = match address.tls == Tls::VerifyFull {
        true => builder.with_root_certificates(roots(address.authority.as_deref())?),
        false => builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)),
    };
    let name = ServerName::try_from(address.host.clone()).map_err(Error::connection)?;
    Ok(TlsConnector::from(Arc::new(builder.with_no_client_auth())).connect(name, socket).await?)
}

fn roots(authority: Option<&str>) -> Result<RootCertStore, Error> {
    let certificates =
        match authority {
            Some(path) => CertificateDer::pem_file_iter(path).and_then(Iterator::collect).map_err(
                |error| Error::Authority { path: path.to_owned(), reason: error.to_string() },
            )?,
            None => rustls_native_certs::load_native_certs().certs,
        };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    Ok(roots)
}

/// Encrypts without authenticating the server, as libpq does below `verify-ca`.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
