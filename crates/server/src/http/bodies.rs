//! Request bodies: buffering, decompression and size limits.
//!
//! A body is received in full before it is used, except that a large object upload is streamed. All
//! buffered bodies share a budget of `BODIES_BYTES_MAX`. A request that does not fit is rejected
//! instead of queued, so that a slow client cannot block others.

use std::io::{self, Cursor, Read};
use std::sync::Arc;

use alluvium_stdx::memory::scaled;
use alluvium_types::ErrorKind;
use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::http::header::CONTENT_ENCODING;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use bytes::{Bytes, BytesMut};
use flate2::bufread::MultiGzDecoder;
use futures::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::problem::Problem;
use crate::failures::{EFFECT, HINT, NONE, status, status_with};
use crate::limits::{BODIES_BYTES_MAX, BODY_MAX, REQUEST_BYTES_MAX};

/// Bytes that are unpacked at a time.
const UNPACKED_BYTES: usize = 64 * 1024;
/// 8 MiB: as far back as a body may refer, by RFC 9659.
const ZSTD_WINDOW_LOG_MAX: u32 = 23;

/// The memory budget shared by all request bodies.
#[derive(Debug, Clone)]
pub(crate) struct BodyBudget {
    bytes: Arc<Semaphore>,
}

/// A buffered body, or its beginning, with its share of the budget.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) bytes: Bytes,
    pub(crate) rest: Option<Rest>,
    _budget: Option<OwnedSemaphorePermit>,
}

/// The unread rest of a streamed body. It reuses the budget of the buffered beginning.
#[derive(Debug)]
pub(crate) struct Rest {
    /// What came already.
    first: Option<Bytes>,
    chunks: BodyDataStream,
}

impl Rest {
    /// Returns what comes next; nothing at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        match self.first.take() {
            Some(first) => Ok(Some(first)),
            None => tokio::time::timeout(BODY_MAX, next(&mut self.chunks)).await.map_err(late)?,
        }
    }
}

async fn next(chunks: &mut BodyDataStream) -> Result<Option<Bytes>, Status> {
    chunks.next().await.transpose().map_err(|error| {
        let message = format!("cannot read the request body: {error}");
        status(ErrorKind::InvalidArgument, message, None)
    })
}

fn late(_elapsed: tokio::time::error::Elapsed) -> Status {
    let message = format!("the request body was not received within {} s", BODY_MAX.as_secs());
    unproposed(message, "send a smaller request")
}

impl BodyBudget {
    pub(crate) fn new() -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(scaled(BODIES_BYTES_MAX).max(4 * REQUEST_BYTES_MAX))),
        }
    }

    /// Receives a body and unpacks it.
    pub(crate) async fn receive(
        &self,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<Received, Problem> {
        let encoding = Encoding::of(headers)?;
        let declared = body.size_hint().lower();
        if declared > REQUEST_BYTES_MAX as u64 {
            return Err(too_large(&format!("{declared}")).into());
        }
        let received = tokio::time::timeout(BODY_MAX, self.collect(body)).await;
        let received = received.map_err(late)??;
        match encoding {
            Some(encoding) => {
                // Its room is held until it is unpacked.
                let Received { bytes, _budget, .. } = received;
                Ok(self.unpack(bytes, encoding).await?)
            }
            None => Ok(received),
        }
    }

    /// Receives a body, or what a call may have in memory of it. One that is packed comes whole.
    pub(crate) async fn begin(&self, headers: &HeaderMap, body: Body) -> Result<Received, Problem> {
        if Encoding::of(headers)?.is_some() {
            return self.receive(headers, body).await;
        }
        let begun = tokio::time::timeout(BODY_MAX, self.collect_some(body)).await;
        Ok(begun.map_err(late)??)
    }

    async fn collect_some(&self, body: Body) -> Result<Received, Status> {
        let (mut chunks, mut buffer) = (body.into_data_stream(), BodyBuffer::default());
        while let Some(chunk) = next(&mut chunks).await? {
            if REQUEST_BYTES_MAX < buffer.bytes.len() + chunk.len() {
                let rest = Some(Rest { first: Some(chunk), chunks });
                return Ok(Received { rest, ..buffer.finish() });
            }
            buffer.add(self, &chunk)?;
        }
        Ok(buffer.finish())
    }

    async fn collect(&self, body: Body) -> Result<Received, Status> {
        let (mut chunks, mut buffer) = (body.into_data_stream(), BodyBuffer::default());
        while let Some(chunk) = next(&mut chunks).await? {
            buffer.add(self, &chunk)?;
        }
        Ok(buffer.finish())
    }

    async fn unpack(&self, packed: Bytes, encoding: Encoding) -> Result<Received, Status> {
        let failed = |error: io::Error| {
            let message = format!("cannot decompress the request body: {error}");
            status(ErrorKind::InvalidArgument, message, None)
        };
        let mut reader = encoding.reader(packed).map_err(failed)?;
        let (mut buffer, mut piece) = (BodyBuffer::default(), vec![0; UNPACKED_BYTES]);
        loop {
            let count = reader.read(&mut piece).map_err(failed)?;
            if count == 0 {
                return Ok(buffer.finish());
            }
            buffer.add(self, piece.get(..count).unwrap_or_default())?;
            // It is work without a pause, and others wait for the thread.
            tokio::task::yield_now().await;
        }
    }
}

/// A body that is still being received.
#[derive(Default)]
struct BodyBuffer {
    bytes: BytesMut,
    budget: Option<OwnedSemaphorePermit>,
}

impl BodyBuffer {
    fn add(&mut self, budget: &BodyBudget, chunk: &[u8]) -> Result<(), Status> {
        if REQUEST_BYTES_MAX < self.bytes.len() + chunk.len() {
            return Err(too_large(&format!("at least {}", self.bytes.len() + chunk.len())));
        }
        let more = u32::try_from(chunk.len()).expect("it is below the limit");
        let more = Arc::clone(&budget.bytes).try_acquire_many_owned(more).map_err(|_full| {
            unproposed("too many large requests are in progress".to_owned(), "retry later")
        })?;
        match &mut self.budget {
            Some(budget) => budget.merge(more),
            None => self.budget = Some(more),
        }
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    fn finish(self) -> Received {
        Received { bytes: self.bytes.freeze(), rest: None, _budget: self.budget }
    }
}

/// A supported `Content-Encoding`.
#[derive(Debug, Clone, Copy)]
enum Encoding {
    Gzip,
    Zstd,
}

impl Encoding {
    fn of(headers: &HeaderMap) -> Result<Option<Self>, Problem> {
        let said: Vec<&[u8]> =
            headers.get_all(CONTENT_ENCODING).iter().map(HeaderValue::as_bytes).collect();
        match said.concat().to_ascii_lowercase().as_slice() {
            b"" | b"identity" => Ok(None),
            b"gzip" | b"x-gzip" => Ok(Some(Self::Gzip)),
            b"zstd" => Ok(Some(Self::Zstd)),
            other => {
                let detail =
                    format!("unsupported Content-Encoding {:?}", String::from_utf8_lossy(other));
                let hint = Some("use either gzip or zstd");
                Err(Problem::of_request(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail, hint))
            }
        }
    }

    /// Returns a reader of what is packed: of all members or frames, which some programs write one behind the other.
    fn reader(self, packed: Bytes) -> io::Result<Box<dyn Read + Send>> {
        match self {
            Self::Gzip => Ok(Box::new(MultiGzDecoder::new(Cursor::new(packed)))),
            Self::Zstd => {
                let mut decoder = zstd::Decoder::new(Cursor::new(packed))?;
                decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
                Ok(Box::new(decoder))
            }
        }
    }
}

fn unproposed(message: String, hint: &str) -> Status {
    let metadata = [(EFFECT, NONE.to_owned()), (HINT, hint.to_owned())];
    status_with(ErrorKind::Unavailable, message, metadata)
}

fn too_large(bytes: &str) -> Status {
    let message = format!("request body is too large: {bytes} bytes (limit {REQUEST_BYTES_MAX})");
    status(
        ErrorKind::ResourceExhausted,
        message,
        Some("split the rows or keys into several requests".to_owned()),
    )
}
