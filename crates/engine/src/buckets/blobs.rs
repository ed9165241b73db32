//! User objects, stored in shared buckets beside the tables. The log has their names and hashes.
//!
//! A read returns only bytes that match the hash in the log.

use std::fmt;
use std::sync::Arc;

use alluvium_state_machine::record::BlobRecord;
use alluvium_state_machine::{View, catalog};
use alluvium_storage::layout::{blob_key, piece_key};
use alluvium_storage::{Bucket, Rescue};
use alluvium_types::{Blob, BlobChange, BucketName, Command, LogIndex, Rejection, Role};
use blake3::hazmat::ChainingValue;
use bytes::{Bytes, BytesMut};
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};

use crate::api::{Caller, Written};
use crate::buckets::blob_chunks;
use crate::buckets::blob_chunks::{PIECE_BYTES, PIECES_MAX, Part};
use crate::context::Context;
use crate::error::Error;
use crate::files::inventory::FileInventory;
use crate::log::proposer::Proposer;
use crate::runtime::blocking::blocking;
use crate::runtime::lifecycle::Lifecycle;
use crate::store::bucket_registry::{address_of, is_added, place_of};

/// The metadata of a user object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlobInfo {
    /// The name.
    pub name: String,
    /// Its size.
    pub len_bytes: u64,
    /// The BLAKE3 hash of its contents.
    pub blake3: [u8; 32],
    /// The index of the entry that stored it.
    pub changed_at: LogIndex,
    /// When it was stored, as Unix time in milliseconds.
    pub changed_at_ms: u64,
}

/// A user object with its contents.
pub struct BlobRead {
    /// Its metadata.
    pub info: BlobInfo,
    /// Its contents, or their first 16 MiB.
    pub bytes: Bytes,
    /// The remaining contents. Each chunk is verified before it is returned.
    pub rest: BoxStream<'static, Result<Bytes, Error>>,
    /// The bucket that served the first bytes: the object's own, or the rescue bucket.
    pub served_by: String,
    /// The index that it was read at.
    pub index: LogIndex,
}

impl fmt::Debug for BlobRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { info, served_by, index, .. } = self;
        write!(f, "BlobRead({info:?} from {served_by} at {index})")
    }
}

/// A streaming write of an object, which is invisible until [`BlobWriter::finish`].
#[derive(Debug)]
pub struct BlobWriter {
    store: BlobStore,
    place: BucketName,
    name: String,
    bucket: Bucket,
    /// The address that the bucket had at the start, and the entry that defined it.
    origin: (String, LogIndex),
    id: u128,
    /// What no piece has yet: at most as much as one.
    piece: BytesMut,
    hashes: Vec<ChainingValue>,
}

impl BlobWriter {
    /// Appends bytes to the object.
    ///
    /// # Errors
    /// Any error of the bucket; [`Error::TooLarge`] above 64 GiB. Chunks already written are
    /// deleted after a day.
    pub async fn push(&mut self, mut bytes: Bytes) -> Result<(), Error> {
        while !bytes.is_empty() {
            if self.piece.len() == PIECE_BYTES {
                self.put_piece().await?;
            }
            let more = bytes.split_to(bytes.len().min(PIECE_BYTES - self.piece.len()));
            match self.piece.is_empty() {
                true => self.piece = BytesMut::from(more),
                false => self.piece.extend_from_slice(&more),
            }
        }
        Ok(())
    }

    /// Commits the object, replacing any of the same name.
    ///
    /// # Errors
    /// As [`Node::put_blob`](crate::Node::put_blob).
    pub async fn finish(mut self, caller: &Caller) -> Result<Written, Error> {
        let len_bytes = (self.hashes.len() * PIECE_BYTES + self.piece.len()) as u64;
        let (blake3, whole) = match self.hashes.is_empty() {
            true => {
                let bytes = std::mem::take(&mut self.piece).freeze();
                let held = bytes.clone();
                (blocking(move || *blake3::hash(&held).as_bytes()).await, bytes)
            }
            false => {
                self.put_piece().await?;
                (blob_chunks::hash_of_all(&self.hashes), self.hashes.concat().into())
            }
        };
        let Self { store, place, name, bucket, origin: (address, expected), id, .. } = self;
        store.cx.unless_stopping(bucket.put_new(&blob_key(id), whole)).await?;
        // Nothing keeps an unused bucket from being replaced while the object is written.
        store.proposer.linearizable().await?;
        if let Ok((_, actual)) = place_of(store.cx.view(), place.as_str())
            && address != address_of(store.cx.view(), place.as_str())
        {
            return Err(Error::Rejected(Rejection::ExpectedIndex { expected, actual }));
        }
        let blob = Some(Blob { id, len_bytes, blake3 });
        let change = BlobChange { bucket: place, name, blob };
        let index = store.proposer.propose(caller, Command::Blob(change), &[]).await?.index;
        // Its copy is made soon.
        store.inventory.jobs.wake();
        Ok(Written { index, count: 1 })
    }

    async fn put_piece(&mut self) -> Result<(), Error> {
        let (count, limit) = (self.hashes.len(), (PIECES_MAX * PIECE_BYTES) as u64);
        if PIECES_MAX <= count {
            return Err(Error::TooLarge { what: "object (in bytes)", value: limit + 1, limit });
        }
        let bytes = std::mem::take(&mut self.piece).freeze();
        let nth = u32::try_from(count).expect("the chunk count fits in u32");
        let held = bytes.clone();
        let hash = blocking(move || blob_chunks::hash_of_piece(nth, &held)).await;
        let key = piece_key(self.id, nth);
        self.store.cx.unless_stopping(self.bucket.put_new(&key, bytes)).await?;
        self.hashes.push(hash);
        Ok(())
    }
}

/// Where a blob is read.
#[derive(Debug, Clone)]
struct Reader {
    lifecycle: Lifecycle,
    primary: Bucket,
    rescue: Option<Rescue>,
    id: u128,
}

impl Reader {
    /// Returns a part, and whether it is of the copy.
    async fn read(&self, part: Part) -> Result<(Bytes, bool), Error> {
        let read = part.read_rescued(&self.primary, self.rescue.as_ref(), self.id);
        self.lifecycle.unless_stopping(Box::pin(read)).await
    }

    fn stream(self, parts: Vec<Part>) -> BoxStream<'static, Result<Bytes, Error>> {
        let read = move |part| {
            let reader = self.clone();
            async move { reader.read(part).await.map(|(bytes, _)| bytes) }
        };
        stream::iter(parts).then(read).boxed()
    }
}

/// Stores and reads user objects on behalf of one client.
#[derive(Debug, Clone)]
pub(crate) struct BlobStore {
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl BlobStore {
    pub(crate) async fn put_blob(
        &self,
        caller: &Caller,
        place: (&str, &str),
        bytes: Bytes,
    ) -> Result<Written, Error> {
        let mut writer = self.begin_blob(place).await?;
        writer.push(bytes).await?;
        writer.finish(caller).await
    }

    pub(crate) async fn begin_blob(
        &self,
        (bucket, name): (&str, &str),
    ) -> Result<BlobWriter, Error> {
        self.proposer.who.check_role(Role::Writer)?;
        Blob::check_name(name)?;
        let place = shared_name(bucket)?;
        self.proposer.linearizable().await?;
        // Those of the settings may be elsewhere for each node.
        let (location, since) = place_of(self.cx.view(), bucket)?;
        if location.is_memory() {
            return Err(Error::NotForObjects);
        }
        let origin = (address_of(self.cx.view(), bucket), since);
        let (store, name, id) = (self.clone(), name.to_owned(), self.cx.draw_id());
        let bucket = self.inventory.buckets.bucket_to_fill(bucket).await?;
        let (piece, hashes) = (BytesMut::new(), Vec::new());
        Ok(BlobWriter { store, place, name, bucket, origin, id, piece, hashes })
    }

    pub(crate) async fn drop_blob(
        &self,
        caller: &Caller,
        (bucket, name): (&str, &str),
    ) -> Result<Written, Error> {
        let (bucket, name) = (shared_name(bucket)?, name.to_owned());
        let change = BlobChange { bucket, name, blob: None };
        let index = self.proposer.propose(caller, Command::Blob(change), &[]).await?.index;
        Ok(Written { index, count: 1 })
    }

    pub(crate) async fn blob(&self, bucket: &str, name: &str) -> Result<BlobRead, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        let place = shared_name(bucket)?;
        loop {
            let before = catalog::blob(self.cx.view(), bucket, name)?;
            let read = self.blob_now(&place, name).await;
            if read.is_ok() || catalog::blob(self.cx.view(), bucket, name)? == before {
                return read;
            }
            // It was replaced while it was read.
        }
    }

    async fn blob_now(&self, place: &BucketName, name: &str) -> Result<BlobRead, Error> {
        let bucket = place.as_str();
        let index = self.proposer.linearizable().await?;
        let Some(record) = catalog::blob(self.cx.view(), bucket, name)? else {
            let name = name.to_owned();
            let bucket = place.clone();
            return Err(Error::Rejected(Rejection::BlobNotFound { bucket, name }));
        };
        let (info, blob) = (info_of(name, &record), &record.blob);
        let (primary, rescue) =
            (self.inventory.buckets.get(bucket)?, self.inventory.buckets.rescue_of(bucket)?);
        let reader = Reader { lifecycle: self.cx.lifecycle.clone(), primary, rescue, id: blob.id };
        let (first, mut is_copy) = reader.read(blob_chunks::first_of(blob)).await?;
        let (bytes, rest) = match blob_chunks::pieces_of(blob.len_bytes) {
            0 => (first, stream::empty().boxed()),
            _ => {
                let mut parts: Vec<Part> = blob_chunks::pieces_in(&first).collect();
                let (bytes, is_of_copy) = reader.read(parts.remove(0)).await?;
                is_copy |= is_of_copy;
                (bytes, reader.clone().stream(parts))
            }
        };
        let served_by = match reader.rescue.filter(|_| is_copy) {
            Some(rescue) => rescue.bucket().name().to_owned(),
            None => bucket.to_owned(),
        };
        Ok(BlobRead { info, bytes, rest, served_by, index })
    }

    pub(crate) async fn blobs(
        &self,
        bucket: &str,
        after: &str,
        limit: usize,
    ) -> Result<(LogIndex, Vec<BlobInfo>), Error> {
        self.proposer.who.check_role(Role::Reader)?;
        shared_name(bucket)?;
        let index = self.proposer.linearizable().await?;
        self.inventory.buckets.get(bucket)?;
        let found = catalog::blobs(self.cx.view(), bucket, after, limit)?;
        Ok((index, found.iter().map(|(name, record)| info_of(name, record)).collect()))
    }
}

fn info_of(name: &str, record: &BlobRecord) -> BlobInfo {
    let BlobRecord { blob, changed_at, changed_at_ms } = record;
    let (name, changed_at, changed_at_ms) = (name.to_owned(), *changed_at, *changed_at_ms);
    BlobInfo { name, len_bytes: blob.len_bytes, blake3: blob.blake3, changed_at, changed_at_ms }
}

/// Returns the buckets that users may keep something in, by name; both forms of the name.
pub(crate) fn places(view: &dyn View) -> Result<Vec<(String, Arc<str>)>, Error> {
    let all = catalog::buckets(view)?.into_iter();
    let there = all.filter(|(_, record)| record.place.is_some());
    Ok(there.map(|(name, _)| (name.to_string(), Arc::from(name.as_str()))).collect())
}

/// Refuses the bucket that each node has for itself: the others would not find what is put there.
fn shared_name(bucket: &str) -> Result<BucketName, Error> {
    match is_added(bucket) {
        true => Ok(bucket.parse()?),
        false => Err(Error::NotForObjects),
    }
}
