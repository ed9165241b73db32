//! The check before members are removed: a majority of the remaining voters must have each data
//! file (ADR 0039).
//!
//! No node fetches a file from a removed member. A member that does not respond counts as lacking
//! the file if it stays, and as having it if it leaves.

use std::collections::BTreeSet;
use std::time::Duration;

use alluvium_materialize::file_key;
use alluvium_raft::MembershipFault;
use alluvium_state_machine::catalog;
use alluvium_types::{DatasetName, FileId, LogIndex};
use futures::future::join_all;
use object_store::path::Path;

use crate::api::Member;
use crate::cluster::membership::Membership;
use crate::error::Error;
use crate::store::bucket_registry::is_shared;

/// Between two looks, and how long new ones are begun: under load the newest files are always on their way to somebody.
const POLL_EVERY: Duration = Duration::from_millis(250);
const LOOKS_NS_MAX: u64 = 5_000_000_000;

/// An attested file that each member keeps for itself.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct LocalFile {
    dataset: DatasetName,
    file: FileId,
    bucket: String,
    key: Path,
}

impl Membership {
    /// Waits some seconds until the voters that stay need no file of those who leave.
    ///
    /// # Errors
    /// [`Error::CopyLeaves`]; that no majority answers, of the voters now or of those that stay.
    pub(crate) async fn check_removal(&self, nodes: &[u64]) -> Result<(), Error> {
        let until = self.cx.clock.monotonic_ns().saturating_add(LOOKS_NS_MAX);
        self.proposer.linearizable().await?;
        let (leaving, mut staying): (Vec<Member>, Vec<Member>) =
            self.cx.members().into_iter().partition(|member| nodes.contains(&member.node));
        staying.retain(|member| member.votes);
        if staying.is_empty() || leaving.is_empty() {
            // Consensus refuses it, and says why.
            return Ok(());
        }
        let (majority, mut spread) = (staying.len() / 2 + 1, BTreeSet::new());
        loop {
            let mut files = self.kept_files()?;
            files.retain(|file| !spread.contains(file));
            let (copies, silent) = self.count_copies(&staying, &files).await;
            let enough = files.iter().zip(copies).filter(|(_, copies)| majority <= *copies);
            spread.extend(enough.map(|(file, _)| file.clone()));
            files.retain(|file| !spread.contains(file));
            let (copies, untold) = self.count_copies(&leaving, &files).await;
            let needed = files.into_iter().zip(copies).find(|(_, has)| 0 < has + untold.len());
            let Some((LocalFile { dataset, file, .. }, _)) = needed else { return Ok(()) };
            if self.cx.clock.monotonic_ns() < until {
                tokio::time::sleep(POLL_EVERY).await;
            } else if staying.len() < majority + silent.len() {
                let fault = MembershipFault::NoMajority { silent };
                return Err(alluvium_raft::Error::Membership { fault }.into());
            } else {
                return Err(Error::CopyLeaves { file, dataset: dataset.to_string() });
            }
        }
    }

    fn kept_files(&self) -> Result<Vec<LocalFile>, Error> {
        let mut kept = Vec::new();
        for dataset in catalog::stored(self.cx.view())? {
            if is_shared(self.cx.view(), &dataset.bucket) {
                continue;
            }
            let files = catalog::files(self.cx.view(), dataset.dataset, LogIndex::MAX)?;
            kept.extend(files.iter().filter(|file| file.attested().is_some()).map(|file| {
                LocalFile {
                    dataset: dataset.name.clone(),
                    file: file.file,
                    bucket: dataset.bucket.clone(),
                    key: file_key(dataset.dataset, file),
                }
            }));
        }
        Ok(kept)
    }

    /// Counts for each file the members that have it, and returns those that do not tell.
    async fn count_copies(
        &self,
        members: &[Member],
        files: &[LocalFile],
    ) -> (Vec<usize>, Vec<u64>) {
        let answers = join_all(members.iter().map(|member| self.files_of(member, files))).await;
        let (mut copies, mut silent) = (vec![0; files.len()], Vec::new());
        for (member, answer) in members.iter().zip(answers) {
            silent.extend(answer.is_none().then_some(member.node));
            for (copies, has) in copies.iter_mut().zip(answer.unwrap_or_default()) {
                *copies += usize::from(has);
            }
        }
        (copies, silent)
    }

    async fn files_of(&self, member: &Member, files: &[LocalFile]) -> Option<Vec<bool>> {
        if member.node != self.cx.node_id() {
            let hint = member.peer();
            let objects = files.iter().map(|file| (file.bucket.clone(), file.key.to_string()));
            let objects: Vec<_> = objects.collect();
            return self.cx.peers.as_ref()?.has_files(&hint, &objects).await;
        }
        let mut found = Vec::with_capacity(files.len());
        for file in files {
            let bucket = self.inventory.buckets.get(&file.bucket).ok()?;
            found.push(bucket.head(&file.key).await.ok()?.is_some());
        }
        Some(found)
    }
}
