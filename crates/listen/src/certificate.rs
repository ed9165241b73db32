//! A certificate and its key in files, which may be replaced while the server runs.
//!
//! Clients are accepted while the files are being written, and always get a certificate with its
//! matching key.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

/// Shows each client the last pair that the files had.
pub(crate) struct CertificateFiles {
    /// That of the certificate, and that of the key.
    paths: [PathBuf; 2],
    provider: Arc<CryptoProvider>,
    // Read by each handshake; held to compare and to parse.
    last: Mutex<Last>,
}

struct Last {
    /// What the files had at the last look, usable or not; nothing when they could not be read.
    contents: Option<[Vec<u8>; 2]>,
    shown: Arc<CertifiedKey>,
    /// The chain of `shown`, in PEM.
    chain: Vec<u8>,
}

impl CertificateFiles {
    pub(crate) fn read(paths: [&Path; 2], provider: Arc<CryptoProvider>) -> io::Result<Self> {
        let paths = paths.map(Path::to_owned);
        let contents = contents_of(&paths)?;
        let shown = pair_of(&contents, &provider)?;
        Ok(Self {
            paths,
            provider,
            last: Mutex::new(Last { chain: contents[0].clone(), contents: Some(contents), shown }),
        })
    }

    pub(crate) fn chain(&self) -> Vec<u8> {
        self.reload().chain.clone()
    }

    fn reload(&self) -> MutexGuard<'_, Last> {
        // Two small files from the kernel's cache cost less than the signature that follows.
        let read = contents_of(&self.paths);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if read.as_ref().ok() != last.contents.as_ref() {
            last.contents = read.as_ref().ok().cloned();
            match read.and_then(|contents| Ok((pair_of(&contents, &self.provider)?, contents))) {
                Ok((pair, [chain, _])) => {
                    tracing::info!("reloaded the TLS certificate");
                    (last.shown, last.chain) = (pair, chain);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot reload the TLS certificate; using the old one");
                }
            }
        }
        last
    }
}

impl ResolvesServerCert for CertificateFiles {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.reload().shown))
    }
}

impl fmt::Debug for CertificateFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // No key is printed.
        f.debug_tuple("CertificateFiles").field(&self.paths).finish()
    }
}

fn contents_of([certificate, key]: &[PathBuf; 2]) -> io::Result<[Vec<u8>; 2]> {
    let read = |path: &Path| {
        let named =
            |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        std::fs::read(path).map_err(named)
    };
    Ok([read(certificate)?, read(key)?])
}

fn pair_of(
    [certificate, key]: &[Vec<u8>; 2],
    provider: &CryptoProvider,
) -> io::Result<Arc<CertifiedKey>> {
    let unusable =
        |what: &str| io::Error::new(io::ErrorKind::InvalidInput, format!("no PEM {what} found"));
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(certificate).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    let chain = chain.ok_or_else(|| unusable("certificate"))?;
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|_malformed| unusable("private key"))?;
    // It refuses the key of another certificate.
    let pair = CertifiedKey::from_der(chain, key, provider);
    pair.map(Arc::new).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}
