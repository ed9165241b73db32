//! Where each entry of a stream is: in memory while it waits for the disk, else in a segment,
//! perhaps cached.
//!
//! It holds no bytes but those of waiting and recent entries. Invariant: entries have consecutive
//! indexes.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::bases::Draft;
use crate::ids::{SegmentSeq, StreamId};
use crate::number::{sum, u64_of, usize_of};
use crate::record::Kind;

/// A place in a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct At {
    pub(crate) segment: SegmentSeq,
    pub(crate) offset: u32,
}

/// One entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) tag: u128,
    pub(crate) payload_len: u32,
    /// Where it is on disk; nothing while it waits.
    pub(crate) at: Option<At>,
    /// Its payload, while it waits or is recent.
    pub(crate) payload: Option<&'a Bytes>,
}

/// What is kept of every entry, in 32 bytes: a log has millions.
#[derive(Debug)]
struct Location {
    tag: u128,
    segment: SegmentSeq,
    /// Zero while it waits. A segment has its header there.
    offset: u32,
    payload_len: u32,
}

/// What is kept of an entry while it waits or is recent.
#[derive(Debug)]
struct Recent {
    payload: Bytes,
    ticket: u64,
}

#[derive(Debug, Default)]
struct Entries {
    first: u64,
    locations: VecDeque<Location>,
    /// Of the last entries.
    recent: VecDeque<Recent>,
}

impl Entries {
    fn position(&self, index: u64) -> Option<usize> {
        Some(usize_of(index.checked_sub(self.first)?))
    }

    /// Returns the number of entries that are only on disk.
    fn evicted(&self) -> usize {
        self.locations.len().saturating_sub(self.recent.len())
    }

    fn recent(&self, index: u64) -> Option<&Recent> {
        self.recent.get(self.position(index)?.checked_sub(self.evicted())?)
    }

    fn has_ticket(&self, index: u64, ticket: u64) -> bool {
        self.recent(index).is_some_and(|recent| recent.ticket == ticket)
    }

    fn get(&self, index: u64) -> Option<Entry<'_>> {
        let Location { tag, segment, offset, payload_len } =
            *self.locations.get(self.position(index)?)?;
        let at = (offset != 0).then_some(At { segment, offset });
        Some(Entry { tag, payload_len, at, payload: self.recent(index).map(|it| &it.payload) })
    }

    fn push(&mut self, draft: &Draft, at: Option<At>) {
        if self.locations.is_empty() {
            self.first = draft.index;
        }
        let next = sum(self.first, u64_of(self.locations.len()));
        assert_eq!(draft.index, next, "the index has a hole: the caller checks the order");
        let Draft { tag, ticket, payload_len, .. } = *draft;
        match at {
            Some(_) => assert!(self.recent.is_empty(), "replay precedes all appends"),
            None => self.recent.push_back(Recent { payload: draft.payload.clone(), ticket }),
        }
        let At { segment, offset } = at.unwrap_or(At { segment: SegmentSeq(0), offset: 0 });
        self.locations.push_back(Location { tag, segment, offset, payload_len });
    }

    fn keep_until(&mut self, after: Option<u64>) {
        let count = after.and_then(|after| self.position(sum(after, 1))).unwrap_or(0);
        self.recent.truncate(count.saturating_sub(self.evicted()));
        self.locations.truncate(count);
    }

    fn drop_until(&mut self, upto: u64) {
        let count = self.position(sum(upto, 1)).unwrap_or(0).min(self.locations.len());
        self.recent.drain(..count.saturating_sub(self.evicted()));
        self.locations.drain(..count);
        self.first = sum(self.first, u64_of(count));
    }
}

/// The entries of all streams.
#[derive(Debug, Default)]
pub(crate) struct Index {
    streams: BTreeMap<StreamId, Entries>,
    cache: Cache,
}

/// Payloads that are on disk and still in memory, oldest first.
#[derive(Debug, Default)]
struct Cache {
    order: VecDeque<(StreamId, u64, u64, u32)>,
    bytes: u64,
}

impl Index {
    pub(crate) fn get(&self, stream: StreamId, index: u64) -> Option<Entry<'_>> {
        self.streams.get(&stream)?.get(index)
    }

    /// Applies a draft: of a caller, then `at` is nothing, or of a replayed record.
    pub(crate) fn apply(&mut self, draft: &Draft, at: Option<At>) {
        let entries = self.streams.entry(draft.stream).or_default();
        match draft.kind {
            Kind::Entry => entries.push(draft, at),
            Kind::Truncate => entries.keep_until((!draft.all).then_some(draft.index)),
            Kind::Purge => entries.drop_until(draft.index),
            Kind::Slot | Kind::Checkpoint | Kind::Base => {}
        }
    }

    /// Remembers where a waiting entry went, unless it was dropped meanwhile.
    pub(crate) fn settle(&mut self, placed: &Placed, cache_bytes_max: u64) {
        let Some(entries) = self.streams.get_mut(&placed.stream) else { return };
        let is_kept = entries.has_ticket(placed.index, placed.ticket);
        let Some(position) = entries.position(placed.index).filter(|_| is_kept) else { return };
        let location = entries.locations.get_mut(position).expect("a recent entry has a location");
        assert_eq!(location.offset, 0, "entry {} was written twice", placed.index);
        (location.segment, location.offset) = (placed.at.segment, placed.at.offset);
        let len = location.payload_len;
        self.cache.order.push_back((placed.stream, placed.index, placed.ticket, len));
        self.cache.bytes = sum(self.cache.bytes, u64::from(len));
        while cache_bytes_max < self.cache.bytes {
            self.evict();
        }
    }

    fn evict(&mut self) {
        let (stream, index, ticket, len) =
            self.cache.order.pop_front().expect("bytes are counted per cached entry");
        self.cache.bytes = self.cache.bytes.saturating_sub(u64::from(len));
        let entries = self.streams.get_mut(&stream);
        if let Some(entries) = entries.filter(|entries| entries.has_ticket(index, ticket)) {
            let oldest = entries.recent.pop_front().map(|recent| recent.ticket);
            assert_eq!(oldest, Some(ticket), "entries are written, and so evicted, in order");
        }
    }

    /// Counts the bytes of entries that are on the disk, and in memory as well.
    pub(crate) fn cached_bytes(&self) -> u64 {
        let recent = self.streams.values().flat_map(|it| it.locations.range(it.evicted()..));
        recent.filter(|it| it.offset != 0).map(|it| u64::from(it.payload_len)).sum()
    }

    /// Returns the first index that the index holds for `stream`.
    pub(crate) fn first(&self, stream: StreamId) -> Option<u64> {
        self.streams.get(&stream).filter(|e| !e.locations.is_empty()).map(|e| e.first)
    }
}

/// Where the writer put an entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Placed {
    pub(crate) stream: StreamId,
    pub(crate) index: u64,
    pub(crate) ticket: u64,
    pub(crate) at: At,
}
