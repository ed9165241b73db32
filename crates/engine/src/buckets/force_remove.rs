//! Forced removal of a bucket that is lost for good: the log forgets its contents, and then the
//! bucket.
//!
//! No request goes to the bucket, and no file of an existing table is discarded.

use std::collections::BTreeMap;

use alluvium_state_machine::catalog;
use alluvium_types::{
    BlobChange, BucketChange, BucketName, Command, DatasetKey, DatasetName, FileId, Keep,
    KeepChange, LogIndex, Rejection, Role, Swept, bucket_of, limits,
};

use crate::api::{Caller, DEFAULT_BUCKET, Written};
use crate::buckets::admin::BucketAdmin;
use crate::error::Error;
use crate::store::bucket_registry::place_of;

/// How often what came meanwhile is given up, too.
const TRIES_MAX: u32 = 100;
/// Datasets that a refusal names.
const NAMED_MAX: usize = 8;

impl BucketAdmin {
    pub(crate) async fn give_up_bucket(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<Written, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        if name == DEFAULT_BUCKET {
            return Err(Error::OwnBucket);
        }
        self.proposer.linearizable().await?;
        let (_, changed_at) = place_of(self.cx.view(), name)?;
        if let Some(expected) = caller.expected_index.filter(|expected| *expected != changed_at) {
            return Err(Error::Rejected(Rejection::ExpectedIndex { expected, actual: changed_at }));
        }
        let name: BucketName = name.parse()?;
        self.check_without_datasets(&name)?;
        let caller = Caller::named(caller.actor.clone());
        self.purge_dropped(&caller.actor, &name).await?;
        let (mut count, mut tries) = (0, 0);
        loop {
            count += self.give_up_remains(&caller, &name).await?;
            tries += 1;
            let removal = BucketChange::Drop { name: name.clone() };
            match self.change_buckets(&caller, removal).await {
                Err(Error::Rejected(refused)) if tries < TRIES_MAX && is_of_remains(&refused) => {}
                removed => return Ok(Written { count, ..removed? }),
            }
        }
    }

    /// Refuses before anything is given up what would be refused at the end.
    fn check_without_datasets(&self, name: &BucketName) -> Result<(), Error> {
        if catalog::rescue(self.cx.view())?.as_ref() == Some(name) {
            return Err(Error::Rejected(Rejection::BucketProtected { name: name.clone() }));
        }
        let all = catalog::live(self.cx.view(), LogIndex::MAX)?.into_iter();
        let in_it = all.filter(|dataset| bucket_of(&dataset.bucket) == name.as_str());
        let datasets: Vec<DatasetName> =
            in_it.map(|dataset| dataset.name).take(NAMED_MAX).collect();
        match datasets.is_empty() {
            true => Ok(()),
            false => Err(Error::Rejected(Rejection::BucketInUse { name: name.clone(), datasets })),
        }
    }

    /// Has the log forget what is in a bucket and of no dataset; returns how many objects of users that were.
    async fn give_up_remains(&self, caller: &Caller, name: &BucketName) -> Result<u64, Error> {
        let is_in_it = |location: &str| bucket_of(location) == name.as_str();
        let mut given_up = Vec::new();
        for (dataset, leaves) in catalog::leaving(self.cx.view())? {
            if is_in_it(&leaves.bucket) {
                given_up.push(Command::Keep(Keep { dataset, change: KeepChange::Left }));
            }
        }
        let mut to_delete: BTreeMap<DatasetKey, Vec<FileId>> = BTreeMap::new();
        for (dataset, file, record) in catalog::sweepable(self.cx.view())? {
            if is_in_it(&record.bucket) {
                to_delete.entry(dataset).or_default().push(file);
            }
        }
        for (dataset, files) in to_delete {
            let parts = files.chunks(limits::SWEPT_FILES_MAX);
            given_up.extend(
                parts.map(|files| Command::Swept(Swept { dataset, files: files.to_vec() })),
            );
        }
        for command in given_up {
            self.give_up(caller, command).await?;
        }
        let mut count = 0;
        for (blob, _) in catalog::blobs(self.cx.view(), name.as_str(), "", usize::MAX)? {
            let change = BlobChange { bucket: name.clone(), name: blob, blob: None };
            count += u64::from(self.give_up(caller, Command::Blob(change)).await?);
        }
        Ok(count)
    }

    /// Says whether it was there to be given up: somebody else may have been faster.
    async fn give_up(&self, caller: &Caller, command: Command) -> Result<bool, Error> {
        match self.proposer.propose(caller, command, &[]).await {
            Ok(_) => Ok(true),
            Err(Error::Rejected(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Says whether a bucket was not removed because of what can be given up.
fn is_of_remains(refused: &Rejection) -> bool {
    let is_blob = matches!(refused, Rejection::BucketHasBlobs { .. });
    is_blob || matches!(refused, Rejection::BucketInUse { datasets, .. } if datasets.is_empty())
}
