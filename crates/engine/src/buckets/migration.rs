//! Moving a table to another bucket: its files are copied, one entry switches the table over, and
//! garbage collection deletes the old files.
//!
//! At every index, all files of a table are in the bucket that the state names, or can be read from
//! the previous one.

use std::collections::BTreeMap;
use std::sync::Arc;

use alluvium_materialize::{file_key, storage_digest};
use alluvium_state_machine::catalog;
use alluvium_storage::{Bucket, VerifiedFile};
use alluvium_types::{
    Command, DatasetKey, FileId, Keep, KeepChange, LogIndex, MoveFault, Rejection, Role, bucket_of,
};
use object_store::path::Path;

use crate::api::{Caller, Written};
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::files::copies::read_file;
use crate::files::inventory::FileInventory;
use crate::files::pending_moves::PendingMoves;
use crate::log::proposer::Proposer;
use crate::store::bucket_registry::{address_of, check_whole};

/// How often files that came meanwhile are copied before the dataset counts as too busy.
const TRIES_MAX: u32 = 100;

/// Moves tables on behalf of one client.
#[derive(Debug)]
pub(crate) struct Migrator {
    pub(crate) moves: Arc<PendingMoves>,
    pub(crate) proposer: Proposer,
    pub(crate) inventory: Arc<FileInventory>,
    pub(crate) cx: Arc<Context>,
}

impl Migrator {
    pub(crate) async fn move_dataset(
        &self,
        caller: &Caller,
        name: &str,
        bucket: &str,
    ) -> Result<Written, Error> {
        self.proposer.who.check_role(Role::Admin)?;
        check_whole(bucket)?;
        let record = self.proposer.target(name).await?.record;
        if bucket_of(&record.bucket) == bucket {
            return Ok(Written { index: self.cx.applied(), count: 0 });
        }
        let dataset = record.dataset;
        self.check_movable(dataset)?;
        let (caller, moves) = (Caller { session: None, ..caller.clone() }, &self.moves);
        let mut tries = 0;
        loop {
            // Before the copies are looked at: it may take long, and they grow old.
            self.inventory.await_all_files(self.cx.applied(), false).await?;
            let copied =
                moves.begin(dataset, bucket, self.cx.clock.wall_ms(), self.cx.draw_number());
            let Some(mut copied) = copied else {
                // Garbage collection looks for leftovers after every start, and once an hour.
                let ended = self.cx.lifecycle.until_stopped(moves.await_not_emptying(dataset));
                ended.await.ok_or(alluvium_raft::Error::Shutdown)?;
                continue;
            };
            let address = address_of(self.cx.view(), bucket);
            if !moves.confirm_address(dataset, bucket, &address) {
                continue;
            }
            let target = self.inventory.buckets.bucket_to_fill(&copied.location).await?;
            // Before the files are listed: one that comes meanwhile is not among the copies.
            let files = catalog::files_hash(self.cx.view(), dataset)?;
            Box::pin(self.copy_files(dataset, bucket, &target, &mut copied.files)).await?;
            // Nothing keeps an unused bucket from being replaced while the files are copied.
            self.proposer.linearizable().await?;
            if address != address_of(self.cx.view(), bucket) {
                continue;
            }
            // Before the entry: what is given up behind it may have readers in the new location, and is the sweep's.
            let is_gone = |file| {
                matches!(catalog::file(self.cx.view(), dataset, file, LogIndex::MAX), Ok(None))
            };
            let mut replaced = copied.files.clone();
            replaced.retain(|file, _| is_gone(*file));
            let change = KeepChange::Move { bucket: copied.location, files };
            moves.propose(dataset, bucket, copied.number, true);
            tries += 1;
            match self.proposer.propose(&caller, Command::Keep(Keep { dataset, change }), &[]).await
            {
                // Others came meanwhile: they are copied, too.
                Err(Error::Rejected(Rejection::NotMovable { reason: MoveFault::Changed }))
                    if tries < TRIES_MAX =>
                {
                    moves.propose(dataset, bucket, copied.number, false);
                }
                moved => {
                    let index = moved?.index;
                    moves.end(dataset, bucket);
                    self.inventory.jobs.wake();
                    self.forget_replaced(&target, &replaced).await;
                    return Ok(Written { index, count: copied.files.len() as u64 });
                }
            }
        }
    }

    fn check_movable(&self, dataset: DatasetKey) -> Result<(), Error> {
        if catalog::kept(self.cx.view(), dataset)?.leaves.is_some() {
            return Err(Error::Rejected(Rejection::NotMovable { reason: MoveFault::Leaving }));
        }
        if catalog::shares_files(self.cx.view(), dataset)? {
            return Err(Error::Rejected(Rejection::NotMovable { reason: MoveFault::Shared }));
        }
        Ok(())
    }

    /// Deletes copies of files that were replaced and given up before the dataset was moved: no sweep knows that they are there.
    async fn forget_replaced(&self, target: &Bucket, replaced: &BTreeMap<FileId, Path>) {
        for key in replaced.values() {
            if let Err(error) = self.cx.unless_stopping(target.delete(key)).await {
                tracing::info!(%key, error = error_chain(&error), "could not delete an unneeded copy of a data file");
            }
        }
    }

    /// Puts those attested files into another bucket that are not there yet, and reads each back.
    async fn copy_files(
        &self,
        dataset: DatasetKey,
        bucket: &str,
        target: &Bucket,
        copied: &mut BTreeMap<FileId, Path>,
    ) -> Result<(), Error> {
        let location = self.inventory.file_context(dataset)?.bucket;
        for record in catalog::files(self.cx.view(), dataset, LogIndex::MAX)? {
            let Some(attested) = record.attested() else { continue };
            let key = file_key(dataset, &record);
            match copied.get(&record.file) {
                Some(copy) if *copy == key => continue,
                // An erasure has replaced it since.
                Some(copy) => self.cx.unless_stopping(target.delete(copy)).await?,
                None => {}
            }
            let digest = storage_digest(&attested.digest);
            let one = async {
                let put = VerifiedFile::new(target.clone(), key.clone(), digest.clone().into())?;
                let rescue = self.inventory.buckets.rescue_of(location.name())?;
                // One that an earlier try put is found to be the same.
                target.put_new(&key, read_file(&location, &key, digest, rescue).await?).await?;
                Ok::<_, Error>(put.verify_whole().await?)
            };
            if let Err(error) = self.cx.unless_stopping(Box::pin(one)).await {
                // One that went since it was listed is no loss.
                match catalog::file(self.cx.view(), dataset, record.file, LogIndex::MAX)? {
                    Some(now) if now.generation == record.generation => return Err(error),
                    Some(_) | None => continue,
                }
            }
            let now_ms = self.cx.clock.wall_ms();
            self.moves.record_copy(dataset, bucket, record.file, &key, now_ms);
            copied.insert(record.file, key);
        }
        Ok(())
    }
}
