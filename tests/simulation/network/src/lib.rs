//! The network between simulated nodes, and how a node is started on it.
//!
//! It is a separate crate because openraft's core is instantiated for each network, and a change of
//! the harness should not recompile that. All that a node sends is taken from the [`Wire`], where
//! the harness injects the faults.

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
