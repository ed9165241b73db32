//! Streams of bytes: looking ahead, counting and decompressing.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const BUFFER_BYTES: usize = 128 * 1024;

/// A stream of bytes that can be handed to a decoder.
pub(crate) type Stream = Box<dyn BufRead + Send>;

pub(crate) fn buffered(input: impl Read + Send + 'static) -> Stream {
    Box::new(BufReader::with_capacity(BUFFER_BYTES, input))
}

/// Returns the next `count` bytes, or all if there are fewer, and leaves them in the stream.
pub(crate) fn peek(stream: &mut Stream, count: usize) -> io::Result<Vec<u8>> {
    if let Some(start) = stream.fill_buf()?.get(..count) {
        return Ok(start.to_vec());
    }
    let mut bytes = Vec::new();
    stream.by_ref().take(count as u64).read_to_end(&mut bytes)?;
    let rest = std::mem::replace(stream, Box::new(io::empty()));
    *stream = Box::new(Cursor::new(bytes.clone()).chain(rest));
    Ok(bytes)
}

/// Undoes gzip or Zstandard, up to `limit` bytes. Also returns whether there was either.
pub(crate) fn decompressed(mut stream: Stream, limit: u64) -> io::Result<(Stream, bool)> {
    let (name, decoder): (_, Box<dyn Read + Send>) = match peek(&mut stream, 4)?[..] {
        [0x1f, 0x8b, ..] => ("gzip", Box::new(flate2::bufread::MultiGzDecoder::new(stream))),
        // The second is a skippable frame, which pzstd writes first.
        [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => {
            ("Zstandard", Box::new(zstd::Decoder::with_buffer(stream)?))
        }
        _ => return Ok((stream, false)),
    };
    Ok((buffered(Decompressed { name, decoder, limit, count: 0 }), true))
}

/// Reports a decoder's failures as invalid data.
struct Decompressed {
    name: &'static str,
    decoder: Box<dyn Read + Send>,
    limit: u64,
    count: u64,
}

impl Read for Decompressed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Self { name, limit, .. } = *self;
        let count = self.decoder.read(buffer).map_err(|error| match error.raw_os_error() {
            Some(_) => error,
            None => invalid_data(format!("truncated or corrupt {name} data: {error}")),
        })?;
        self.count += count as u64;
        match self.count <= limit {
            true => Ok(count),
            false => Err(invalid_data(format!("{name} data expands to over {limit} bytes"))),
        }
    }
}

pub(crate) fn invalid_data(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Counts the bytes that were taken, for progress.
pub(crate) struct Counted<R> {
    pub(crate) inner: R,
    pub(crate) position: Arc<AtomicU64>,
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.position.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }
}
