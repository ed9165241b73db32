//! The location of backups: objects that are named by their hash, and manifests.
//!
//! Invariant: no manifest or content is returned before its hash was checked.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_stdx::durable;
use alluvium_storage::patience::with_retry_time;
use alluvium_storage::place::directory;
use alluvium_storage::{Bucket, BucketKind, DurableLocal};
use alluvium_types::{BucketPlace, ErrorKind};
use bytes::Bytes;

use object_store::ObjectMeta;
use object_store::path::Path as Key;
use serde::Deserialize;

use super::manifest::{FORMAT_VERSION, MANIFESTS, Manifest, ManifestName, Object};
use super::{check_place, fault, fault_with_hint};
use crate::config::Config;
use crate::error::{Error, PlaceFault, error_chain};
use crate::runtime::blocking::blocking;
use crate::runtime::machine::Machine;

/// The name of the location in the errors of its store.
const BUCKET_NAME: &str = "backup";
/// How long a request waits for a store that is down.
const RETRY_TIME: Duration = Duration::from_secs(120);

/// An open location.
#[derive(Debug)]
pub(super) struct Repository {
    pub(super) bucket: Bucket,
    pub(super) url: String,
}

impl Repository {
    /// Opens a location to read it, which works on a read-only disk.
    pub(super) fn open(machine: &dyn Machine, place: &BucketPlace) -> Result<Self, Error> {
        check_place(place)?;
        let url = place.url.clone();
        let bucket = match directory(&url)? {
            Some(path) if !path.is_dir() => {
                let message = format!("backup directory {} does not exist", path.display());
                return Err(fault(ErrorKind::NotFound, message));
            }
            Some(path) => {
                let store = DurableLocal::open_to_read(&path).map_err(|it| unusable(&url, it))?;
                Bucket::over(BUCKET_NAME, Arc::new(store), BucketKind::PerNode)
            }
            None => machine.shared_bucket(BUCKET_NAME, place)?,
        };
        Ok(Self { bucket, url })
    }

    /// Creates the directory of a location, if it has one.
    pub(super) async fn initialize(config: &Config, place: &BucketPlace) -> Result<(), Error> {
        check_place(place)?;
        let Some(path) = directory(&place.url)? else { return Ok(()) };
        let (own, url) = (config.data_dir.clone(), place.url.clone());
        blocking(move || create_directory(&path, &own, &url)).await
    }

    /// Opens an initialized location to write to it. An unmounted directory is unavailable.
    pub(super) fn open_to_write(machine: &dyn Machine, place: &BucketPlace) -> Result<Self, Error> {
        let bucket = machine.shared_bucket(BUCKET_NAME, place)?;
        Ok(Self { bucket, url: place.url.clone() })
    }

    pub(super) async fn list(&self, directory: &str) -> Result<Vec<ObjectMeta>, Error> {
        let prefix = Key::from(directory);
        let cause = match retrying(self.bucket.list_below(&prefix)).await {
            Ok(listed) => return Ok(listed),
            Err(error) => error_chain(&error),
        };
        // Unlike the listing's error, that of a read is classified.
        self.bucket
            .get(&Key::from(format!("{directory}/none")))
            .await
            .map_err(|it| unusable(&self.url, it))?;
        let message = format!("could not list backup location {}: {cause}", self.url);
        Err(fault_with_hint(
            ErrorKind::Unavailable,
            message,
            "check that the bucket exists and may be listed",
        ))
    }

    /// Returns the names of all manifests, oldest first.
    pub(super) async fn names(&self) -> Result<Vec<ManifestName>, Error> {
        let listed = self.list(MANIFESTS).await?;
        let mut names: Vec<_> =
            listed.iter().filter_map(|it| ManifestName::parse(&it.location)).collect();
        names.sort();
        Ok(names)
    }

    /// As [`Self::names`], but there is at least one.
    pub(super) async fn some_names(&self) -> Result<Vec<ManifestName>, Error> {
        let names = self.names().await?;
        match names.is_empty() {
            true => Err(fault(ErrorKind::NotFound, format!("no backup found at {}", self.url))),
            false => Ok(names),
        }
    }

    pub(super) async fn manifest(&self, name: &ManifestName) -> Result<Manifest, Error> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let key = name.key();
        let bytes = self.read_checked(&key, &name.blake3, "a manifest").await?;
        let invalid = |_| self.corrupt(&key, "a manifest", "is not valid");
        let Version { format } = serde_json::from_slice(&bytes).map_err(invalid)?;
        if FORMAT_VERSION < format {
            let message = format!(
                "the backup at index {} has format {format}; this version reads up to {FORMAT_VERSION}",
                name.index
            );
            return Err(fault_with_hint(ErrorKind::Precondition, message, "use a newer version"));
        }
        serde_json::from_slice(&bytes).map_err(invalid)
    }

    /// As [`Self::manifest`], but a corrupt one is logged and skipped.
    pub(super) async fn intact_manifest(
        &self,
        name: &ManifestName,
    ) -> Result<Option<Manifest>, Error> {
        match self.manifest(name).await {
            Err(error) if error.kind() == ErrorKind::Corrupt => {
                tracing::warn!("skipping a backup: {error}");
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// Completes a backup. Returns the name and the size of its manifest.
    pub(super) async fn put_manifest(
        &self,
        manifest: &Manifest,
    ) -> Result<(ManifestName, u64), Error> {
        let bytes = serde_json::to_vec_pretty(manifest).expect("a manifest is plain data");
        let Object { blake3, bytes: length } = Object::of(&bytes);
        let name =
            ManifestName { index: manifest.summary().index, time_ms: manifest.time_ms, blake3 };
        self.write(&name.key(), bytes.into()).await?;
        Ok((name, length))
    }

    /// Writes an object that is not named by its hash, and must be new or identical.
    pub(super) async fn write(&self, key: &Key, bytes: Bytes) -> Result<(), Error> {
        let put = retrying(self.bucket.put_new(key, bytes)).await;
        put.map(drop).map_err(|it| unusable(&self.url, it))
    }

    /// Reads an object that has a checksum of its own, which the caller checks.
    pub(super) async fn read(&self, key: &Key) -> Result<Option<Bytes>, Error> {
        retrying(self.bucket.get(key)).await.map_err(|it| unusable(&self.url, it))
    }

    /// Returns whether an object exists with the right length.
    pub(super) async fn has(&self, object: &Object) -> Result<bool, Error> {
        let key = object.key();
        let found = retrying(self.bucket.head(&key)).await.map_err(|it| unusable(&self.url, it))?;
        Ok(found.is_some_and(|found| found.size == object.bytes))
    }

    /// Writes an object. One with other bytes, such as a truncated one, is replaced.
    pub(super) async fn put(&self, object: &Object, bytes: Bytes) -> Result<(), Error> {
        let key = object.key();
        let put = async {
            match self.bucket.put_new(&key, bytes.clone()).await {
                Err(alluvium_storage::Error::Conflict { .. }) => self.bucket.delete(&key).await?,
                put => return put,
            }
            self.bucket.put_new(&key, bytes.clone()).await
        };
        retrying(put).await.map(drop).map_err(|it| unusable(&self.url, it))
    }

    pub(super) async fn delete(&self, key: &Key) -> Result<(), Error> {
        retrying(self.bucket.delete(key)).await.map_err(|it| unusable(&self.url, it))
    }

    /// Reads an object; `what` describes it for errors.
    pub(super) async fn get(&self, object: &Object, what: &str) -> Result<Bytes, Error> {
        self.read_checked(&object.key(), &object.blake3, what).await
    }

    async fn read_checked(&self, key: &Key, blake3: &str, what: &str) -> Result<Bytes, Error> {
        let bytes = self.read(key).await?.ok_or_else(|| self.corrupt(key, what, "is missing"))?;
        let hashed = bytes.clone();
        match blocking(move || Object::of(&hashed)).await.blake3 == blake3 {
            true => Ok(bytes),
            false => Err(self.corrupt(key, what, "is corrupt")),
        }
    }

    pub(super) fn corrupt(&self, key: &Key, what: &str, problem: &str) -> Error {
        let url = self.url.trim_end_matches('/');
        let message = format!("backup object {url}/{key} ({what}) {problem}");
        let hint = "`alluvium backup verify` shows which backups are affected";
        fault_with_hint(ErrorKind::Corrupt, message, hint)
    }
}

pub(super) fn retrying<F: Future>(request: F) -> impl Future<Output = F::Output> {
    with_retry_time(RETRY_TIME, Box::pin(request))
}

fn create_directory(path: &Path, data_dir: &Path, url: &str) -> Result<(), Error> {
    let existing = path.ancestors().find_map(|it| it.canonicalize().ok());
    if existing.zip(data_dir.canonicalize().ok()).is_some_and(|(it, own)| it.starts_with(own)) {
        let message = format!("backup location {url} is inside this node's data directory");
        return Err(fault(ErrorKind::InvalidArgument, message));
    }
    durable::create_private_dir(path).map_err(|error| {
        let kind = match error.kind() == io::ErrorKind::StorageFull {
            true => ErrorKind::StorageFull,
            false => ErrorKind::InvalidArgument,
        };
        fault(kind, format!("could not create backup directory {}: {error}", path.display()))
    })?;
    DurableLocal::begin_shared(path).map_err(|it| unusable(url, it))
}

fn unusable(url: &str, error: alluvium_storage::Error) -> Error {
    let message = format!("could not use backup location {url}: {}", error_chain(&error));
    fault(PlaceFault::Unusable(Box::new(error)).kind(), message)
}
