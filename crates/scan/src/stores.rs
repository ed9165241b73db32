//! The object stores of one query.
//!
//! They serve only the data files that the query has planned, verified against the attested
//! digests, and never an address that a user names.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::object_store::{ObjectStoreRegistry, ObjectStoreUrl};
use object_store::ObjectStore;
use object_store::path::Path;
use url::Url;

use alluvium_materialize::{file_key, storage_digest};
use alluvium_semantics::error::Error;
use alluvium_state_machine::record::FileRecord;
use alluvium_storage::{Registry, VerifiedStore};
use alluvium_types::{Attested, DatasetKey, bucket_of};

use crate::cache::pinned_files::{PinnedFile, PinnedStore};
use crate::sources::BucketSource;

/// The stores of one query, by the address under which plans name them.
pub struct QueryStores {
    buckets: Arc<dyn BucketSource>,
    /// Held for a lookup only: planning fills it, operators read it.
    open: Mutex<BTreeMap<String, OpenBucket>>,
}

#[derive(Clone)]
struct OpenBucket {
    store: Arc<PinnedStore>,
    registry: Registry,
}

/// A data file that a query may read.
#[derive(Debug, Clone)]
pub struct OpenFile {
    /// Where its store is.
    pub url: ObjectStoreUrl,
    /// Its store, which verifies.
    pub store: Arc<dyn ObjectStore>,
    /// Its key.
    pub path: Path,
    /// Its length.
    pub len_bytes: u64,
}

impl QueryStores {
    pub fn new(buckets: Arc<dyn BucketSource>) -> Self {
        Self { buckets, open: Mutex::new(BTreeMap::new()) }
    }

    /// Lets the query read a file, whose bytes will be checked against what was attested.
    pub fn admit(
        &self,
        bucket: &str,
        dataset: DatasetKey,
        file: &FileRecord,
        attested: &Attested,
    ) -> Result<OpenFile, Error> {
        let (url, open) = self.open(bucket)?;
        let path = file_key(dataset, file);
        if open.registry.get(&path).is_none() {
            let digest = Arc::new(storage_digest(&attested.digest));
            let register = open.registry.register(path.clone(), digest);
            register.map_err(|source| Error::Storage { source: Arc::new(source) })?;
        }
        let len_bytes = attested.digest.len_bytes;
        Ok(OpenFile { url, store: open.store, path, len_bytes })
    }

    /// Has a file read from memory that the query may read.
    pub fn pin(&self, file: &OpenFile, pinned: Arc<PinnedFile>) {
        let stores = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let open = stores.get(file.url.as_str()).expect("the bucket is open since it was admitted");
        open.store.pin(file.path.clone(), pinned);
    }

    fn open(&self, bucket: &str) -> Result<(ObjectStoreUrl, OpenBucket), Error> {
        let url = address(bucket);
        let mut stores = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(open) = stores.get(url.as_str()) {
            return Ok((url, open.clone()));
        }
        let unknown = || Error::BucketUnknown { bucket: bucket.to_owned() };
        let found = self.buckets.bucket(bucket).ok_or_else(unknown)?;
        let registry = Registry::default();
        let rescue =
            self.buckets.rescue().filter(|rescue| rescue.bucket().name() != bucket_of(bucket));
        let verified = VerifiedStore::new(found.as_ref().clone(), registry.clone());
        let store =
            Arc::new(PinnedStore::new(verified.rescued_by(rescue).cached_in(self.buckets.cache())));
        let open = OpenBucket { store, registry };
        stores.insert(url.as_str().to_owned(), open.clone());
        Ok((url, open))
    }
}

/// Returns the address of a bucket. Hexadecimal, because a host would fold case and refuse some characters.
fn address(bucket: &str) -> ObjectStoreUrl {
    let hex: String = bucket.bytes().map(|byte| format!("{byte:02x}")).collect();
    let url = format!("alluvium://b{hex}/");
    ObjectStoreUrl::parse(url).expect("a scheme and a hexadecimal host form an address")
}

impl fmt::Debug for QueryStores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("QueryStores")
    }
}

impl ObjectStoreRegistry for QueryStores {
    fn register_store(
        &self,
        _url: &Url,
        _store: Arc<dyn ObjectStore>,
    ) -> Option<Arc<dyn ObjectStore>> {
        None
    }

    fn get_store(&self, url: &Url) -> PlanResult<Arc<dyn ObjectStore>> {
        let stores = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let base = &url[..url::Position::BeforePath];
        let found = stores.iter().find(|(known, _)| known.trim_end_matches('/') == base);
        found
            .map(|(_, open)| Arc::clone(&open.store) as Arc<dyn ObjectStore>)
            .ok_or_else(|| DataFusionError::from(Error::BucketUnknown { bucket: url.to_string() }))
    }
}
