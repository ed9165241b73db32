//! The proposer: the only way for a command into the Raft log.
//!
//! It checks the cluster format, the client's privileges and backpressure, encodes the entry, and
//! routes it to the leader.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use alluvium_metastore::RocksStore;
use alluvium_state_machine::OnBranch;
use alluvium_types::{
    Command, CommandKind, Entry, Envelope, ErrorKind, Outcome, Response, SessionRef,
};
use tracing::Instrument as _;

use crate::api::Caller;
use crate::context::Context;
use crate::error::Error;
use crate::log::backpressure::Backpressure;
use crate::log::fence::Fence;
use crate::log::format::Formats;
use crate::log::routing::Route;
use crate::privileges::Identity;
use crate::runtime::lifecycle::KeepOpen;

/// An entry takes at most this part of a segment, as a divisor. The rest is for the header, a
/// checkpoint of the log, and the record headers.
const SEGMENT_SHARE: u64 = 2;

/// Receives the outcome of each proposal, for metrics.
pub(crate) trait ProposalObserver: Debug + Send + Sync {
    fn proposed(&self, kind: CommandKind, took: Duration, failure: Option<ErrorKind>);
}

/// Proposes commands on behalf of one client, or of the node itself. Clones are cheap.
#[derive(Debug, Clone)]
pub(crate) struct Proposer {
    /// Whose privileges apply.
    pub(crate) who: Arc<Identity>,
    /// `None` on the main branch.
    pub(super) branch: Option<Arc<OnBranch<Arc<RocksStore>>>>,
    /// `None` unless it acts for a connection.
    pub(super) fence: Option<Arc<Fence>>,
    /// Whether its writes ignore requests for priority.
    pub(crate) has_priority: bool,
    /// Set in the handles of callers, so that an open transaction or appender keeps the node running.
    _keep_open: Option<Arc<KeepOpen>>,
    pub(super) shared: Arc<Shared>,
    pub(crate) cx: Arc<Context>,
}

/// The state that all handles share.
#[derive(Debug)]
pub(super) struct Shared {
    backpressure: Arc<Backpressure>,
    pub(super) formats: Arc<Formats>,
    /// The monotonic time, in nanoseconds, of the last read index request whose result is applied
    /// here. Zero before the first.
    pub(super) confirmed: AtomicU64,
    observer: Option<Arc<dyn ProposalObserver>>,
}

impl Proposer {
    /// Returns the node's own handle, which has every privilege.
    pub(crate) fn new(cx: Arc<Context>, observer: Option<Arc<dyn ProposalObserver>>) -> Self {
        let backpressure = Arc::new(Backpressure::new(&cx.config, &cx.lifecycle));
        let (formats, confirmed) = (Arc::default(), AtomicU64::new(0));
        let shared = Arc::new(Shared { backpressure, formats, confirmed, observer });
        Self {
            who: Arc::default(),
            has_priority: false,
            branch: None,
            fence: None,
            _keep_open: None,
            shared,
            cx,
        }
    }

    /// Returns a handle that stops the node when its last clone is dropped.
    pub(crate) fn keeping_open(&self) -> Self {
        Self { _keep_open: Some(Arc::new(KeepOpen(self.cx.lifecycle.clone()))), ..self.clone() }
    }

    /// Returns a handle with the same privileges that does not keep the node running.
    pub(crate) fn detached(&self) -> Self {
        Self { _keep_open: None, ..self.clone() }
    }

    pub(crate) fn acting_for(&self, who: Identity) -> Self {
        Self { who: Arc::new(who), ..self.clone() }
    }

    /// Returns the node's own handle.
    pub(crate) fn as_system(&self) -> Self {
        Self { branch: None, fence: None, ..self.detached().acting_for(Identity::default()) }
    }

    pub(crate) fn backpressure(&self) -> &Arc<Backpressure> {
        &self.shared.backpressure
    }

    pub(crate) fn formats(&self) -> &Arc<Formats> {
        &self.shared.formats
    }

    /// Proposes a command here or at the leader, and waits until it is applied here. A rejection is
    /// an error.
    pub(crate) async fn propose(
        &self,
        caller: &Caller,
        command: Command,
        body: &[u8],
    ) -> Result<Response, Error> {
        use CommandKind::{Attest, Keep, Swept};
        // Jobs and the forced removal of a bucket send these, and look at the rejection itself.
        let is_job = matches!(command.kind(), Attest | Keep | Swept);
        let response = self.propose_by(Route::Leader, caller, command, body).await;
        let response =
            response.map_err(|error| if is_job { error } else { self.name_dropped(error) })?;
        Ok(response.expect("this route proposes or fails"))
    }

    /// Proposes a command by the given route. Returns `None` if the route's condition did not hold;
    /// nothing was proposed then.
    pub(crate) async fn propose_by(
        &self,
        route: Route,
        caller: &Caller,
        command: Command,
        body: &[u8],
    ) -> Result<Option<Response>, Error> {
        let command = self.for_branch(command)?;
        self.check_format(&command).await?;
        self.protect_dependents(&command).await?;
        self.raise_before(&command).await?;
        self.await_priority(caller, &command).await?;
        self.await_clock().await?;
        let (kind, begun_ns) = (command.kind(), self.cx.clock.monotonic_ns());
        let span = alluvium_trace::proposal(kind.name());
        let entry = self.entry_of(caller, command, body)?;
        let outcome = self.submit(route, entry).instrument(span.clone()).await;
        let failure = outcome.as_ref().err().map(Error::kind);
        if let Some(failure) = failure {
            alluvium_trace::failed(&span, failure.name());
        }
        if let Some(observer) =
            self.shared.observer.as_ref().filter(|_| !matches!(outcome, Ok(None)))
        {
            let took = Duration::from_nanos(self.cx.clock.monotonic_ns().saturating_sub(begun_ns));
            observer.proposed(kind, took, failure);
        }
        outcome
    }

    /// Proposes a decision of the node itself, if it leads. It is never forwarded: a new leader
    /// decides for itself. The caller makes sure that the cluster format allows the command.
    pub(crate) async fn propose_leading(
        &self,
        command: Command,
    ) -> Result<Option<Response>, Error> {
        if self.await_clock().await.is_err() {
            return Ok(None);
        }
        self.submit(Route::IfLeading, self.entry_of(&Caller::system(), command, &[])?).await
    }

    async fn submit(&self, route: Route, entry: Entry) -> Result<Option<Response>, Error> {
        let _in_flight = self.backpressure().reserve(entry.as_bytes().len()).await;
        self.commit(route, entry).await?.map(accepted).transpose()
    }

    /// Refuses a command that the node could not carry through. Commands that free space are
    /// accepted for longer than those that need it, because a full disk is freed through the log.
    pub(crate) fn check_writable(&self, command: CommandKind) -> Result<(), Error> {
        self.cx.lifecycle.check_tasks()?;
        if self.cx.raft.waits_for_room().is_some() {
            // It would commit, but its response would wait for free space.
            return Err(self.backpressure().full());
        }
        // A follower receives the entry whichever node proposes it, so the leader's disk decides.
        self.backpressure()
            .check(command)
            .or_else(|error| self.cx.other_leader().map(drop).ok_or(error))
    }

    /// Returns the largest entry that fits a segment of the log.
    pub(crate) fn entry_bytes_max(&self) -> u64 {
        self.cx.config.segment_bytes / SEGMENT_SHARE
    }

    /// Returns who is written into the log: a known user, or whom the caller names.
    pub(crate) fn actor(&self, caller: &Caller) -> String {
        self.who.user.as_ref().map_or_else(|| caller.actor.clone(), ToString::to_string)
    }

    fn entry_of(&self, caller: &Caller, command: Command, body: &[u8]) -> Result<Entry, Error> {
        self.who.check_permitted(&command)?;
        self.check_writable(command.kind())?;
        self.check_readable(caller, &command)?;
        let envelope = Envelope {
            session: caller.session.map(|(id, sequence)| SessionRef { id, sequence }),
            actor: self.actor(caller),
            proposed_at_ms: self.cx.clock.stamp_ms(),
            expected_index: caller.expected_index,
            command: self.fenced(command)?,
        };
        let entry = Entry::command(&envelope, body)?;
        let (value, limit) = (entry.as_bytes().len() as u64, self.entry_bytes_max());
        match value > limit {
            // A log whose segments hold no entry of that length would stop on it.
            true => Err(Error::TooLarge {
                what: "log entry for this log segment size (in bytes)",
                value,
                limit,
            }),
            false => Ok(entry),
        }
    }
}

fn accepted(response: Response) -> Result<Response, Error> {
    if let Outcome::Rejected(rejection) = response.outcome {
        return Err(Error::Rejected(rejection));
    }
    Ok(response)
}
