//! The age of the leases of advisory locks, measured in elapsed time on this node.
//!
//! A lease is as old as the time for which this node has seen its serial number. That errs only
//! towards a longer lease. A node that is behind may misjudge, but then its command names an old
//! serial number, and changes nothing.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use alluvium_state_machine::catalog;
use alluvium_state_machine::record::LockHolder;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{Command, Maintenance};

use super::advisory_locks::{LEASE, Lock};
use crate::context::Context;
use crate::error::{Error, error_chain};
use crate::log::proposer::Proposer;

const EVERY: Duration = Duration::from_secs(1);
/// The age at which the leader removes a lease that nothing waits for.
const ABANDONED: Duration = Duration::from_secs(60 * 60);
/// The leases of one command.
const LEASES_MAX: usize = 4_096;

/// The holder and the serial number of a lease.
type LeaseId = (u128, u64);

/// The monotonic time at which each lease was first seen; `None` if its connection is known to be
/// gone.
#[derive(Debug, Default)]
pub(crate) struct LeaseWatch(Mutex<BTreeMap<LeaseId, Option<u64>>>);

impl LeaseWatch {
    pub(super) fn new(cx: &Context) -> Result<Self, Error> {
        // No connection of a single node outlives a restart.
        let gone = if cx.is_single_node() { catalog::leases(cx.view())? } else { Vec::new() };
        Ok(Self(Mutex::new(gone.into_iter().map(|(id, it)| ((id, it.serial), None)).collect())))
    }

    /// Returns the leases that keep `holder` from a lock, if all of them have run out.
    pub(super) fn expired_in_the_way(
        &self,
        cx: &Context,
        holder: u128,
        lock: Lock,
    ) -> Result<Option<Vec<LeaseId>>, Error> {
        let mut all = self.ages(cx)?;
        all.retain(|((id, _), lease, _)| *id != holder && lease.blocks(lock.0, lock.1));
        let are_expired = all.iter().all(|(.., age)| LEASE <= *age);
        Ok(are_expired.then(|| all.iter().map(|(id, ..)| *id).take(LEASES_MAX).collect()))
    }

    /// Watches for as long as it is awaited.
    pub(crate) async fn run(&self, proposer: &Proposer) {
        loop {
            if let Err(error) = self.remove_abandoned(proposer).await {
                tracing::debug!(error = error_chain(&error), "could not check advisory locks");
            }
            tokio::time::sleep(EVERY).await;
        }
    }

    async fn remove_abandoned(&self, proposer: &Proposer) -> Result<(), Error> {
        let old = self.ages(&proposer.cx)?.into_iter().filter(|(.., age)| ABANDONED <= *age);
        let old: Vec<LeaseId> = old.map(|(id, ..)| id).take(LEASES_MAX).collect();
        if !old.is_empty()
            && proposer.cx.leads()
            && DEPENDENCY_FORMAT <= proposer.cluster_format()?
        {
            proposer.propose_leading(Command::Maintenance(Maintenance::ExpireLeases(old))).await?;
        }
        Ok(())
    }

    fn ages(&self, cx: &Context) -> Result<Vec<(LeaseId, LockHolder, Duration)>, Error> {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (leases, now_ns) = (catalog::leases(cx.view())?, cx.clock.monotonic_ns());
        let before = std::mem::take(&mut *seen);
        let age = |(holder, lease): (u128, LockHolder)| {
            let id = (holder, lease.serial);
            let since_ns = before.get(&id).copied().unwrap_or(Some(now_ns));
            seen.insert(id, since_ns);
            (
                id,
                lease,
                since_ns.map_or(ABANDONED, |it| Duration::from_nanos(now_ns.saturating_sub(it))),
            )
        };
        Ok(leases.into_iter().map(age).collect())
    }
}
