//! The wait before an attest: a file that each member keeps for itself must lie with a majority of the voters.
//!
//! The attest lets logs and states forget what the file was made of. With the leader's copy alone, acknowledged rows would hang on one
//! disk (`docs/adr/0039-a-majority-has-a-file-before-its-attest.md`). It must not wait for more than a majority. Invariant: a member
//! that does not answer counts as one without the file.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use alluvium_materialize::object_key;
use alluvium_raft::LeaderHint;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::FileRecord;
use alluvium_types::{AttestOutcome, DatasetKey, LogIndex};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;

use crate::Error;
use crate::node::Node;
use crate::replica::FileKey;

/// Between two questions to a member, at first and at last: it makes the file at about the same time.
const ASK_AGAIN: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(250)];
/// Between two looks whether the wait still has a purpose.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Looks until the wait is told as a failure, and other jobs have their turn.
const LOOKS_MAX: u32 = 30;

/// What the job task remembers of its waits, and of what others wait for.
#[derive(Debug, Default)]
pub(crate) struct Spread {
    /// Whether the last wait was in vain: the next ones are short then.
    was_in_vain: AtomicBool,
    /// The compaction that a follower has tried last.
    tried: AtomicU64,
}

impl Node {
    /// Returns the one of the planned compactions that a follower makes next, and whether it is the last one. They stay planned until
    /// the leader attests them; seals go between them, for the leader waits for these, too.
    pub(crate) fn next_to_copy(&self, mut planned: Vec<FileKey>) -> (Vec<FileKey>, bool) {
        let tried = &self.replica().spread().tried;
        planned.retain(|key| tried.load(Ordering::Relaxed) < key.1.0);
        let (next, is_last) = (planned.iter().copied().min_by_key(|key| key.1), planned.len() <= 1);
        tried.store(next.filter(|_| !is_last).map_or(0, |key| key.1.0), Ordering::Relaxed);
        (Vec::from_iter(next), is_last)
    }

    /// Returns what was made of a planned file in `home`, unless it is gone from this node's own bucket: the leader would wait for it.
    pub(crate) async fn still_made(
        &self,
        dataset: DatasetKey,
        home: &str,
        plan: &FileRecord,
    ) -> Result<Option<AttestOutcome>, Error> {
        let made = self.replica().made((dataset, plan.file), home);
        if made.is_none() || self.is_shared(dataset)? {
            return Ok(made);
        }
        let object = object_key(dataset, plan.file, plan.generation);
        Ok(self.file_context(dataset)?.bucket.head(&object).await?.and(made))
    }

    /// Waits until a majority of the voters has a planned file that this node has made. Says no when it is not this node's to
    /// attest any more.
    ///
    /// # Errors
    /// [`Error::FewCopies`]; that no quorum answers.
    pub(crate) async fn await_copies(
        &self,
        dataset: DatasetKey,
        plan: &FileRecord,
    ) -> Result<bool, Error> {
        let object = object_key(dataset, plan.file, plan.generation);
        let home = self.home_of(dataset)?;
        let mut holders = BTreeSet::from([self.node_id()]);
        let (mut asked, mut asking, mut looks) = (holders.clone(), FuturesUnordered::new(), 0);
        let was_in_vain = &self.replica().spread().was_in_vain;
        let looks_max = if was_in_vain.swap(false, Ordering::Relaxed) { 1 } else { LOOKS_MAX };
        while looks < looks_max {
            let membership = self.raft().membership();
            let has_it =
                |voters: &BTreeSet<u64>| voters.len() < 2 * voters.intersection(&holders).count();
            if membership.get_joint_config().iter().all(has_it) {
                return Ok(true);
            }
            for (&node, address) in membership.nodes() {
                if membership.voter_ids().any(|voter| voter == node) && asked.insert(node) {
                    let member = LeaderHint { node, address: address.peer.clone() };
                    asking.push(self.until_it_has(member, &home, object.as_ref()));
                }
            }
            if let Ok(Some(holder)) = tokio::time::timeout(LOOK_AGAIN, asking.next()).await {
                holders.insert(holder);
                continue;
            }
            looks += 1;
            self.linearizable().await?;
            let now = catalog::file(self.view(), dataset, plan.file, LogIndex::MAX)?;
            let is_planned = now.is_some_and(|now| now.attested().is_none());
            if !is_planned || !self.leads() || self.home_of(dataset)? != home {
                return Ok(false);
            }
        }
        was_in_vain.store(true, Ordering::Relaxed);
        Err(Error::FewCopies { file: plan.file, holders: holders.into_iter().collect() })
    }

    async fn until_it_has(&self, member: LeaderHint, bucket: &str, key: &str) -> u64 {
        let calls = &self.cluster().expect("a node with other voters has peers").calls;
        let [mut again, most] = ASK_AGAIN;
        let object = [(bucket.to_owned(), key.to_owned())];
        while calls.has_files(&member, &object).await.is_none_or(|has| has != [true]) {
            tokio::time::sleep(again).await;
            again = most.min(again * 2);
        }
        member.node
    }
}
