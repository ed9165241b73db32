//! Detects that a client has disconnected while its statement runs.
//!
//! The end of a stream shows only after the bytes before it, so these are read ahead and kept.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use alluvium_listen::Secured;
use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A shorter statement finishes even if its client does not wait for the result.
const CHECK_AFTER: Duration = Duration::from_secs(1);
const AHEAD_BYTES_MAX: usize = 256 * 1024;

/// A connection whose clones share it within one task.
#[derive(Debug, Clone)]
pub(crate) struct Watched(
    // Locked for one poll, by the session or by `closed`.
    Arc<Mutex<Inner>>,
);

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) connection: Secured,
    ahead: BytesMut,
}

impl Watched {
    pub(crate) fn new(connection: Secured) -> Self {
        Self(Arc::new(Mutex::new(Inner { connection, ahead: BytesMut::new() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the client has disconnected.
    pub(crate) async fn closed(&self) {
        tokio::time::sleep(CHECK_AFTER).await;
        poll_fn(|context| {
            let (mut inner, mut bytes) = (self.lock(), [0; 4096]);
            if inner.ahead.len() < AHEAD_BYTES_MAX {
                let mut buffer = ReadBuf::new(&mut bytes);
                let read = ready!(Pin::new(&mut inner.connection).poll_read(context, &mut buffer));
                if read.is_err() || buffer.filled().is_empty() {
                    return Poll::Ready(());
                }
                inner.ahead.extend_from_slice(buffer.filled());
                // A `COPY` may be waiting for these bytes.
                context.waker().wake_by_ref();
            }
            Poll::Pending
        })
        .await;
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Inner { connection, ahead } = &mut *self.lock();
        if ahead.is_empty() {
            return Pin::new(connection).poll_read(context, buffer);
        }
        buffer.put_slice(&ahead.split_to(ahead.len().min(buffer.remaining())));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Watched {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.lock().connection).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().connection).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().connection).poll_shutdown(context)
    }
}
