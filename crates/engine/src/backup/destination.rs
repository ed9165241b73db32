//! The shared bucket that a restore fills (ADR 0107).
//!
//! Invariant: nothing is written to a location that has objects of anything but this restore, or
//! that overlaps the backups or a bucket of the original cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use alluvium_metastore::RocksStore;
use alluvium_state_machine::{View, catalog};
use alluvium_stdx::durable;
use alluvium_storage::layout::marker_key;
use alluvium_storage::place::directory;
use alluvium_storage::{Bucket, DataFileName, DurableLocal, Journal};
use alluvium_types::{BucketName, BucketPlace, ErrorKind};
use futures::StreamExt as _;
use object_store::path::Path;

use super::files::DataFile;
use super::repository::retrying;
use super::{fault, fault_with_hint};
use crate::config::Config;
use crate::error::{Error, PlaceFault, error_chain};
use crate::runtime::blocking::blocking;
use crate::runtime::lifecycle::Lifecycle;
use crate::store::bucket_registry::BucketRegistry;
use crate::store::data_dir::DataDir;

const HINT: &str = "restore into a new, empty prefix or directory";

/// A bucket of the new cluster.
#[derive(Debug, Clone)]
pub(super) struct Destination {
    pub(super) name: BucketName,
    pub(super) place: BucketPlace,
}

impl Destination {
    /// Checks all that needs neither the backup nor the store.
    pub(super) fn new(
        config: &Config,
        backups: &BucketPlace,
        name: &str,
        place: &BucketPlace,
    ) -> Result<Self, Error> {
        let destination = Self { name: name.parse()?, place: place.clone() };
        place.validate()?;
        let invalid = |message| Err(fault(ErrorKind::InvalidArgument, message));
        if place.is_memory() {
            return invalid("cannot restore into a bucket in memory".to_owned());
        }
        if config.shared_buckets.contains_key(name) {
            return invalid(format!("bucket {name:?} is already defined by the node's settings"));
        }
        config.machine.shared_bucket(name, place)?;
        if let Some(path) = directory(&place.url)?
            && real_path(&path).starts_with(real_path(&config.data_dir))
        {
            return Err(PlaceFault::OfNode { path }.into());
        }
        destination.check_apart(backups, "the backup location")?;
        Ok(destination)
    }

    /// Refuses the locations of the original's buckets, empty or not: its members would lose
    /// their bucket.
    pub(super) fn check_against(&self, original: &dyn View) -> Result<(), Error> {
        for (name, record) in catalog::buckets(original)? {
            if let Some(place) = &record.place {
                self.check_apart(place, &format!("bucket \"{name}\" of the original cluster"))?;
            }
        }
        Ok(())
    }

    fn check_apart(&self, other: &BucketPlace, what: &str) -> Result<(), Error> {
        let overlaps = match (directory(&self.place.url)?, directory(&other.url)?) {
            (Some(own), Some(other)) => {
                let (own, other) = (real_path(&own), real_path(&other));
                own.starts_with(&other) || other.starts_with(&own)
            }
            _ => {
                // Whatever is at a location, in any spelling, is around what is below it.
                let url = format!("{}/below", self.place.url.trim_end_matches('/'));
                let below = BucketPlace { url, ..self.place.clone() };
                self.place.is_nested_with(other) || below.is_nested_with(other)
            }
        };
        if !overlaps {
            return Ok(());
        }
        let message = format!("cannot restore into {}: it overlaps {what}", self.place.url);
        Err(fault_with_hint(ErrorKind::InvalidArgument, message, HINT))
    }

    /// Claims the bucket for `node`, whose `state` has it, but no table in it yet. With
    /// `may_continue`, it may already have that node's marker.
    pub(super) async fn claim(
        &self,
        config: &Config,
        node: &DataDir,
        state: &Arc<RocksStore>,
        may_continue: bool,
    ) -> Result<Bucket, Error> {
        self.check_ancestors(config).await?;
        let is_empty = self.prepare(config).await?;
        let occupied = || {
            let message = format!("cannot restore into {}: it is not empty", self.place.url);
            fault_with_hint(ErrorKind::Conflict, message, HINT)
        };
        if !is_empty && !may_continue {
            return Err(occupied());
        }
        // The buckets of the settings are the original's.
        let mut config = config.clone();
        config.shared_buckets.clear();
        let (journal, name) =
            (Journal::new(config.machine.clock(), Vec::new()), self.name.as_str());
        let buckets =
            BucketRegistry::open(&config, node, state, journal, Lifecycle::default(), false)
                .await?;
        if is_empty {
            return retrying(buckets.bucket_to_fill(name)).await;
        }
        match retrying(buckets.bucket_in_use(name)).await {
            Err(error) if error.kind() != ErrorKind::Unavailable => Err(occupied()),
            found => found,
        }
    }

    /// Refuses a location within any cluster's bucket. A backup does not know those of settings.
    async fn check_ancestors(&self, config: &Config) -> Result<(), Error> {
        let mut marked = None;
        if let Some(path) = directory(&self.place.url)? {
            let path = real_path(&path);
            let has_marker = |it: &&std::path::Path| it.join(marker_key().as_ref()).exists();
            marked = path.ancestors().skip(1).find(has_marker).map(|it| it.display().to_string());
        } else {
            let mut url = self.place.url.trim_end_matches('/');
            while let Some((parent, _)) = url.rsplit_once('/').filter(|it| !it.0.ends_with('/')) {
                url = parent;
                let place = BucketPlace { url: url.to_owned(), ..self.place.clone() };
                let bucket = config.machine.shared_bucket(self.name.as_str(), &place)?;
                // The keys may be valid only for the prefix itself.
                if matches!(bucket.head(&marker_key()).await, Ok(Some(_))) {
                    marked = Some(place.url);
                }
            }
        }
        let Some(other) = marked else { return Ok(()) };
        let message =
            format!("cannot restore into {}: it overlaps the bucket at {other}", self.place.url);
        Err(fault_with_hint(ErrorKind::InvalidArgument, message, HINT))
    }

    /// Returns whether the location is empty. A directory is created if it is missing.
    async fn prepare(&self, config: &Config) -> Result<bool, Error> {
        let unusable = |kind, cause: String| {
            fault(kind, format!("could not use bucket location {}: {cause}", self.place.url))
        };
        if let Some(path) = directory(&self.place.url)? {
            let begin = move || {
                durable::create_dir_all(&path)?;
                let is_empty = std::fs::read_dir(&path)?.next().is_none();
                if is_empty {
                    DurableLocal::begin_shared(&path).map_err(std::io::Error::other)?;
                }
                Ok::<_, std::io::Error>(is_empty)
            };
            let begun = blocking(begin).await;
            return begun.map_err(|it| unusable(ErrorKind::InvalidArgument, error_chain(&it)));
        }
        let bucket = config.machine.shared_bucket(self.name.as_str(), &self.place)?;
        // Unlike the listing's error, that of a read is classified.
        let read = retrying(bucket.head(&Path::from("none"))).await;
        read.map_err(|error| PlaceFault::Unusable(Box::new(error)))?;
        let first = retrying(async { bucket.store().list(None).next().await }).await.transpose();
        first
            .map(|it| it.is_none())
            .map_err(|it| unusable(ErrorKind::Unavailable, error_chain(&it)))
    }
}

/// Deletes the data files that an earlier attempt has copied for another restore point. The new
/// cluster will give their names to other files.
pub(super) async fn delete_others(bucket: &Bucket, needed: &[DataFile]) -> Result<(), Error> {
    let needed: BTreeSet<&Path> = needed.iter().map(|file| &file.key).collect();
    for object in retrying(bucket.list_below(&Path::default())).await? {
        let key = &object.location;
        if DataFileName::parse(key).is_ok() && !needed.contains(key) {
            retrying(bucket.delete(key)).await?;
        }
    }
    Ok(())
}

/// Resolves the links in the part of a path that exists.
fn real_path(path: &std::path::Path) -> std::path::PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_empty| path.to_owned());
    let resolved = path
        .ancestors()
        .find_map(|it| Some(it.canonicalize().ok()?.join(path.strip_prefix(it).ok()?)));
    resolved.unwrap_or(path)
}
