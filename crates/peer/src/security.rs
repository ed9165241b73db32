//! Peer authentication: mutual TLS with one certificate authority, or none.
//!
//! A node's certificate has a name made of its node ID and cluster ID, so it cannot act as another
//! node. This module does not issue certificates, and never prints a key.

use std::fmt;
use std::path::Path;

use rustls_pki_types::pem::PemObject as _;
use tonic::transport::{Certificate, CertificateDer, ClientTlsConfig, ServerTlsConfig};

use crate::Error;
use crate::identity::Identity;
use crate::limits::HANDSHAKE_MAX;

/// How a node authenticates its peers.
#[derive(Clone)]
pub enum Security {
    /// No authentication: for a loopback address or a private network.
    Open,
    /// Each side presents a certificate from the same authority.
    Mutual {
        /// The authority's certificate, in PEM.
        authority: Vec<u8>,
        /// This node's certificate, in PEM.
        certificate: Vec<u8>,
        /// This node's key, in PEM.
        key: Vec<u8>,
    },
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Open => "Open",
            Self::Mutual { .. } => "Mutual",
        })
    }
}

/// Returns the name that a node's certificate is valid for.
#[must_use]
pub(crate) fn certified_name(identity: Identity) -> String {
    format!("node-{}.{:032x}.alluvium", identity.node, identity.cluster)
}

/// Returns the second name in every node certificate of a cluster. A joining node verifies this
/// one, because it does not know which member it contacts.
#[must_use]
pub(crate) fn member_name(cluster: u128) -> String {
    format!("member.{cluster:032x}.alluvium")
}

/// Returns the node that a certificate name identifies.
fn identity_of_name(name: &str) -> Option<Identity> {
    let (node, rest) = name.strip_prefix("node-")?.split_once('.')?;
    let cluster = u128::from_str_radix(rest.strip_suffix(".alluvium")?, 16).ok()?;
    let identity = Identity { cluster, node: node.parse().ok()? };
    (certified_name(identity) == name).then_some(identity)
}

/// Returns whether a certificate identifies a node. Its issuer was verified earlier.
pub(crate) fn speaks_for(certificate: &CertificateDer<'_>, claimed: Identity) -> bool {
    let Ok(certificate) = webpki::EndEntityCert::try_from(certificate) else { return false };
    certificate.valid_dns_names().any(|name| name == certified_name(claimed))
}

impl Security {
    /// Reads the certificates and the key from PEM files.
    ///
    /// # Errors
    /// [`Error::Unreadable`]; [`Error::Certificate`] if a file holds something else.
    pub fn read(authority: &Path, certificate: &Path, key: &Path) -> Result<Self, Error> {
        let read = |path: &Path, what: &str| {
            let unreadable = |source| Error::Unreadable { path: path.to_path_buf(), source };
            let bytes = std::fs::read(path).map_err(unreadable)?;
            let is_pem = bytes.windows(what.len()).any(|window| window == what.as_bytes());
            let reason = || format!("no \"{what}\" PEM section found");
            match is_pem {
                true => Ok(bytes),
                false => Err(Error::Certificate { path: path.to_path_buf(), reason: reason() }),
            }
        };
        Ok(Self::Mutual {
            authority: read(authority, "CERTIFICATE")?,
            certificate: read(certificate, "CERTIFICATE")?,
            key: read(key, "PRIVATE KEY")?,
        })
    }

    /// Returns the identity in this node's certificate, or `None` without TLS.
    ///
    /// # Errors
    /// [`Error::Certificate`] if it is not a node certificate.
    pub fn identity(&self) -> Result<Option<Identity>, Error> {
        let Self::Mutual { certificate, .. } = self else { return Ok(None) };
        let unusable = |reason: &str| Error::Certificate {
            path: "the node's certificate".into(),
            reason: reason.to_owned(),
        };
        let der = CertificateDer::from_pem_slice(certificate);
        let der = der.map_err(|_malformed| unusable("not in PEM format"))?;
        let parsed = webpki::EndEntityCert::try_from(&der);
        let parsed = parsed.map_err(|_malformed| unusable("could not parse the certificate"))?;
        let found = parsed.valid_dns_names().find_map(identity_of_name);
        found.map(Some).ok_or_else(|| unusable("the certificate does not name a cluster and node"))
    }

    pub(crate) fn is_mutual(&self) -> bool {
        matches!(self, Self::Mutual { .. })
    }

    /// Returns the server's TLS configuration, which requires client certificates.
    pub(crate) fn of_server(&self) -> Option<ServerTlsConfig> {
        let Self::Mutual { authority, certificate, key } = self else { return None };
        let own = tonic::transport::Identity::from_pem(certificate, key);
        let authority = Certificate::from_pem(authority);
        let config = ServerTlsConfig::new().identity(own).client_ca_root(authority);
        Some(config.timeout(HANDSHAKE_MAX))
    }

    /// Returns the TLS configuration of a joining node, which accepts any member of its cluster.
    pub(crate) fn of_newcomer(&self) -> Result<Option<ClientTlsConfig>, Error> {
        let own = self.identity()?;
        Ok(own.and_then(|own| self.of_client_named(member_name(own.cluster))))
    }

    /// Returns a client TLS configuration that accepts only the target node.
    pub(crate) fn of_client(&self, target: Identity) -> Option<ClientTlsConfig> {
        self.of_client_named(certified_name(target))
    }

    fn of_client_named(&self, name: String) -> Option<ClientTlsConfig> {
        let Self::Mutual { authority, certificate, key } = self else { return None };
        let own = tonic::transport::Identity::from_pem(certificate, key);
        let authority = Certificate::from_pem(authority);
        let config = ClientTlsConfig::new().identity(own).ca_certificate(authority);
        Some(config.domain_name(name).timeout(HANDSHAKE_MAX))
    }
}
