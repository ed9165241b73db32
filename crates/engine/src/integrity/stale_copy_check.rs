//! The startup check that refuses a copied data directory: one that is older than what its node has
//! acknowledged, or whose node is already running.
//!
//! A restored copy lacks entries that this node once synced, so a quorum with it could elect a
//! leader that lacks them too. Only the leader knows how far each member was; without a leader the
//! check passes.

use std::path::Path;
use std::time::Duration;

use alluvium_peer::{Greeting, PeerCalls};
use alluvium_raft::{LeaderHint, Progress, RaftNode};
use alluvium_types::LogIndex;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;

use crate::error::Error;

/// How long members are waited for: a start must not hang on machines that are off.
const ANSWERS_MAX: Duration = Duration::from_secs(1);
/// How often it is asked again while another process of the node is connected: one whose machine lost its power is, until its
/// silence is noticed.
const TAKEN_TRIES: u32 = 30;
/// Between two times.
const TAKEN_AGAIN: Duration = Duration::from_millis(300);

/// Compares the end of the log with what the leader knows of this node, if there is one, and asks whether this node runs
/// already.
pub(crate) async fn refuse_stale_copy(
    raft: &RaftNode,
    calls: &PeerCalls,
    path: &Path,
    end: Option<LogIndex>,
) -> Result<(), Error> {
    let own = raft.status().node;
    let membership = raft.membership();
    let others = membership.nodes().filter(|(node, _)| **node != own);
    let others: Vec<LeaderHint> = others
        .map(|(node, address)| LeaderHint { node: *node, address: address.peer.clone() })
        .collect();
    let mut greeting = greet_all(calls, &others).await;
    for _ in 1..TAKEN_TRIES {
        if !matches!(greeting, Greeting::Taken(_)) {
            break;
        }
        tokio::time::sleep(TAKEN_AGAIN).await;
        greeting = greet_all(calls, &others).await;
    }
    let known = match greeting {
        Greeting::Taken(reason) => return Err(Error::NodeRuns { path: path.to_owned(), reason }),
        Greeting::Known(known) => known,
        Greeting::Silent => return Ok(()),
    };
    let lacks = |acknowledged: &LogIndex| end.is_some_and(|end| end < *acknowledged);
    match acknowledged_by(own, &known).filter(lacks).zip(end) {
        Some((acknowledged, end)) => {
            Err(Error::OlderLog { path: path.to_owned(), end, acknowledged })
        }
        None => Ok(()),
    }
}

/// Asks all others at once; the leader's answer is enough, and so is one that refuses this process.
async fn greet_all(calls: &PeerCalls, others: &[LeaderHint]) -> Greeting {
    let answers: FuturesUnordered<_> = others.iter().map(|other| calls.greet(other)).collect();
    let decides = |greeting: &Greeting| match greeting {
        // Who does not lead knows of nobody.
        Greeting::Known(known) => !known.is_empty(),
        Greeting::Taken(_) => true,
        Greeting::Silent => false,
    };
    let decisive = answers.filter(|greeting| std::future::ready(decides(greeting)));
    let first = tokio::time::timeout(ANSWERS_MAX, std::pin::pin!(decisive).next()).await;
    first.ok().flatten().unwrap_or(Greeting::Silent)
}

fn acknowledged_by(node: u64, known: &[Progress]) -> Option<LogIndex> {
    known.iter().find(|member| member.node == node).and_then(|member| member.committed)
}
