//! The packets in flight between processes.
//!
//! The harness takes them in the order in which they were sent, and decides which arrive, and when.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use alluvium_simulated_raft::{RaftEntry, RaftNode, Remains};
use futures::future::BoxFuture;

/// A question to whoever listens; the task runs in its process.
pub type Question<L> = Box<dyn FnOnce(L) -> BoxFuture<'static, ()> + Send>;

/// Who answers on a machine.
pub enum Listener {
    /// A node that runs.
    Node(RaftNode),
    /// One that repairs its log.
    Remains(Remains),
}

/// What a packet does where it arrives.
pub enum Payload {
    /// Asks a node.
    Request(Question<RaftNode>),
    /// Asks a node, or one that repairs its log.
    OfRepair(Question<Listener>),
    /// Is handed to someone who waits for it.
    Delivery(Box<dyn FnOnce() + Send>),
}

/// Packets that stay in order: one direction of one connection.
pub type Lane = (u64, bool);

/// Something that one node sends to another.
pub struct Packet {
    /// Who sends it.
    pub from: u64,
    /// Whom it is for.
    pub to: u64,
    /// What it is, for the trace.
    pub what: &'static str,
    /// Nothing for what may overtake.
    pub lane: Option<Lane>,
    /// What it does.
    pub payload: Payload,
    /// The same once more, whose answer nobody waits for.
    pub twin: Option<Payload>,
}

/// The packets of all nodes. Clones share them.
// The nodes' clients must be `Send`; here the lock is never contended.
#[derive(Clone, Default)]
pub struct Wire(Arc<Mutex<Sent>>);

#[derive(Default)]
struct Sent {
    packets: Vec<Packet>,
    connections: u64,
    /// Nodes that run an earlier program, with the newest format of entries that it reads.
    formats: BTreeMap<u64, u16>,
}

impl Wire {
    /// Sends a packet.
    pub fn send(&self, packet: Packet) {
        self.with(|sent| sent.packets.push(packet));
    }

    /// Takes what was sent since the last time.
    #[must_use]
    pub fn take(&self) -> Vec<Packet> {
        self.with(|sent| std::mem::take(&mut sent.packets))
    }

    /// Returns a number for a connection.
    #[must_use]
    pub fn connect(&self) -> u64 {
        self.with(|sent| {
            sent.connections += 1;
            sent.connections
        })
    }

    /// Has a node read entries up to a format, as an earlier program does; all of them without one.
    pub fn limit_format(&self, node: u64, format: Option<u16>) {
        self.with(|sent| match format {
            Some(format) => sent.formats.insert(node, format),
            None => sent.formats.remove(&node),
        });
    }

    /// Says whether a node decodes a message with these entries.
    pub(crate) fn reads(&self, node: u64, entries: &[RaftEntry]) -> bool {
        let newest = self.with(|sent| sent.formats.get(&node).copied());
        newest.is_none_or(|newest| entries.iter().all(|one| one.payload.entry().format() <= newest))
    }

    fn with<T>(&self, change: impl FnOnce(&mut Sent) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
