//! A request between nodes outside consensus. Each has a timeout.

use std::time::Duration;

use alluvium_simulated_raft::{Error, RaftNode};
use futures::future::BoxFuture;
use openraft::RPCTypes;

use crate::link::Link;
use crate::wire::Wire;

/// Asks a node `to` something, which may arrive once more, and waits for the answer.
///
/// # Errors
/// [`Error::Unavailable`] when there is none in time, or one that says nothing.
pub async fn ask<A: Send + 'static>(
    wire: &Wire,
    from: u64,
    to: u64,
    what: &'static str,
    limit: Duration,
    ask: impl Fn(RaftNode) -> BoxFuture<'static, Result<A, Error>> + Clone + Send + 'static,
) -> Result<A, Error> {
    let link = Link { from, to, wire: wire.clone(), is_heartbeat: false };
    // Of the action only the text of an error tells.
    let answer = link.call((RPCTypes::Vote, limit), what, ask).await;
    answer.map_err(|_unanswered| Error::Unavailable)
}
