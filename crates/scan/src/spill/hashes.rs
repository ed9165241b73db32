//! An external sort of the 128-bit hashes of rows or keys. Equal hashes count as equal values.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::sync::Arc;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;

use alluvium_semantics::error::Error;

use super::{Spill, SpillDirectory, SpillFile, threshold};

/// Entries of a sorted run, and of one of its blocks.
const RUN_ENTRIES: usize = 1_000_000;
const BLOCK_ENTRIES: usize = 1024;
const ENTRY_BYTES: usize = size_of::<u128>() + size_of::<usize>();

/// A hash and its position.
pub(super) type Entry = (u128, usize);

/// A sequence of hashes.
#[derive(Debug, Clone, Default)]
pub struct Hashes {
    runs: Vec<Arc<Run>>,
    pub(super) unsorted: Vec<Entry>,
    /// The next position.
    pub(super) len: usize,
}

#[derive(Debug)]
struct Run {
    file: Arc<SpillFile>,
    /// The last hash of each block.
    ends: Vec<u128>,
}

impl Run {
    fn block(&self, nth: usize) -> Result<Vec<Entry>, Error> {
        let decode = |bytes: &[u8; ENTRY_BYTES]| {
            Some((
                u128::from_ne_bytes(*bytes.first_chunk()?),
                usize::from_ne_bytes(*bytes.last_chunk()?),
            ))
        };
        Ok(self.file.read(nth)?.as_chunks().0.iter().filter_map(decode).collect())
    }

    /// Reads only the blocks that could have one of some sorted hashes.
    fn has_any(&self, mut wanted: &[u128]) -> Result<bool, Error> {
        while let Some(first) = wanted.first() {
            let nth = self.ends.partition_point(|end| end < first);
            let Some(end) = self.ends.get(nth) else { break };
            let (here, later) = wanted.split_at(wanted.partition_point(|hash| hash <= end));
            if has_any(&self.block(nth)?, here) {
                return Ok(true);
            }
            wanted = later;
        }
        Ok(false)
    }
}

fn has_any(entries: &[Entry], sorted: &[u128]) -> bool {
    entries.iter().any(|(hash, _)| sorted.binary_search(hash).is_ok())
}

/// Returns so many bits, none of them set.
pub(super) fn unset(len: usize) -> BooleanBufferBuilder {
    let mut bits = BooleanBufferBuilder::new(len);
    bits.append_n(len, false);
    bits
}

impl Hashes {
    /// Returns the number of hashes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Adds a hash at the next position.
    pub fn push(&mut self, hash: u128) {
        self.unsorted.push((hash, self.len));
        self.len += 1;
    }

    /// Adds the hashes of another for [`Self::intersects`]. Positions have no meaning afterwards.
    pub fn unite(&mut self, other: &Self) {
        self.runs.extend_from_slice(&other.runs);
        self.unsorted.extend_from_slice(&other.unsorted);
        self.len += other.len;
    }

    /// Returns which positions have the first of their hashes, and the earliest repeat with the
    /// position that it repeats.
    ///
    /// # Errors
    /// [`Error::Spill`].
    pub fn distinct(self) -> Result<(BooleanBuffer, Option<(usize, usize)>), Error> {
        let (mut is_first, mut sorted) = (unset(self.len), self.sorted()?);
        let (mut previous, mut repeat) = (None::<Entry>, None);
        while let Some((hash, position)) = sorted.pop()? {
            if let Some((_, first)) = previous.filter(|it| it.0 == hash) {
                repeat = repeat.into_iter().chain([(position, first)]).min();
            } else {
                is_first.set_bit(position, true);
                previous = Some((hash, position));
            }
        }
        Ok((is_first.finish(), repeat))
    }

    /// Returns whether the two have a hash in common. It reads little if `other` is small.
    ///
    /// # Errors
    /// [`Error::Spill`].
    pub fn intersects(&self, other: Self) -> Result<bool, Error> {
        let mut other = other.sorted()?;
        while other.peek().is_some() {
            let mut wanted = Vec::new();
            while wanted.len() < RUN_ENTRIES
                && let Some((hash, _)) = other.pop()?
            {
                wanted.push(hash);
            }
            if has_any(&self.unsorted, &wanted) {
                return Ok(true);
            }
            for run in &self.runs {
                if run.has_any(&wanted)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    pub(super) fn sorted(mut self) -> Result<Sorted, Error> {
        self.unsorted.sort_unstable();
        let unread = |run| Cursor { run: Some(run), ..Cursor::default() };
        let mut cursors = Vec::from_iter(self.runs.into_iter().map(unread));
        cursors.push(Cursor { entries: self.unsorted.into_iter(), ..Cursor::default() });
        let mut heads = BinaryHeap::new();
        for (nth, cursor) in cursors.iter_mut().enumerate() {
            heads.extend(cursor.pop()?.map(|entry| Reverse((entry, nth))));
        }
        Ok(Sorted { cursors, heads })
    }
}

impl Extend<u128> for Hashes {
    fn extend<I: IntoIterator<Item = u128>>(&mut self, hashes: I) {
        hashes.into_iter().for_each(|hash| self.push(hash));
    }
}

impl Spill for Hashes {
    fn is_full(&self) -> bool {
        threshold(RUN_ENTRIES) <= self.unsorted.len()
    }

    fn spill(&mut self, directory: &SpillDirectory) -> Result<(), Error> {
        self.unsorted.sort_unstable();
        let mut bytes = Vec::with_capacity(self.unsorted.len() * ENTRY_BYTES);
        for (hash, position) in &self.unsorted {
            bytes.extend_from_slice(&hash.to_ne_bytes());
            bytes.extend_from_slice(&position.to_ne_bytes());
        }
        let file = directory.write(&bytes, BLOCK_ENTRIES * ENTRY_BYTES)?;
        let ends =
            self.unsorted.chunks(BLOCK_ENTRIES).filter_map(|block| Some(block.last()?.0)).collect();
        self.runs.push(Arc::new(Run { file, ends }));
        self.unsorted.clear();
        Ok(())
    }
}

#[derive(Default)]
struct Cursor {
    run: Option<Arc<Run>>,
    next_block: usize,
    entries: std::vec::IntoIter<Entry>,
}

impl Cursor {
    fn pop(&mut self) -> Result<Option<Entry>, Error> {
        if self.entries.len() == 0
            && let Some(run) = &self.run
            && self.next_block < run.ends.len()
        {
            self.entries = run.block(self.next_block)?.into_iter();
            self.next_block += 1;
        }
        Ok(self.entries.next())
    }
}

/// The merge of all runs.
pub(super) struct Sorted {
    cursors: Vec<Cursor>,
    heads: BinaryHeap<Reverse<(Entry, usize)>>,
}

impl Sorted {
    pub(super) fn peek(&self) -> Option<Entry> {
        self.heads.peek().map(|Reverse((entry, _))| *entry)
    }

    pub(super) fn pop(&mut self) -> Result<Option<Entry>, Error> {
        let Some(mut head) = self.heads.peek_mut() else { return Ok(None) };
        let Reverse((entry, nth)) = *head;
        match self.cursors[nth].pop()? {
            Some(next) => *head = Reverse((next, nth)),
            None => {
                PeekMut::pop(head);
            }
        }
        Ok(Some(entry))
    }
}
