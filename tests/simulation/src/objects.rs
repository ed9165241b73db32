//! Object stores of the simulated machines: each node's own, and a shared one.
//!
//! A call takes time before its effect, and again before its response, so that the caller can crash
//! in between. The product's `FaultStore` injects the failures of the shared one. Puts and deletes
//! are recorded for the checkers. An object is complete or absent, except for data files whose
//! uploads are made to break off.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_simulated_runtime::time;
use alluvium_stdx::Prng;
use alluvium_storage::{DataFileName, FaultCounts, FaultRates, FaultStore};
use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, RenameOptions,
};

/// What a call takes at most, before and behind its effect, in microseconds.
const CALL_US: u64 = 4_000;
/// What a slow one takes.
const SLOW_US: u64 = 8_000_000;

/// What became of objects, for those who judge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Deed {
    /// These bytes were to be put, by a hash.
    Put(Path, [u8; 32]),
    /// An object was deleted.
    Deleted(Path),
}

/// A store, with everything in it. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Objects {
    plain: Arc<InMemory>,
    faulty: Arc<FaultStore>,
    /// Above that one, for data files.
    breaking: Arc<FaultStore>,
    state: Arc<Mutex<State>>,
    /// Who asks.
    node: u64,
}

#[derive(Debug)]
struct State {
    prng: Prng,
    slow_one_in: u64,
    slow: u64,
    raced: u64,
    /// The node whose calls all fail.
    denied: Option<u64>,
    deeds: Vec<(u64, Deed)>,
}

impl Objects {
    pub(crate) fn new(seed: u64, node: u64) -> Self {
        let plain = Arc::new(InMemory::new());
        let faulty = FaultStore::new(Arc::clone(&plain) as _, seed, FaultRates::NONE);
        let state = State {
            prng: Prng::from_seed(seed ^ 0x0b),
            slow_one_in: 0,
            slow: 0,
            raced: 0,
            denied: None,
            deeds: Vec::new(),
        };
        let faulty = Arc::new(faulty);
        let breaking = Arc::new(FaultStore::new(Arc::clone(&faulty) as _, !seed, FaultRates::NONE));
        Self { plain, faulty, breaking, state: Arc::new(Mutex::new(state)), node }
    }

    /// Returns the same store, as another node sees it.
    pub(crate) fn seen_by(&self, node: u64) -> Self {
        Self { node, ..self.clone() }
    }

    /// Says how often calls fail, and how often one is slow, from now on.
    pub(crate) fn set_faults(&self, rates: FaultRates, slow_one_in: u64) {
        self.faulty.set_rates(rates);
        self.state().slow_one_in = slow_one_in;
    }

    /// Makes the store unreachable for one node, or for none.
    pub(crate) fn deny(&self, node: Option<u64>) {
        self.state().denied = node;
    }

    pub(crate) fn denies(&self, node: u64) -> bool {
        self.state().denied == Some(node)
    }

    /// Says whether uploads of data files may break off and leave their beginnings behind.
    pub(crate) fn break_uploads(&self, may_break: bool) {
        let partial_put_one_in = if may_break { 4 } else { 0 };
        self.breaking.set_rates(FaultRates { partial_put_one_in, ..FaultRates::NONE });
    }

    /// Returns how often calls failed, how many were slow, and how many puts met an object.
    pub(crate) fn counts(&self) -> (FaultCounts, u64, u64) {
        let state = self.state();
        let partial_puts = self.breaking.counts().partial_puts;
        (FaultCounts { partial_puts, ..self.faulty.counts() }, state.slow, state.raced)
    }

    /// Takes note of what was done since this was asked last, each with who did it.
    pub(crate) fn deeds(&self) -> Vec<(u64, Deed)> {
        std::mem::take(&mut self.state().deeds)
    }

    /// Returns the objects, in the order of their keys.
    pub(crate) fn list_now(&self) -> Vec<Path> {
        let listed = self.plain.list(None).filter_map(|found| std::future::ready(found.ok()));
        let listed = listed.map(|found| found.location).collect::<Vec<Path>>();
        let mut listed = done(listed);
        listed.sort();
        listed
    }

    /// Returns an object's bytes.
    pub(crate) fn content(&self, key: &Path) -> Option<Bytes> {
        let got = done(async { self.plain.get(key).await?.bytes().await });
        got.ok()
    }

    /// Puts other bytes where an object is, or takes it away: what a disk does behind everybody's back.
    pub(crate) fn spoil(&self, key: &Path, bytes: Option<Bytes>) {
        let spoiled = match bytes {
            Some(bytes) => done(self.plain.put(key, bytes.into())).map(drop),
            None => done(self.plain.delete(key)),
        };
        spoiled.expect("a store in memory has no faults");
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, deed: Deed) {
        self.state().deeds.push((self.node, deed));
    }

    async fn pass(&self) -> object_store::Result<()> {
        let took_us = {
            let mut state = self.state();
            let one_in = state.slow_one_in;
            let is_slow = one_in > 0 && state.prng.one_in(one_in);
            state.slow += u64::from(is_slow);
            state.prng.below(if is_slow { SLOW_US } else { CALL_US })
        };
        time::sleep(Duration::from_micros(took_us)).await;
        if self.denies(self.node) {
            let source = "connection refused".into();
            return Err(object_store::Error::Generic { store: "Objects", source });
        }
        Ok(())
    }
}

/// Splits a key into the location that a dataset was moved into, if any, and the key within that.
pub(crate) fn split_location(key: &Path) -> (Option<&str>, Path) {
    match key.as_ref().strip_prefix("moved/").and_then(|rest| rest.split_once('/')) {
        Some((drawn, within)) => (Some(drawn), within.into()),
        None => (None, key.clone()),
    }
}

/// Takes what a store in memory answers, which never waits.
fn done<T>(answer: impl Future<Output = T>) -> T {
    futures::executor::block_on(answer)
}

impl std::fmt::Display for Objects {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Objects")
    }
}

#[async_trait]
impl ObjectStore for Objects {
    async fn put_opts(
        &self,
        key: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> object_store::Result<PutResult> {
        self.pass().await?;
        let hash = blake3::hash(&Bytes::from(payload.clone()));
        self.note(Deed::Put(key.clone(), *hash.as_bytes()));
        let is_data = DataFileName::parse(&split_location(key).1).is_ok();
        let store = if is_data { &self.breaking } else { &self.faulty };
        let put = store.put_opts(key, payload, options).await;
        if matches!(put, Err(object_store::Error::AlreadyExists { .. })) {
            self.state().raced += 1;
        }
        self.pass().await?;
        put
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        options: PutMultipartOptions,
    ) -> object_store::Result<Box<dyn MultipartUpload>> {
        self.pass().await?;
        self.faulty.put_multipart_opts(key, options).await
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> object_store::Result<GetResult> {
        self.pass().await?;
        let got = self.faulty.get_opts(key, options).await;
        self.pass().await?;
        got
    }

    async fn get_ranges(
        &self,
        key: &Path,
        ranges: &[Range<u64>],
    ) -> object_store::Result<Vec<Bytes>> {
        self.pass().await?;
        let got = self.faulty.get_ranges(key, ranges).await;
        self.pass().await?;
        got
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, object_store::Result<Path>>,
    ) -> BoxStream<'static, object_store::Result<Path>> {
        let store = self.clone();
        let delete = move |key: object_store::Result<Path>| {
            let store = store.clone();
            async move {
                let key = key?;
                store.pass().await?;
                let was_there = store.content(&key).is_some();
                let deleted = store.faulty.delete(&key).await;
                if was_there && store.content(&key).is_none() {
                    store.note(Deed::Deleted(key.clone()));
                }
                store.pass().await?;
                deleted.map(|()| key)
            }
        };
        keys.then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, object_store::Result<ObjectMeta>> {
        let (store, listed) = (self.clone(), self.faulty.list(prefix));
        stream::once(async move { store.pass().await.map(|()| listed) }).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> object_store::Result<ListResult> {
        self.pass().await?;
        self.faulty.list_with_delimiter(prefix).await
    }

    async fn copy_opts(
        &self,
        from: &Path,
        to: &Path,
        options: CopyOptions,
    ) -> object_store::Result<()> {
        self.pass().await?;
        let copied = self.faulty.copy_opts(from, to, options).await;
        self.pass().await?;
        copied
    }

    async fn rename_opts(
        &self,
        from: &Path,
        to: &Path,
        options: RenameOptions,
    ) -> object_store::Result<()> {
        self.pass().await?;
        // As a file system does: at once.
        let renamed = self.plain.rename_opts(from, to, options).await;
        self.pass().await?;
        renamed
    }
}
