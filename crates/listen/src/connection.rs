//! A connection that is closed if the client sends no request in time, or if its slot is
//! reassigned.
//!
//! It knows nothing of the protocol but the length of the preamble, and holds its slot until it is
//! dropped.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::Sleep;
use tonic::Extensions;
use tonic::transport::server::Connected;

use crate::port::{Opening, Terms};
use crate::slots::{Evicted, Slot};

/// An accepted connection.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    slot: Arc<Slot>,
    evicted: Evicted,
    opening: Option<Unopened>,
    is_over: bool,
    /// Dropped with it: who waits for its end hears of it.
    lasting: watch::Sender<()>,
}

/// A connection that is not open yet.
#[derive(Debug)]
struct Unopened {
    by: Opening,
    /// Whether its bytes say nothing as they are: what they stand for counts.
    is_sealed: bool,
    read: usize,
    /// Bytes of any kind.
    heard: usize,
    deadline: Pin<Box<Sleep>>,
}

/// What calls are told of their connection.
#[derive(Debug, Clone)]
pub struct Origin {
    pub(crate) remote: Option<SocketAddr>,
    slot: Arc<Slot>,
    lasting: watch::Receiver<()>,
}

/// The end of a connection, whoever brings it about.
#[derive(Debug, Clone)]
pub struct Ending(watch::Receiver<()>);

impl Ending {
    /// Returns the end of the connection that a request came on; nothing when it came on none of this port.
    #[must_use]
    pub fn of(request: &Extensions) -> Option<Self> {
        request.get::<Origin>().map(|origin| Self(origin.lasting.clone()))
    }

    /// Says whether both are of one connection.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.same_channel(&other.0)
    }

    /// Says whether the connection ended.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.0.has_changed().is_err()
    }

    /// Waits until the connection ends.
    pub async fn wait(mut self) {
        while self.0.changed().await.is_ok() {}
    }
}

impl Origin {
    pub(crate) fn slot(&self) -> &Arc<Slot> {
        &self.slot
    }
}

/// Returns where a call comes from.
#[must_use]
pub fn remote_address(extensions: &Extensions) -> Option<SocketAddr> {
    extensions.get::<Origin>().and_then(|origin| origin.remote)
}

impl Connection {
    pub(crate) fn new(stream: TcpStream, terms: Terms, slot: Slot, evicted: Evicted) -> Self {
        let deadline = Box::pin(tokio::time::sleep(terms.opening_max));
        let (by, is_sealed, read, heard) = (terms.opening, false, 0, 0);
        let opening = Some(Unopened { by, is_sealed, read, heard, deadline });
        let lasting = watch::Sender::new(());
        Self { stream, slot: Arc::new(slot), evicted, opening, is_over: false, lasting }
    }

    /// Fails once the connection is to be closed. Both directions ask: whichever waits is woken.
    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let closed = |why| Err(io::Error::new(io::ErrorKind::ConnectionAborted, why));
        if self.is_over || self.evicted.poll_unpin(cx).is_ready() {
            self.is_over = true;
            return closed("connection evicted to make room for a new one");
        }
        let Some(unopened) = self.opening.as_mut() else { return Ok(()) };
        if self.slot.is_open() {
            self.opening = None;
        } else if unopened.deadline.as_mut().poll(cx).is_ready() {
            self.is_over = true;
            return closed("timed out waiting for the first request");
        }
        Ok(())
    }

    /// Says that what comes is encrypted, and counts when somebody has read it.
    pub(crate) fn seal(&mut self) {
        if let Some(unopened) = self.opening.as_mut() {
            unopened.is_sealed = true;
        }
    }

    /// Counts bytes of the protocol towards those that open the connection.
    pub(crate) fn has_heard(&mut self, bytes: usize) {
        let Some(unopened) = self.opening.as_mut() else { return };
        unopened.read = unopened.read.saturating_add(bytes);
        match unopened.by {
            Opening::Bytes(enough) if enough <= unopened.read => self.slot.open(),
            Opening::Bytes(_) | Opening::Call => {}
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let Some(unopened) = &self.opening else { return };
        // One that said nothing looked whether somebody listens.
        if unopened.by == Opening::Call && 0 < unopened.heard && !self.slot.is_open() {
            let from = self.stream.peer_addr().ok().map(|from| from.to_string());
            tracing::info!(
                from,
                "connection closed before its first request: invalid certificate or credentials, \
                 or wrong protocol"
            );
        }
    }
}

impl Connected for Connection {
    type ConnectInfo = Origin;

    fn connect_info(&self) -> Origin {
        let lasting = self.lasting.subscribe();
        Origin { remote: self.stream.peer_addr().ok(), slot: Arc::clone(&self.slot), lasting }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(cx)?;
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        let bytes = buffer.filled().len() - before;
        if let Some(unopened) = self.opening.as_mut() {
            unopened.heard = unopened.heard.saturating_add(bytes);
            if !unopened.is_sealed {
                self.has_heard(bytes);
            }
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
