//! The wait before an attestation: a majority of the voters must store the same bytes of a data
//! file (ADR 0039).
//!
//! After the attestation, the log and the state may drop what the file was made from. A member
//! counts only after it has read and hashed its copy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_materialize::file_key;
use alluvium_raft::LeaderHint;
use alluvium_state_machine::catalog;
use alluvium_state_machine::record::{FileContent, FileRecord};
use alluvium_storage::{Bucket, FileDigest};
use alluvium_types::{AttestOutcome, Attested, DatasetKey, LogIndex};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use object_store::path::Path;

use crate::error::Error;
use crate::files::candidates::{FileObject, Fingerprint};
use crate::files::jobs::FileKey;
use crate::files::materializer::Materializer;

/// The first and the longest interval between polls of a member that does not have the file yet.
const ASK_AGAIN: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(250)];
/// The interval between checks that this node still leads and that the file is still planned.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// Checks until the wait is reported as a failure, so that other jobs can run.
const POLLS_MAX: u64 = 30;
/// The wait gets one more check per this many bytes of the file, for members to hash or copy it.
const BYTES_PER_POLL: u64 = 32 * 1024 * 1024;
/// The first and the longest interval between comparisons of a file that stays planned.
const COMPARE_AGAIN_NS: [u64; 2] = [1_000_000_000, 8_000_000_000];
/// Members that must have written the same bytes before the leader prefers them to its own. One is
/// not enough: a file with corrupt statistics still decodes to the right rows.
const WRITERS_MIN: usize = 2;

/// The job task's state for planned files.
#[derive(Debug, Default)]
pub(crate) struct PlannedFiles {
    /// Whether the last wait timed out, for long jobs and for seals. The next ones are short then.
    timed_out: [AtomicBool; 2],
    /// The compaction that a follower has tried last.
    tried: AtomicU64,
    /// Whether the bucket is known to hold no candidates. False after a start.
    pub(super) has_no_candidates: AtomicBool,
    // The time of each planned file's next comparison and the interval before it, in nanoseconds.
    // Held for a map operation only.
    comparisons: Mutex<BTreeMap<FileKey, (u64, u64)>>,
}

impl PlannedFiles {
    /// Returns whether to compare a planned file now. Most are attested before that is due.
    fn is_comparison_due(&self, key: FileKey, now_ns: u64) -> bool {
        let [first, longest] = COMPARE_AGAIN_NS;
        let mut comparisons = self.comparisons.lock().unwrap_or_else(PoisonError::into_inner);
        let (due_ns, interval_ns) = comparisons.entry(key).or_insert((now_ns + first, first));
        let is_due = *due_ns <= now_ns;
        if is_due {
            *interval_ns = longest.min(*interval_ns * 2);
            *due_ns = now_ns + *interval_ns;
        }
        is_due
    }

    /// Drops the state of files that are no longer planned.
    pub(crate) fn keep(&self, planned: &BTreeSet<FileKey>) {
        let mut comparisons = self.comparisons.lock().unwrap_or_else(PoisonError::into_inner);
        comparisons.retain(|key, _| planned.contains(key));
    }
}

/// The members that store each version of a file.
#[derive(Default)]
pub struct Holders(pub BTreeMap<Fingerprint, BTreeSet<u64>>);

impl Holders {
    /// Returns whether the members with these bytes, plus `leader`, are a majority of every set.
    fn is_majority(&self, bytes: Fingerprint, leader: u64, voters: &[BTreeSet<u64>]) -> bool {
        let has_it = |node: &&u64| {
            **node == leader || self.0.get(&bytes).is_some_and(|it| it.contains(node))
        };
        voters.iter().all(|voters| voters.len() < 2 * voters.iter().filter(has_it).count())
    }

    /// Removes and returns a version that has a majority as soon as `leader` copies it.
    pub fn take_adoptable(
        &mut self,
        leader: u64,
        voters: &[BTreeSet<u64>],
    ) -> Option<(Fingerprint, BTreeSet<u64>)> {
        let (&bytes, _) = self.0.iter().find(|(bytes, nodes)| {
            WRITERS_MIN <= nodes.len() && self.is_majority(**bytes, leader, voters)
        })?;
        self.0.remove_entry(&bytes)
    }
}

impl Materializer {
    /// Returns the one of the planned compactions that a follower makes next, and whether it is the last one. They stay planned until
    /// the leader attests them; seals go between them, for the leader waits for these, too.
    pub(crate) fn next_to_copy(&self, mut planned: Vec<FileKey>) -> (Vec<FileKey>, bool) {
        let tried = &self.planned.tried;
        planned.retain(|key| tried.load(Ordering::Relaxed) < key.1.0);
        let (next, is_last) = (planned.iter().copied().min_by_key(|key| key.1), planned.len() <= 1);
        tried.store(next.filter(|_| !is_last).map_or(0, |key| key.1.0), Ordering::Relaxed);
        (Vec::from_iter(next), is_last)
    }

    /// Returns the outcome of writing a planned file to `location`, or `None` if it must be written
    /// (again). While the file stays planned, a follower also makes sure it has the leader's bytes.
    pub(crate) async fn still_made(
        &self,
        dataset: DatasetKey,
        location: &str,
        plan: &FileRecord,
    ) -> Result<Option<AttestOutcome>, Error> {
        let (key, now) = ((dataset, plan.file), self.cx.clock.monotonic_ns());
        let is_due = self.cx.is_clustered() && self.planned.is_comparison_due(key, now);
        let made = self.inventory.local.made(key, plan.generation, location);
        if made.is_none() || self.cx.is_shared(dataset)? {
            return Ok(made);
        }
        let bucket = self.inventory.file_context(dataset)?.bucket;
        let object = file_key(dataset, plan);
        if bucket.head(&object).await?.is_none() {
            return Ok(None);
        }
        let (true, Some(AttestOutcome::Written(written))) = (is_due, &made) else {
            return Ok(made);
        };
        if self.cx.leads() {
            // The leader counts its own copy, and followers fetch it.
            let stored = Fingerprint::read(&bucket, &object).await?;
            let is_intact = stored == Some(Fingerprint::of(&written.digest.blocks));
            return Ok(made.filter(|_| is_intact));
        }
        let place = FileObject { bucket: &bucket, object: &object };
        Box::pin(self.cx.unless_stopping(self.copy_from_leader(place, written))).await?;
        Ok(made)
    }

    /// Stores the leader's version of a planned file as a candidate, if only its bytes differ.
    async fn copy_from_leader(&self, place: FileObject<'_>, made: &Attested) -> Result<(), Error> {
        let FileObject { bucket, object } = place;
        let Some(leader) = self.cx.other_leader() else { return Ok(()) };
        let Some(theirs) = self.fingerprint_at(&leader, bucket, object).await else {
            return Ok(());
        };
        for key in [&theirs.key(object), object] {
            if Fingerprint::read(bucket, key).await? == Some(theirs) {
                return Ok(());
            }
        }
        self.fetch_candidate(&leader, place, theirs, made).await.map(drop)
    }

    /// Waits until a majority of the voters stores the same bytes of a planned file that this node
    /// has written. If those are other members' bytes, sets their digest in `outcome`. Returns false
    /// if this node must no longer attest the file.
    ///
    /// # Errors
    /// [`Error::FewCopies`]; that no quorum answers.
    pub(crate) async fn await_copies(
        &self,
        dataset: DatasetKey,
        plan: &FileRecord,
        outcome: &mut AttestOutcome,
    ) -> Result<bool, Error> {
        let AttestOutcome::Written(made) = outcome else { return Ok(true) };
        let object = file_key(dataset, plan);
        let location = self.inventory.location_of(dataset)?;
        let bucket = self.inventory.buckets.get(&location)?;
        let (place, leader) = (FileObject { bucket: &bucket, object: &object }, self.cx.node_id());
        let own = Fingerprint::of(&made.digest.blocks);
        let (mut holders, mut asked) = (Holders::default(), BTreeSet::from([leader]));
        let (mut asking, mut polls) = (FuturesUnordered::new(), 0);
        let is_seal = matches!(plan.content, FileContent::Seal { .. });
        let timed_out = &self.planned.timed_out[usize::from(is_seal)];
        let polls_max = if timed_out.swap(false, Ordering::Relaxed) { 1 } else { POLLS_MAX };
        let polls_max = polls_max + made.digest.len_bytes / BYTES_PER_POLL;
        while polls < polls_max {
            let membership = self.cx.raft.membership();
            let voters = membership.get_joint_config();
            if holders.is_majority(own, leader, voters) {
                return Ok(true);
            }
            if let Some((bytes, nodes)) = holders.take_adoptable(leader, voters)
                && self.adopt(place, bytes, nodes, made).await?
            {
                // The voters may have changed while the file was copied.
                return Ok(self.cx.raft.membership().get_joint_config() == voters);
            }
            for (&node, address) in membership.nodes() {
                if membership.voter_ids().any(|voter| voter == node) && asked.insert(node) {
                    let member = LeaderHint { node, address: address.peer.clone() };
                    asking.push(self.next_version(member, place, own, None));
                }
            }
            if let Ok(Some((member, bytes))) = tokio::time::timeout(POLL_EVERY, asking.next()).await
            {
                holders.0.entry(bytes).or_default().insert(member.node);
                if bytes != own {
                    asking.push(self.next_version(member, place, own, Some(bytes)));
                }
                continue;
            }
            polls += 1;
            self.proposer.linearizable().await?;
            let now = catalog::file(self.cx.view(), dataset, plan.file, LogIndex::MAX)?;
            let is_planned = now.is_some_and(|now| now.attested().is_none());
            if !is_planned || !self.cx.leads() || self.inventory.location_of(dataset)? != location {
                return Ok(false);
            }
        }
        timed_out.store(true, Ordering::Relaxed);
        let mut holders = holders.0.remove(&own).unwrap_or_default();
        holders.insert(leader);
        Err(Error::FewCopies { file: plan.file, holders: holders.into_iter().collect() })
    }

    /// Copies a version that other members wrote and sets its digest in `made`. This lets sealing
    /// continue when those members run a release that cannot fetch the leader's version.
    async fn adopt(
        &self,
        place: FileObject<'_>,
        bytes: Fingerprint,
        nodes: BTreeSet<u64>,
        made: &mut Attested,
    ) -> Result<bool, Error> {
        for member in self.cx.members().into_iter().filter(|member| nodes.contains(&member.node)) {
            let member = member.peer();
            if let Some(digest) = self.fetch_candidate(&member, place, bytes, made).await? {
                let FileDigest { len_bytes, blake3, block_bytes, blocks } = digest;
                made.digest = alluvium_types::FileDigest { len_bytes, blake3, block_bytes, blocks };
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Polls a member until it stores a version of the file other than `known`: its own, or the
    /// `wanted` one as a candidate.
    async fn next_version(
        &self,
        member: LeaderHint,
        FileObject { bucket, object }: FileObject<'_>,
        wanted: Fingerprint,
        known: Option<Fingerprint>,
    ) -> (LeaderHint, Fingerprint) {
        // A member that has the file reads all of it for each poll.
        let [mut again, longest] = if known.is_some() { [POLL_EVERY; 2] } else { ASK_AGAIN };
        let candidate = wanted.key(object);
        loop {
            if known.is_some()
                && self.fingerprint_at(&member, bucket, &candidate).await == Some(wanted)
            {
                return (member, wanted);
            }
            let found = self.fingerprint_at(&member, bucket, object).await;
            if let Some(found) = found.filter(|found| Some(*found) != known) {
                return (member, found);
            }
            tokio::time::sleep(again).await;
            again = longest.min(again * 2);
        }
    }

    /// Returns the fingerprint of a member's object; `None` if it has none or does not respond.
    async fn fingerprint_at(
        &self,
        member: &LeaderHint,
        bucket: &Bucket,
        key: &Path,
    ) -> Option<Fingerprint> {
        let calls = self.cx.peers.as_ref().expect("a node with other members has peers");
        let blocks = calls.block_hashes(member, bucket.name(), key.as_ref()).await.ok()??;
        Some(Fingerprint::of(&blocks))
    }
}
