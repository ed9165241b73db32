//! Unbuffered file operations on the caller's thread, because a seed cannot determine when another
//! thread finishes.
//!
//! Each is the call of the standard library.

use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};

#[derive(Debug)]
pub struct File(std::fs::File);

pub struct OpenOptions(std::fs::OpenOptions);

pub async fn metadata(path: &Path) -> io::Result<std::fs::Metadata> {
    std::fs::metadata(path)
}

pub async fn remove_file(path: &Path) -> io::Result<()> {
    std::fs::remove_file(path)
}

impl OpenOptions {
    #[expect(clippy::new_without_default, reason = "only what the product calls")]
    pub fn new() -> Self {
        Self(std::fs::OpenOptions::new())
    }

    pub fn create(&mut self, creates: bool) -> &mut Self {
        self.0.create(creates);
        self
    }

    pub fn append(&mut self, appends: bool) -> &mut Self {
        self.0.append(appends);
        self
    }

    pub async fn open(&self, path: &Path) -> io::Result<File> {
        self.0.open(path).map(File)
    }
}

impl File {
    pub async fn open(path: &Path) -> io::Result<Self> {
        std::fs::File::open(path).map(Self)
    }

    pub async fn create(path: &Path) -> io::Result<Self> {
        std::fs::File::create(path).map(Self)
    }

    pub async fn sync_all(&self) -> io::Result<()> {
        self.0.sync_all()
    }
}

impl AsyncRead for File {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(self.0.read(buffer.initialize_unfilled()).map(|read| buffer.advance(read)))
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, to: SeekFrom) -> io::Result<()> {
        self.0.seek(to).map(drop)
    }

    fn poll_complete(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<u64>> {
        Poll::Ready(self.0.stream_position())
    }
}

impl AsyncWrite for File {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.0.write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
