//! The Lance backend of a node, and the caches that its tables share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use alluvium_materialize::lance::backend::{LanceBackend, LanceError, LanceTable};
use alluvium_materialize::lance::index::Tokenizer;
use alluvium_stdx::memory::scaled;
use alluvium_storage::Bucket;
use alluvium_storage::layout::lance::LanceTableName;
use lance::session::Session;
use lance_io::object_store::ObjectStoreRegistry;

use crate::table::Table;

/// Upper bounds of the caches, for all tables together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CacheSizes {
    /// Decoded parts of indexes.
    pub index_bytes: usize,
    /// File footers, deletion files and block digests.
    pub metadata_bytes: usize,
}

impl Default for CacheSizes {
    fn default() -> Self {
        Self { index_bytes: scaled(1 << 30), metadata_bytes: scaled(128 << 20) }
    }
}

/// The Lance library. Clones share their caches.
#[derive(Debug, Clone)]
pub struct Lance {
    session: Arc<Session>,
    next_namespace: Arc<AtomicU64>,
}

/// Returns a backend with the default cache sizes.
#[must_use]
pub fn backend() -> Arc<dyn LanceBackend> {
    Arc::new(Lance::default())
}

impl Lance {
    /// Returns a backend whose caches stay within `sizes`.
    #[must_use]
    pub fn new(sizes: CacheSizes) -> Self {
        // Without providers, Lance cannot reach a table other than through the store that we pass.
        let providers = Arc::new(ObjectStoreRegistry::empty());
        let session = Session::new(sizes.index_bytes, sizes.metadata_bytes, providers);
        Self { session: Arc::new(session), next_namespace: Arc::default() }
    }

    /// As [`LanceBackend::table`], with the concrete type.
    #[must_use]
    pub fn open(&self, bucket: Bucket, name: LanceTableName) -> Arc<Table> {
        Arc::new(Table::new(self.clone(), bucket, name))
    }

    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.session
    }

    /// Returns a cache key prefix that was never used. Lance takes a dataset's URI as that prefix.
    pub(crate) fn new_namespace(&self) -> String {
        format!("alluvium://table-{}", self.next_namespace.fetch_add(1, Ordering::Relaxed))
    }
}

impl Default for Lance {
    fn default() -> Self {
        Self::new(CacheSizes::default())
    }
}

impl LanceBackend for Lance {
    fn table(&self, bucket: Bucket, name: LanceTableName) -> Arc<dyn LanceTable> {
        self.open(bucket, name)
    }

    fn tokenizer(&self, language: &str) -> Result<Box<dyn Tokenizer>, LanceError> {
        crate::index::tokenizer(language)
    }
}
