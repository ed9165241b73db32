//! A connection with optional TLS.
//!
//! The handshake runs on the first read or write, so it never blocks the accept loop. Once TLS is
//! requested, no byte bypasses it.

use std::fmt;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::future::BoxFuture;
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;

use crate::certificate::CertificateFiles;
use crate::connection::{Connection, Origin};
use crate::open_calls::OpenCall;

/// How long a client may take to agree on keys.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// What a server shows to be believed, and what it speaks.
#[derive(Clone)]
pub struct Encryption(Arc<ServerConfig>, Arc<CertificateFiles>);

impl fmt::Debug for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // No key is printed.
        f.write_str("Encryption")
    }
}

impl Encryption {
    /// Reads a certificate, with those that lead to its authority, and its key, both in PEM. Each new connection is shown what the files
    /// have then, so that they can be replaced while the server runs.
    ///
    /// # Errors
    /// Why a file cannot be read; [`io::ErrorKind::InvalidInput`] with what is wrong with what they hold.
    pub fn of_files(certificate: &Path, key: &Path) -> io::Result<Self> {
        #[expect(deprecated, reason = "ring is the one cryptography provider")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let files = Arc::new(CertificateFiles::read([certificate, key], Arc::clone(&provider))?);
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&files) as _);
        Ok(Self(Arc::new(config), files))
    }

    /// Returns the certificate chain that the next client gets, in PEM.
    #[must_use]
    pub fn chain(&self) -> Vec<u8> {
        self.1.chain()
    }

    /// Returns the same for a port that speaks these protocols, by their names in ALPN (RFC 7301).
    #[must_use]
    pub fn speaking(&self, protocols: &[&str]) -> Self {
        let mut config = self.0.as_ref().clone();
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        Self(Arc::new(config), Arc::clone(&self.1))
    }
}

/// A connection, encrypted or not.
pub struct Secured {
    channel: Channel,
    origin: Origin,
}

enum Channel {
    Plain(Connection),
    /// Keys are being agreed on.
    Beginning(BoxFuture<'static, io::Result<TlsStream<Connection>>>),
    Encrypted(Box<TlsStream<Connection>>),
    /// They could not be.
    Broken,
}

impl fmt::Debug for Secured {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.channel {
            Channel::Plain(_) => "Secured(plain)",
            Channel::Beginning(_) => "Secured(beginning)",
            Channel::Encrypted(_) => "Secured(encrypted)",
            Channel::Broken => "Secured(broken)",
        })
    }
}

impl Secured {
    /// Returns a connection that is encrypted from its first byte on, if there is something to do it with.
    #[must_use]
    pub fn new(mut connection: Connection, encryption: Option<&Encryption>) -> Self {
        let origin = connection.connect_info();
        let channel = match encryption {
            None => Channel::Plain(connection),
            Some(Encryption(config, _)) => {
                connection.seal();
                let accept = TlsAcceptor::from(Arc::clone(config)).accept(connection);
                Channel::Beginning(Box::pin(async move {
                    let agreed = tokio::time::timeout(HANDSHAKE_MAX, accept).await;
                    agreed.unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()))
                }))
            }
        };
        Self { channel, origin }
    }

    /// Returns the connection, encrypted from the next byte on. One that is encrypted already stays as it is.
    #[must_use]
    pub fn encrypted(self, encryption: &Encryption) -> Self {
        match self.channel {
            Channel::Plain(connection) => Self::new(connection, Some(encryption)),
            channel @ (Channel::Beginning(_) | Channel::Encrypted(_) | Channel::Broken) => {
                Self { channel, origin: self.origin }
            }
        }
    }

    /// Returns the address of the client.
    #[must_use]
    pub fn remote_address(&self) -> Option<std::net::SocketAddr> {
        self.origin.remote
    }

    /// Says whether nobody on the way reads what is said.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        !matches!(self.channel, Channel::Plain(_))
    }

    /// Says that the other side has said something useful: it is no longer among the first to go.
    pub fn open(&self) {
        self.origin.slot().open();
    }

    /// Begins something that keeps the connection its place until it is dropped.
    #[must_use]
    pub fn call(&self) -> OpenCall {
        OpenCall::by(Arc::clone(self.origin.slot()))
    }

    /// Does something with the channel once keys are agreed on.
    fn poll_open<T>(
        &mut self,
        context: &mut Context<'_>,
        plain: impl FnOnce(Pin<&mut Connection>, &mut Context<'_>) -> Poll<io::Result<T>>,
        encrypted: impl FnOnce(Pin<&mut TlsStream<Connection>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Channel::Beginning(agreeing) = &mut self.channel {
            match ready!(agreeing.as_mut().poll(context)) {
                Ok(stream) => self.channel = Channel::Encrypted(Box::new(stream)),
                Err(error) => {
                    self.channel = Channel::Broken;
                    return Poll::Ready(Err(error));
                }
            }
        }
        match &mut self.channel {
            Channel::Plain(connection) => plain(Pin::new(connection), context),
            Channel::Encrypted(stream) => encrypted(Pin::new(stream.as_mut()), context),
            Channel::Beginning(_) => unreachable!("keys were just agreed on"),
            Channel::Broken => Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())),
        }
    }
}

impl Connected for Secured {
    type ConnectInfo = Origin;

    fn connect_info(&self) -> Origin {
        self.origin.clone()
    }
}

impl AsyncRead for Secured {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // One of the two is called.
        let buffer = std::cell::RefCell::new(buffer);
        self.poll_open(
            context,
            |plain, context| plain.poll_read(context, &mut buffer.borrow_mut()),
            |mut encrypted, context| {
                let mut buffer = buffer.borrow_mut();
                let before = buffer.filled().len();
                let read = encrypted.as_mut().poll_read(context, &mut buffer);
                encrypted.get_mut().get_mut().0.has_heard(buffer.filled().len() - before);
                read
            },
        )
    }
}

impl AsyncWrite for Secured {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_open(
            context,
            |plain, context| plain.poll_write(context, bytes),
            |encrypted, context| encrypted.poll_write(context, bytes),
        )
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll_open(
            context,
            |plain, context| plain.poll_write_vectored(context, bytes),
            |encrypted, context| encrypted.poll_write_vectored(context, bytes),
        )
    }

    fn is_write_vectored(&self) -> bool {
        match &self.channel {
            Channel::Plain(connection) => connection.is_write_vectored(),
            Channel::Beginning(_) | Channel::Encrypted(_) | Channel::Broken => true,
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_open(context, |plain, cx| plain.poll_flush(cx), |tls, cx| tls.poll_flush(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_open(
            context,
            |plain, cx| plain.poll_shutdown(cx),
            |tls, cx| tls.poll_shutdown(cx),
        )
    }
}
