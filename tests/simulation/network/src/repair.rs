//! The requests of a node under repair, over the simulated wire.
//!
//! A node that is down does not respond, and every call has a timeout.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use alluvium_simulated_raft::{
    DamagedLog, Error, Fault, LeaderHint, LogPlaces, RaftEntry, RaftNode, Remains, Repair,
    RepairPeers, Repaired, Told, Unanswered,
};
use alluvium_types::LogIndex;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use openraft::RPCTypes;

use crate::link::{Asked, Link, Links};
use crate::wire::{Listener, Payload, Wire};

/// How long an answer is waited for.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Repairs the log of a node that does not run. Others may ask for what is in `remains` as soon as there is something.
pub fn repair<P: LogPlaces + 'static>(
    log: DamagedLog,
    places: P,
    wire: Wire,
    remains: Arc<OnceLock<Remains>>,
) -> BoxFuture<'static, (P, Result<Repaired, Fault>)> {
    let links = Links { from: log.options.owner.node, wire };
    Box::pin(async move {
        let repaired = async {
            let repair = Repair::begin(log, &places).await?;
            remains.get_or_init(|| repair.remains());
            repair.run(&places, &links, &|_step| {}).await
        };
        let repaired = repaired.await;
        (places, repaired)
    })
}

impl Links {
    async fn ask<A: Send + 'static>(
        &self,
        member: &LeaderHint,
        what: &'static str,
        ask: impl Fn(RaftNode) -> BoxFuture<'static, Result<A, Error>> + Clone + Send + 'static,
    ) -> Result<A, Unanswered> {
        let link =
            Link { from: self.from, to: member.node, wire: self.wire.clone(), is_heartbeat: false };
        let answer = link.call((RPCTypes::Vote, ANSWER_MAX), what, ask).await;
        answer.map_err(|error| unanswered(&error))
    }

    /// Asks a member that may repair its log as well.
    async fn ask_any<A: Send + 'static>(
        &self,
        member: &LeaderHint,
        what: &'static str,
        ask: impl Fn(Listener) -> Asked<A> + Clone + Send + 'static,
    ) -> Result<A, Unanswered> {
        let link =
            Link { from: self.from, to: member.node, wire: self.wire.clone(), is_heartbeat: false };
        let limit = (RPCTypes::Vote, ANSWER_MAX);
        let answer = link.question(limit, what, ask, Payload::OfRepair).await;
        answer.map_err(|error| unanswered(&error))
    }
}

fn unanswered(reason: &dyn std::fmt::Display) -> Unanswered {
    Unanswered { reason: reason.to_string().into_boxed_str() }
}

impl RepairPeers for Links {
    async fn standing(&self, member: &LeaderHint) -> Result<Told, Unanswered> {
        let ask = |listener| match listener {
            Listener::Node(node) => async move { Ok(Told::Stands(node.standing().await?)) }.boxed(),
            Listener::Remains(remains) => async move { Ok(remains.told()) }.boxed(),
        };
        self.ask_any(member, "standing", ask).await
    }

    async fn entries(
        &self,
        member: &LeaderHint,
        range: Range<LogIndex>,
    ) -> Result<Vec<RaftEntry>, Unanswered> {
        let ask = move |listener| {
            let range = range.clone();
            let answer = async move {
                match listener {
                    Listener::Node(node) => node.raft_entries(range),
                    Listener::Remains(remains) => {
                        remains.raft_entries(range).map_err(|_unread| Error::Unavailable)
                    }
                }
            };
            answer.boxed()
        };
        self.ask_any(member, "entries", ask).await
    }

    async fn snapshot(
        &self,
        member: &LeaderHint,
        at_least: LogIndex,
        path: &Path,
    ) -> Result<(), Unanswered> {
        let ask = move |node: RaftNode| async move { node.new_snapshot(at_least).await }.boxed();
        let snapshot = self.ask(member, "repair-snapshot", ask).await?.snapshot;
        // The other one may have a newer one by now, and this one no more.
        let copied = std::fs::copy(&snapshot.path, path);
        let copied = copied.map(drop);
        copied.map_err(|error| unanswered(&error))
    }
}
