//! Bucket administration: adding, listing and removing the buckets in the log.
//!
//! A location is tested from this node before it is added, without changing the objects in it. A
//! directory that the log already names is never initialized again: it may be a mount point whose
//! mount is missing.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_materialize::file_key;
use alluvium_state_machine::catalog;
use alluvium_storage::place::directory;
use alluvium_storage::{Bucket, Copies, DurableLocal};
use alluvium_types::{
    BucketChange, BucketName, BucketPlace, Command, LogIndex, Rejection, Role, bucket_of,
};
use futures::future;

use crate::api::{Caller, DEFAULT_BUCKET, Written};
use crate::context::Context;
use crate::error::{Error, PlaceFault, error_chain};
use crate::files::inventory::FileInventory;
use crate::log::proposer::Proposer;
use crate::log::replay::Operation;
use crate::runtime::blocking::blocking;
use crate::store::bucket_registry::{is_in_memory, opening_of, within};

/// How long a bucket may take to answer when buckets are listed.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// A bucket and its state as seen from this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketInfo {
    /// Its name.
    pub name: String,
    /// Its location in the catalog; `None` for the node-local bucket and for buckets from the
    /// node's configuration.
    pub place: Option<BucketPlace>,
    /// The number of tables stored in it.
    pub datasets: u64,
    /// The index of the entry that defined it; zero if it is not in the catalog.
    pub changed_at: LogIndex,
    /// Why this node cannot use it now.
    pub problem: Option<String>,
}

/// Changes the buckets on behalf of one client.
#[derive(Debug)]
pub(crate) struct BucketAdmin {
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl BucketAdmin {
    pub(crate) async fn set_rescue(
        &self,
        caller: &Caller,
        name: Option<&str>,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::ChangeBuckets).await? {
            return Ok(first);
        }
        self.proposer.who.check_role(Role::Admin)?;
        let name: Option<BucketName> = name.map(str::parse).transpose()?;
        if let Some(name) = &name {
            self.proposer.linearizable().await?;
            self.inventory.buckets.bucket_to_fill(name.as_str()).await?;
        }
        let command = Command::Bucket(BucketChange::Rescue { name });
        let index = self.proposer.propose(caller, command, &[]).await?.index;
        self.inventory.jobs.wake();
        Ok(Written { index, count: 1 })
    }

    pub(crate) fn copies(&self) -> Result<Option<Copies>, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        Ok(super::backlog::current(&self.inventory.buckets))
    }

    pub(crate) async fn put_bucket(
        &self,
        caller: &Caller,
        name: &str,
        place: BucketPlace,
        replaces: bool,
    ) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::ChangeBuckets).await? {
            return Ok(first);
        }
        self.proposer.who.check_role(Role::Admin)?;
        let name: BucketName = name.parse()?;
        place.validate()?;
        if self.inventory.buckets.given().any(|given| given == name.as_str()) {
            // This node would go on with that one, and members without it would go to another place.
            return Err(Error::Rejected(Rejection::BucketExists { name }));
        }
        self.proposer.linearizable().await?;
        if !place.is_memory() {
            self.check_not_nested(&name, &place)?;
            self.try_place(&name, &place).await.map_err(as_place_fault)?;
        }
        self.change_buckets(caller, BucketChange::Put { name, place, replaces }).await
    }

    /// Finds out whether a place can be a bucket, without a change to the objects in it.
    async fn try_place(&self, name: &BucketName, place: &BucketPlace) -> Result<(), Error> {
        self.begin_directory(place).await?;
        let bucket = self.cx.config.machine.shared_bucket(name.as_str(), place)?;
        let opening = opening_of(self.cx.view(), name.as_str())?;
        self.cx
            .unless_stopping(async {
                match self.inventory.buckets.check_marker(&bucket, opening).await {
                    Ok(()) => Ok(bucket.try_conditional_put(self.cx.draw_number()).await?),
                    Err(error) if is_foreign(&error) && self.has_attested_file(&bucket).await? => {
                        Ok(())
                    }
                    Err(error) => Err(error),
                }
            })
            .await
    }

    /// Returns whether `bucket` has a data file that this cluster's state expects in it. Under the
    /// marker of another cluster, that identifies the bucket from before `cluster recover`, which
    /// the datasets must be moved out of. Checks the newest file of each dataset.
    async fn has_attested_file(&self, bucket: &Bucket) -> Result<bool, Error> {
        for record in catalog::stored(self.cx.view())? {
            if bucket_of(&record.bucket) != bucket.name() {
                continue;
            }
            let files = catalog::files(self.cx.view(), record.dataset, LogIndex::MAX)?;
            let Some(file) = files.iter().rfind(|file| file.attested().is_some()) else { continue };
            let key = file_key(record.dataset, file);
            if within(bucket.clone(), &record.bucket)?.head(&key).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Refuses a place that another bucket is in, or that is in one, before anything is tried there. The log has the last word.
    fn check_not_nested(&self, name: &BucketName, place: &BucketPlace) -> Result<(), Error> {
        let known = catalog::buckets(self.cx.view())?.into_iter();
        let known = known.filter_map(|(other, record)| Some((other, record.place?)));
        let known: Vec<(BucketName, BucketPlace)> = known.collect();
        if known.iter().any(|(other, its)| other == name && its.url == place.url) {
            // It is there: only how it is reached is said anew.
            return Ok(());
        }
        let mut others = known.into_iter().filter(|(other, _)| other != name);
        match others.find(|(_, its)| its.is_nested_with(place)) {
            Some((name, _)) => Err(PlaceFault::Nested { name }.into()),
            None => Ok(()),
        }
    }

    pub(crate) async fn drop_bucket(&self, caller: &Caller, name: &str) -> Result<Written, Error> {
        if let Some(first) = self.proposer.replay(caller, Operation::ChangeBuckets).await? {
            return Ok(first);
        }
        if name == DEFAULT_BUCKET {
            return Err(Error::OwnBucket);
        }
        let not_found = |_| Error::Rejected(Rejection::BucketNotFound { name: name.to_owned() });
        let name: BucketName = name.parse().map_err(not_found)?;
        Box::pin(self.clear_dropped(caller, &name)).await?;
        self.change_buckets(caller, BucketChange::Drop { name }).await
    }

    /// Makes a directory ready that others see, too, unless it is within that of this node: it would go when the node is given another
    /// state.
    async fn begin_directory(&self, place: &BucketPlace) -> Result<(), Error> {
        let Some(path) = directory(&place.url)? else { return Ok(()) };
        for (_, record) in catalog::buckets(self.cx.view())? {
            let Some(known) = record.place else { continue };
            if directory(&known.url)?.as_ref() == Some(&path) {
                return Ok(());
            }
        }
        let own = self.cx.config.data_dir.clone();
        let begun = blocking(move || {
            let real = |path: &Path| path.canonicalize().unwrap_or_else(|_absent| path.to_owned());
            if real(&path).starts_with(real(&own)) {
                return Err(Error::from(PlaceFault::OfNode { path }));
            }
            Ok(DurableLocal::begin_shared(&path)?)
        });
        self.cx.unless_stopping(begun).await
    }

    pub(crate) async fn change_buckets(
        &self,
        caller: &Caller,
        change: BucketChange,
    ) -> Result<Written, Error> {
        let index = self.proposer.propose(caller, Command::Bucket(change), &[]).await?.index;
        Ok(Written { index, count: 1 })
    }

    pub(crate) async fn bucket_list(&self) -> Result<Vec<BucketInfo>, Error> {
        self.proposer.who.check_role(Role::Reader)?;
        let mut found: Vec<BucketInfo> = Vec::new();
        let of = |name: &str, place, changed_at| {
            let (name, datasets, problem) = (name.to_owned(), 0, None);
            BucketInfo { name, place, datasets, changed_at, problem }
        };
        found.extend(self.inventory.buckets.given().map(|name| of(name, None, LogIndex(0))));
        for (name, record) in catalog::buckets(self.cx.view())? {
            let is_given = found.iter().any(|bucket| bucket.name == name.as_str());
            if let Some(place) = record.place.filter(|_| !is_given) {
                found.push(of(name.as_str(), Some(place), record.changed_at));
            }
        }
        found.sort_by(|one, other| one.name.cmp(&other.name));
        for dataset in catalog::live(self.cx.view(), LogIndex::MAX)? {
            let its = found.iter_mut().find(|bucket| bucket.name == bucket_of(&dataset.bucket));
            its.into_iter().for_each(|bucket| bucket.datasets += 1);
        }
        let problems = found.iter().map(|bucket| self.problem_of(&bucket.name));
        let problems = future::join_all(problems).await;
        for (bucket, problem) in found.iter_mut().zip(problems) {
            bucket.problem = problem;
        }
        Ok(found)
    }

    /// Says why this node cannot use a bucket now, if it cannot.
    async fn problem_of(&self, name: &str) -> Option<String> {
        if is_in_memory(self.cx.view(), name) {
            return None;
        }
        let asked = async {
            let opening = opening_of(self.cx.view(), name)?;
            self.inventory.buckets.check_marker(&self.inventory.buckets.get(name)?, opening).await
        };
        match tokio::time::timeout(ANSWER_MAX, asked).await {
            Ok(answer) => answer.err().map(|error| error_chain(&error)),
            Err(_elapsed) => Some(format!("no response within {ANSWER_MAX:?}")),
        }
    }
}

/// Says of a fault of a store that it came before the log heard of the place.
fn as_place_fault(error: Error) -> Error {
    if let Error::Storage(source) = error { PlaceFault::Unusable(source).into() } else { error }
}

fn is_foreign(error: &Error) -> bool {
    let Error::Storage(source) = error else { return false };
    matches!(**source, alluvium_storage::Error::WrongBucket { .. })
}
