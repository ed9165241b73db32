//! The interface to the machine that a node runs on: clock, randomness, log storage and object
//! stores.
//!
//! The metadata store and the snapshots always use the real file system. They can be rebuilt from
//! the log.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;

#[cfg(not(simulation))]
use alluvium_materialize::lance::LanceBackend;
use alluvium_stdx::{Clock, Prng, SystemClock, durable};
use alluvium_storage::{Bucket, BucketKind, DurableLocal};
use alluvium_types::{BucketPlace, Credentials};
use alluvium_wal::{FsStorage, Storage};

use crate::error::Error;
#[cfg(not(simulation))]
use crate::runtime::ollama::Ollama;

/// The environment that a node runs in: [`RealMachine`] in production, or a simulated one.
pub trait Machine: Debug + Send + Sync {
    /// Returns the clock of proposals, leases and timeouts.
    fn clock(&self) -> Arc<dyn Clock>;

    /// Returns a random generator for ids, whose sequence must differ from every other node's.
    fn prng(&self) -> Prng;

    /// Returns the storage of the log in `directory`.
    ///
    /// # Errors
    /// If the disk fails.
    fn log_storage(&self, directory: &Path) -> std::io::Result<Arc<dyn Storage>>;

    /// Returns the bucket `name` under `root`. The node checks its identity.
    ///
    /// # Errors
    /// If the store fails.
    fn bucket(&self, name: &str, root: &Path) -> Result<Bucket, Error>;

    /// Returns the shared bucket `name` at `place`, without contacting its store.
    ///
    /// # Errors
    /// If the address is invalid.
    #[cfg(not(simulation))]
    fn shared_bucket(&self, name: &str, place: &BucketPlace) -> Result<Bucket, Error> {
        let store = alluvium_storage::place::open(
            &place.url,
            settings_of(place, variables()),
            key_file(place),
        )?;
        Ok(Bucket::over(name, store, BucketKind::Shared))
    }

    /// The simulator links no network client, and the buckets of its log are in memory.
    #[cfg(simulation)]
    fn shared_bucket(&self, name: &str, _place: &BucketPlace) -> Result<Bucket, Error> {
        Err(Error::BucketNotFound { name: name.to_owned() })
    }

    /// Returns the Lance library, if the program links it. A node without one writes no Lance
    /// tables, and raises an alarm for a table that should have one.
    #[cfg(not(simulation))]
    fn lance(&self) -> Option<Arc<dyn LanceBackend>> {
        None
    }

    /// Returns the server that embeds texts. A node without one refuses requests that need it.
    #[cfg(not(simulation))]
    fn ollama(&self) -> Option<Ollama> {
        None
    }

    /// Returns the URL of a bucket of [`Config::shared_buckets`](crate::Config::shared_buckets), if
    /// it is known. It is only used to report locations.
    fn bucket_url(&self, _name: &str) -> Option<String> {
        None
    }
}

/// The machine that this process runs on.
#[derive(Debug)]
pub struct RealMachine {
    clock: Arc<dyn Clock>,
    #[cfg(not(simulation))]
    lance: Option<Arc<dyn LanceBackend>>,
    #[cfg(not(simulation))]
    ollama: Option<Ollama>,
    bucket_urls: BTreeMap<String, String>,
}

impl Default for RealMachine {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock::new()),
            #[cfg(not(simulation))]
            lance: None,
            #[cfg(not(simulation))]
            ollama: None,
            bucket_urls: BTreeMap::new(),
        }
    }
}

impl RealMachine {
    /// Lets the node write Lance tables. Pass `Arc::new(alluvium_lance::Lance::default())`.
    #[cfg(not(simulation))]
    #[must_use]
    pub fn with_lance(self, backend: Arc<dyn LanceBackend>) -> Self {
        Self { lance: Some(backend), ..self }
    }

    /// Lets the node embed texts with this server.
    #[cfg(not(simulation))]
    #[must_use]
    pub fn with_ollama(self, ollama: Ollama) -> Self {
        Self { ollama: Some(ollama), ..self }
    }

    /// Sets the URLs that [`Machine::bucket_url`] returns, by bucket name.
    #[must_use]
    pub fn with_bucket_urls(self, bucket_urls: BTreeMap<String, String>) -> Self {
        Self { bucket_urls, ..self }
    }
}

impl Machine for RealMachine {
    fn clock(&self) -> Arc<dyn Clock> {
        Arc::clone(&self.clock)
    }

    fn prng(&self) -> Prng {
        Prng::from_machine()
    }

    fn log_storage(&self, directory: &Path) -> std::io::Result<Arc<dyn Storage>> {
        durable::create_dir_all(directory)?;
        Ok(Arc::new(FsStorage::open(directory)?))
    }

    fn bucket(&self, name: &str, root: &Path) -> Result<Bucket, Error> {
        Ok(Bucket::over(name, Arc::new(DurableLocal::open(root)?), BucketKind::PerNode))
    }

    #[cfg(not(simulation))]
    fn lance(&self) -> Option<Arc<dyn LanceBackend>> {
        self.lance.clone()
    }

    #[cfg(not(simulation))]
    fn ollama(&self) -> Option<Ollama> {
        self.ollama.clone()
    }

    fn bucket_url(&self, name: &str) -> Option<String> {
        self.bucket_urls.get(name).cloned()
    }
}

/// Returns the environment variables of this process that are valid UTF-8. An invalid value of an
/// `AWS_*` variable is returned with replacement characters, so that it is refused and not ignored.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| {
        let name = name.into_string().ok()?;
        let is_kept = name.starts_with("AWS_") || value.to_str().is_some();
        is_kept.then(|| (name, value.to_string_lossy().into_owned()))
    })
}

pub(crate) fn key_file(place: &BucketPlace) -> Option<&Path> {
    match &place.credentials {
        Credentials::Environment => None,
        Credentials::File { path } => Some(Path::new(path)),
    }
}

/// Returns the client settings for a bucket. Its own options take precedence over `variables`.
pub fn settings_of(
    place: &BucketPlace,
    variables: impl Iterator<Item = (String, String)>,
) -> Vec<(String, String)> {
    let mut own = vec![];
    own.extend(place.endpoint.iter().map(|endpoint| ("AWS_ENDPOINT_URL", endpoint.clone())));
    if place.endpoint.is_some() || place.allow_http {
        own.push(("AWS_ALLOW_HTTP", place.allow_http.to_string()));
    }
    own.extend(place.region.iter().map(|region| ("AWS_REGION", region.clone())));
    let is_overridden = |name: &str| {
        let selects_endpoint = matches!(
            name,
            "AWS_ENDPOINT_URL_S3" | "AWS_ENDPOINT" | "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"
        );
        (selects_endpoint && place.endpoint.is_some()) || own.iter().any(|(own, _)| *own == name)
    };
    let mut all: Vec<_> = variables.filter(|(name, _)| !is_overridden(name)).collect();
    all.extend(own.into_iter().map(|(name, value)| (name.to_owned(), value)));
    all
}
