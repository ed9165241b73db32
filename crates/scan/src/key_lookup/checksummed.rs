//! A local file in pages, each of which ends with a checksum that every read verifies.

use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64_with_seed;

const PAGE_BYTES: usize = 4_096;
const DATA_BYTES: usize = PAGE_BYTES - size_of::<u64>();
const BUFFER_BYTES: usize = 64 * PAGE_BYTES;

/// The seed tells files apart, and the number the pages of one.
fn checksum(data: &[u8], seed: u64, page: u64) -> [u8; 8] {
    xxh3_64_with_seed(data, seed.wrapping_add(page)).to_le_bytes()
}

pub(super) struct PageWriter {
    file: BufWriter<File>,
    seed: u64,
    pages: u64,
    data: Vec<u8>,
}

impl PageWriter {
    pub(super) fn new(file: File, seed: u64) -> Self {
        Self {
            file: BufWriter::with_capacity(BUFFER_BYTES, file),
            seed,
            pages: 0,
            data: Vec::new(),
        }
    }

    fn end_page(&mut self) -> io::Result<()> {
        self.file.write_all(&self.data)?;
        self.file.write_all(&checksum(&self.data, self.seed, self.pages))?;
        self.pages += 1;
        self.data.clear();
        Ok(())
    }

    /// Writes the last page. The file is not synced: a torn page fails its checksum.
    pub(super) fn finish(mut self) -> io::Result<()> {
        self.end_page()?;
        self.file.flush()
    }
}

impl Write for PageWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.data.len() == DATA_BYTES {
            self.end_page()?;
        }
        let count = bytes.len().min(DATA_BYTES - self.data.len());
        self.data.extend_from_slice(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Its clones share the file, and each has its own position.
#[derive(Clone)]
pub(super) struct PageReader {
    file: Arc<File>,
    seed: u64,
    /// Without checksums.
    len_bytes: u64,
    position: u64,
    /// The number and the data of the page that was read last.
    page: Option<(u64, Vec<u8>)>,
}

impl PageReader {
    pub(super) fn new(file: File, seed: u64) -> io::Result<Self> {
        let stored = file.metadata()?.len();
        let checksums = stored.div_ceil(PAGE_BYTES as u64) * size_of::<u64>() as u64;
        let len_bytes = stored.saturating_sub(checksums);
        Ok(Self { file: Arc::new(file), seed, len_bytes, position: 0, page: None })
    }

    pub(super) fn len_bytes(&self) -> u64 {
        self.len_bytes
    }

    fn data(&mut self, page: u64) -> io::Result<&[u8]> {
        let (read, mut bytes) = self.page.take().unzip();
        if read != Some(page) {
            let left = self.len_bytes - page * DATA_BYTES as u64;
            let len = usize::try_from(left).map_or(DATA_BYTES, |it| it.min(DATA_BYTES));
            let bytes = bytes.get_or_insert_default();
            bytes.resize(len + size_of::<u64>(), 0);
            self.file.read_exact_at(bytes, page * PAGE_BYTES as u64)?;
            if bytes[len..] != checksum(&bytes[..len], self.seed, page) {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "checksum mismatch"));
            }
            bytes.truncate(len);
        }
        Ok(&self.page.insert((page, bytes.unwrap_or_default())).1)
    }
}

impl Read for PageReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.len_bytes <= self.position {
            return Ok(0);
        }
        let offset = usize::try_from(self.position % DATA_BYTES as u64).expect("it is in a page");
        let count = (&self.data(self.position / DATA_BYTES as u64)?[offset..]).read(into)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for PageReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.len_bytes.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
