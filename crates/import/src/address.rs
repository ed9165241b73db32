//! Database URLs. One that could hold a password is refused, so a valid one is safe to show.

use std::fmt;
use std::str::FromStr;

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;

use crate::Error;
use crate::limits::TEXT_BYTES_MAX;

/// The protocol of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dialect {
    /// PostgreSQL.
    Postgres,
    /// MySQL and MariaDB.
    Mysql,
}

/// How much TLS is required, as in libpq's `sslmode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tls {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

/// Whether SCRAM authentication is bound to the TLS connection, as in libpq's `channel_binding`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Binding {
    Disable,
    Prefer,
    Require,
}

/// A parsed URL of a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    text: String,
    /// The protocol.
    pub dialect: Dialect,
    pub(crate) user: String,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) database: String,
    pub(crate) tls: Tls,
    /// The file with the trusted certificates, or `system`, in place of the usual ones.
    pub(crate) authority: Option<String>,
    pub(crate) binding: Binding,
}

fn invalid(reason: &'static str) -> Error {
    Error::Url { reason }
}

fn decoded(text: &str) -> Result<String, Error> {
    let text = percent_encoding::percent_decode_str(text).decode_utf8().ok();
    let text = text.filter(|text| !text.contains(char::is_control));
    text.map(String::from).ok_or(invalid("it has a character that is not allowed"))
}

impl FromStr for Address {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let (dialect, port) = match scheme.to_ascii_lowercase().as_str() {
            "postgresql" | "postgres" => (Dialect::Postgres, 5432),
            "mysql" | "mariadb" => (Dialect::Mysql, 3306),
            _ => return Err(invalid("it must begin with postgresql:// or mysql://")),
        };
        if TEXT_BYTES_MAX < text.len() {
            return Err(invalid("it is longer than 1,024 bytes"));
        }
        // The last one, because a password may have any character, also `@`, `/` and `?`.
        let (user, rest) = rest.rsplit_once('@').ok_or(invalid("it names no user"))?;
        let user = decoded(user)?;
        if user.contains([':', '?', '/']) || rest.to_ascii_lowercase().contains("password=") {
            return Err(Error::PasswordInUrl);
        }
        let (rest, parameters) = rest.split_once('?').unwrap_or((rest, ""));
        let (server, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = match server.rsplit_once(':').filter(|_| !server.ends_with(']')) {
            Some((host, port)) => (host, port.parse().ok().ok_or(invalid("its port is invalid"))?),
            None => (server, port),
        };
        let is_name = |it: char| it.is_ascii_alphanumeric() || "-._:".contains(it);
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        if user.is_empty() || host.is_empty() || !host.chars().all(is_name) || database.is_empty() {
            return Err(invalid("it must name a user, one host and a database"));
        }
        let (text, database) = (text.to_owned(), decoded(database)?);
        let (tls, authority, binding) = tls_of(parameters)?;
        if binding == Binding::Require && (dialect != Dialect::Postgres || tls == Tls::Disable) {
            return Err(invalid("channel_binding=require needs PostgreSQL and TLS"));
        }
        Ok(Self { text, dialect, user, host, port, database, tls, authority, binding })
    }
}

fn tls_of(parameters: &str) -> Result<(Tls, Option<String>, Binding), Error> {
    let (mut tls, mut authority, mut binding) = (None, None, Binding::Prefer);
    for parameter in parameters.split('&').filter(|it| !it.is_empty()) {
        match parameter.split_once('=') {
            Some(("sslmode" | "ssl-mode", mode)) => {
                tls = Some(match mode.to_ascii_lowercase().as_str() {
                    "disable" | "disabled" => Tls::Disable,
                    "prefer" | "preferred" => Tls::Prefer,
                    "require" | "required" => Tls::Require,
                    "verify-ca" | "verify_ca" => Tls::VerifyCa,
                    "verify-full" | "verify_identity" => Tls::VerifyFull,
                    _ => {
                        return Err(invalid(
                            "sslmode is disable, prefer, require, verify-ca or verify-full",
                        ));
                    }
                });
            }
            Some(("sslrootcert" | "ssl-ca", path)) => authority = Some(decoded(path)?),
            Some(("channel_binding", "disable")) => binding = Binding::Disable,
            Some(("channel_binding", "prefer")) => binding = Binding::Prefer,
            Some(("channel_binding", "require")) => binding = Binding::Require,
            Some(("channel_binding", _)) => {
                return Err(invalid("channel_binding is disable, prefer or require"));
            }
            _ => {
                return Err(invalid(
                    "its only parameters are sslmode, sslrootcert and channel_binding",
                ));
            }
        }
    }
    let tls = match (tls, authority.as_deref()) {
        // Anybody can get a certificate from a public CA, so only its name proves anything.
        (Some(Tls::VerifyCa), None | Some("system")) => {
            return Err(invalid("sslmode=verify-ca needs sslrootcert with the path of a CA file"));
        }
        (Some(Tls::VerifyCa), Some(_)) => Tls::VerifyCa,
        (None | Some(Tls::Require | Tls::VerifyFull), Some(_)) => Tls::VerifyFull,
        (Some(_), Some(_)) => {
            return Err(invalid("sslrootcert needs sslmode=verify-ca or verify-full"));
        }
        (tls, None) => tls.unwrap_or(Tls::Prefer),
    };
    Ok((tls, authority, binding))
}

impl Address {
    /// Returns the certificates of the CA file, or else those that the system trusts.
    pub(crate) fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let Some(path) = self.authority.as_ref().filter(|it| *it != "system") else {
            return Ok(rustls_native_certs::load_native_certs().certs);
        };
        let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect);
        read.map_err(|error| Error::Authority { path: path.clone(), reason: error.to_string() })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_url_are_decoded() {
        let address: Address =
            "MariaDB://me%40corp@[::1]/my%20shop?ssl-mode=REQUIRED".parse().expect("valid");
        let Address { dialect, user, host, port, database, tls, .. } = address;
        assert_eq!((dialect, port, tls), (Dialect::Mysql, 3306, Tls::Require));
        assert_eq!([user, host, database], ["me@corp", "::1", "my shop"]);
        let address: Address = "postgres://u@h:1/d?sslrootcert=/ca.pem".parse().expect("valid");
        assert_eq!((address.port, address.tls), (1, Tls::VerifyFull));
    }

    #[test]
    fn a_url_with_a_password_is_refused_and_not_repeated() {
        for scheme in ["postgresql://", "mysql://", "oracle://", "jdbc:mysql://", ""] {
            for rest in [
                "u:secret@h/d",
                "u:p@secret@h/d",
                "u:5432/secret@h/d",
                "u:a?secret#@h/d",
                "u%3Asecret@h/d",
                "u:secret/d",
                "u@h:secret/d",
                "u@h/d?password=secret",
                "u@h/d?password=secret@h/d",
                "u@h/d?pwd=secret",
                "u@h/d?sslmode=secret",
            ] {
                let error = format!("{scheme}{rest}").parse::<Address>().expect_err(rest);
                assert!(!format!("{error} {error:?}").contains("secret"), "{error}");
            }
        }
    }
}
