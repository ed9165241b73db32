//! The network between simulated nodes, and how a node is started on it.
//!
//! A crate of its own because openraft's core is made anew for each network: whoever changes the harness does not wait for that.
//! It must not know which faults there are. Invariant: whatever a node sends is taken from the [`Wire`] and nowhere else.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod appends;
mod ask;
mod link;
mod repair;
mod wire;

use std::sync::Arc;

use alluvium_simulated_raft::{EffectSender, Error, RaftConfig, RaftNode};
use alluvium_state_machine::MetaStore;
use alluvium_wal::WalHandle;
use futures::future::BoxFuture;

pub use ask::ask;
pub use repair::repair;
pub use wire::{Lane, Listener, Packet, Payload, Question, Wire};

/// Starts a node whose peers are on a wire.
#[must_use]
pub fn start(
    config: RaftConfig,
    log: WalHandle,
    store: Arc<dyn MetaStore>,
    effects: EffectSender,
    wire: Wire,
) -> BoxFuture<'static, Result<RaftNode, Error>> {
    let links = link::Links { from: config.node_id, wire };
    Box::pin(RaftNode::start_as_member(config, log, store, effects, links, &|_why, _whom| {}))
}
