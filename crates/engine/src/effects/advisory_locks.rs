//! The advisory locks of a connection. The log has them as one lease, which a task renews while
//! there are any and releases when the connection ends (ADR 0080).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use alluvium_query::LockCall;
use alluvium_state_machine::catalog;
use alluvium_types::codec::DEPENDENCY_FORMAT;
use alluvium_types::{
    AdvisoryKey, AdvisoryLocks, Command, DefinitionFault, LockMode, Maintenance, Rejection,
};
use tokio::sync::Notify;

use super::ClientEffects;
use super::lease_watch::LeaseWatch;
use crate::api::Caller;
use crate::error::Error;
use crate::log::proposer::Proposer;

/// How long the locks of a failed node are kept.
const LEASE_MS: u64 = 30_000;
pub(super) const LEASE: Duration = Duration::from_millis(LEASE_MS);
const RENEWAL: Duration = Duration::from_secs(5);
/// The age of a lease from which a statement renews it before it runs.
const TRUSTED_NS: u64 = 15_000_000_000;
const POLL: Duration = Duration::from_millis(10);

pub(crate) type Lock = (AdvisoryKey, LockMode);

/// Ends the locks when it is dropped.
#[derive(Debug, Default)]
pub(crate) struct SessionLocks(pub(crate) Arc<Locks>);

impl Drop for SessionLocks {
    fn drop(&mut self) {
        self.0.closed.notify_one();
    }
}

#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// Held while a command is proposed, so that they reach the log in order.
    lease: tokio::sync::Mutex<Lease>,
    /// Whether the connection has ever asked for one.
    is_used: AtomicBool,
    /// The lock that a query has failed for, and would wait for.
    awaited: Mutex<Option<Lock>>,
    closed: Notify,
}

/// The locks that a connection has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Held {
    /// How often each was taken.
    session: BTreeMap<Lock, u32>,
    transaction: BTreeSet<Lock>,
}

#[derive(Debug, Default)]
struct Lease {
    held: Held,
    holder: u128,
    serial: u64,
    /// What the log has; `None` after a command whose outcome is unknown.
    logged: Option<BTreeMap<AdvisoryKey, LockMode>>,
    renewed_at_ns: u64,
    is_lost: bool,
    /// The number of calls that have released a lock.
    releases: u64,
}

impl Held {
    /// Returns the strongest mode of each key.
    fn modes(&self) -> BTreeMap<AdvisoryKey, LockMode> {
        let all = BTreeSet::from_iter(self.session.keys().chain(&self.transaction));
        all.into_iter().copied().collect()
    }
}

fn is_refusal(result: &Result<(), Error>, fault: &DefinitionFault) -> bool {
    matches!(result, Err(Error::Rejected(Rejection::Definition(found))) if found == fault)
}

impl Lease {
    fn check(&self) -> Result<(), Error> {
        let message = "the advisory locks of this connection have expired, and another one has taken one; reconnect";
        match self.is_lost {
            true => Err(alluvium_query::Error::refused("08006", message.to_owned()).into()),
            false => Ok(()),
        }
    }

    /// Makes the log have these locks. They are held from then on, unless this fails.
    async fn propose(&mut self, proposer: &Proposer, held: Held) -> Result<(), Error> {
        self.check()?;
        let (locks, now_ns) = (held.modes(), proposer.cx.clock.monotonic_ns());
        let (holder, is_holding) = (self.holder, self.held != Held::default());
        self.serial += 1;
        let command = AdvisoryLocks {
            holder,
            serial: self.serial,
            is_holding,
            locks: locks.clone(),
            lease_ms: LEASE_MS,
        };
        let before = self.logged.take();
        let command = Command::Maintenance(Maintenance::Lock(command));
        let result = proposer.propose(&Caller::system(), command, &[]).await.map(drop);
        match &result {
            Ok(()) => {
                self.hold(proposer, held);
                (self.logged, self.renewed_at_ns) = (Some(locks), now_ns);
            }
            Err(error) => self.logged = before.filter(|_| error.had_no_effect()),
        }
        self.is_lost = is_refusal(&result, &DefinitionFault::LocksExpired);
        self.check().and(result)
    }

    /// Returns whether the lease is so old that another connection may have these locks.
    fn is_stale(&self, proposer: &Proposer, held: &Held) -> bool {
        *held != Held::default()
            && self.renewed_at_ns + TRUSTED_NS < proposer.cx.clock.monotonic_ns()
    }

    /// As [`Self::propose`], unless the log certainly has them already.
    async fn change(&mut self, proposer: &Proposer, held: Held) -> Result<(), Error> {
        if self.logged != Some(held.modes()) || self.is_stale(proposer, &held) {
            return self.propose(proposer, held).await;
        }
        self.hold(proposer, held);
        Ok(())
    }

    /// As [`Self::change`] to `held`, which adds `lock`. It removes expired leases that have that.
    async fn take(&mut self, effects: &ClientEffects, held: Held, lock: Lock) -> Result<(), Error> {
        let proposer = &effects.proposer;
        let result = self.change(proposer, held.clone()).await;
        if !is_refusal(&result, &DefinitionFault::LockHeld)
            || proposer.cluster_format()? < DEPENDENCY_FORMAT
        {
            return result;
        }
        let expired = effects.shared.leases.expired_in_the_way(&proposer.cx, self.holder, lock)?;
        let Some(expired) = expired.filter(|it| !it.is_empty()) else { return result };
        let command = Command::Maintenance(Maintenance::ExpireLeases(expired));
        proposer.propose(&Caller::system(), command, &[]).await?;
        self.change(proposer, held).await
    }

    fn hold(&mut self, proposer: &Proposer, held: Held) {
        proposer.set_fence((held != Held::default()).then_some(self.holder));
        self.held = held;
    }

    /// Gives up locks. If the log cannot be told now, the next renewal tells it.
    async fn release(&mut self, proposer: &Proposer, rest: Held) {
        self.hold(proposer, rest.clone());
        if let Err(error) = self.change(proposer, rest).await {
            tracing::debug!(%error, "could not release advisory locks yet");
        }
    }
}

impl Locks {
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Acquire)
    }

    fn awaited(&self) -> MutexGuard<'_, Option<Lock>> {
        self.awaited.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn call(
        self: &Arc<Self>,
        effects: &ClientEffects,
        call: LockCall,
    ) -> Result<bool, Error> {
        let (proposer, mut lease) = (&effects.proposer, self.lease.lock().await);
        let mut held = lease.held.clone();
        let LockCall::Take { lock, is_for_transaction, waits } = call else {
            let released = if let LockCall::Release(lock) = call { Some(lock) } else { None };
            held.session.retain(|lock, count| {
                *count -= u32::from(released == Some(*lock));
                released.is_some() && 0 < *count
            });
            let is_changed = held != lease.held;
            if is_changed {
                lease.releases += 1;
                lease.release(proposer, held).await;
            }
            return Ok(is_changed);
        };
        if proposer.cx.is_single_node() {
            // In an earlier format, a jump of the clock would end a lease.
            proposer.who.check_any_writer()?;
            proposer.require_format(DEPENDENCY_FORMAT).await?;
        }
        if !self.is_used.swap(true, Ordering::AcqRel) {
            (lease.holder, lease.logged) = (proposer.cx.draw_id(), Some(BTreeMap::new()));
            effects.spawn(Arc::clone(self).keep(proposer.clone()));
        }
        match is_for_transaction {
            true => _ = held.transaction.insert(lock),
            false => *held.session.entry(lock).or_default() += 1,
        }
        let result = lease.take(effects, held, lock).await;
        match (is_refusal(&result, &DefinitionFault::LockHeld), waits) {
            (true, false) => Ok(false),
            (is_held, _) => {
                *self.awaited() = is_held.then_some(lock);
                result.map(|()| true)
            }
        }
    }

    /// Renews the lease until the connection ends, and then releases it.
    async fn keep(self: Arc<Self>, proposer: Proposer) {
        let work = async {
            while tokio::time::timeout(RENEWAL, self.closed.notified()).await.is_err() {
                let mut lease = self.lease.lock().await;
                let (held, is_idle) =
                    (lease.held.clone(), lease.logged.as_ref().is_some_and(BTreeMap::is_empty));
                if !is_idle && let Err(error) = lease.propose(&proposer, held).await {
                    tracing::debug!(%error, "could not renew advisory locks");
                }
            }
            self.lease.lock().await.release(&proposer, Held::default()).await;
            Ok::<(), Error>(())
        };
        drop(proposer.cx.unless_stopping(work).await);
    }

    pub(crate) async fn held(&self) -> Held {
        self.lease.lock().await.held.clone()
    }

    pub(crate) async fn releases(&self) -> u64 {
        self.lease.lock().await.releases
    }

    /// Releases the locks of the transaction, and with `all` those of the session too.
    pub(crate) async fn release(&self, proposer: &Proposer, all: bool) {
        let mut lease = self.lease.lock().await;
        let rest = if all {
            Held::default()
        } else {
            Held { transaction: BTreeSet::new(), ..lease.held.clone() }
        };
        if rest != lease.held {
            lease.release(proposer, rest).await;
        }
    }

    /// Fails unless the connection certainly has its locks still.
    pub(crate) async fn confirm(&self, proposer: &Proposer) -> Result<(), Error> {
        let mut lease = self.lease.lock().await;
        let held = lease.held.clone();
        match lease.is_stale(proposer, &held) {
            true => lease.propose(proposer, held).await,
            false => lease.check(),
        }
    }

    /// Returns the lock that the last query has failed for, if that is why it has.
    pub(crate) fn take_awaited(&self) -> Option<Lock> {
        self.awaited().take()
    }

    /// Undoes what a failed query has taken, and waits until a lock looks free.
    pub(crate) async fn wait(
        &self,
        proposer: &Proposer,
        leases: &LeaseWatch,
        before: Held,
        lock: Lock,
    ) -> Result<(), Error> {
        let (cx, mut lease) = (&proposer.cx, self.lease.lock().await);
        let taken = lease
            .held
            .session
            .iter()
            .filter_map(|(lock, count)| Some((*lock, *count.min(before.session.get(lock)?))));
        let rest = Held { session: taken.collect(), ..before.clone() };
        lease.release(proposer, rest).await;
        let holder = lease.holder;
        drop(lease);
        loop {
            tokio::time::sleep(POLL).await;
            let is_free = match DEPENDENCY_FORMAT <= proposer.cluster_format()? {
                true => leases.expired_in_the_way(cx, holder, lock)?.is_some(),
                false => {
                    let now_ms = cx.clock.wall_ms().max(catalog::clock(cx.view())?);
                    catalog::locked_until(cx.view(), holder, lock)? <= now_ms
                }
            };
            if is_free {
                return Ok(());
            }
        }
    }
}
