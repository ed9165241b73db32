//! The addresses of members that have moved, until the membership has them.
//!
//! An address changes through the log, which needs a majority that can reach each other. So a member
//! that has moved announces itself directly. An entry comes only from contact with the member
//! itself, and expires unless the announcement is repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use alluvium_proto::peer::v1 as wire;
use alluvium_raft::RaftNode;
use futures::future::join_all;
use tokio::time::Instant;

use crate::network::Peers;

const VALID_FOR: Duration = Duration::from_secs(15);
const ANNOUNCE_EVERY: Duration = Duration::from_millis(500);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default)]
pub(crate) struct AddressBook(
    // Shared by the server and all clients of a node, and locked for one map operation.
    Arc<Mutex<BTreeMap<u64, (String, Instant)>>>,
);

impl AddressBook {
    pub(crate) fn record(&self, node: u64, address: String) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(node, (address, Instant::now()));
    }

    /// Returns where to reach a member, for which the membership has `recorded`.
    pub(crate) fn resolve(&self, node: u64, recorded: &str) -> String {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = entries.get(&node).filter(|(_, at)| at.elapsed() < VALID_FOR);
        entry.map_or(recorded, |(address, _)| address).to_owned()
    }

    pub(crate) fn members(&self, raft: &RaftNode) -> Vec<wire::Newcomer> {
        let membership = raft.membership();
        membership
            .nodes()
            .map(|(&node, it)| wire::Newcomer { node, address: self.resolve(node, &it.peer) })
            .collect()
    }
}

impl Peers {
    /// Announces this node whenever the membership has another address for it, for as long as it is
    /// awaited. `seeds` are further addresses at which any member may be.
    pub async fn announce_moves(&self, raft: &RaftNode, seeds: &[String]) {
        let (own, address, mut reported) = (raft.status().node, raft.address(), Vec::new());
        loop {
            if raft.membership().get_node(&own).is_some_and(|it| it.peer != address) {
                let members = self.addresses.members(raft);
                // Members may have swapped their addresses.
                let mut others: BTreeSet<&str> = members
                    .iter()
                    .chain(&reported)
                    .map(|it| &it.address)
                    .chain(seeds)
                    .map(String::as_str)
                    .collect();
                others.remove(address);
                let found = members
                    .iter()
                    .filter(|it| it.node != own)
                    .map(|it| self.find(it, &others, address));
                reported = join_all(found).await.into_iter().flatten().flatten().collect();
            }
            tokio::time::sleep(ANNOUNCE_EVERY).await;
        }
    }

    /// Returns the addresses that the member knows, if it was reached.
    async fn find(
        &self,
        member: &wire::Newcomer,
        others: &BTreeSet<&str>,
        own: &str,
    ) -> Option<Vec<wire::Newcomer>> {
        if let Some(known) = self.announce(member.node, &member.address, own).await {
            return Some(known);
        }
        let others = others.iter().filter(|it| **it != member.address);
        join_all(others.map(|it| self.announce(member.node, it, own)))
            .await
            .into_iter()
            .flatten()
            .next()
    }

    async fn announce(&self, node: u64, address: &str, own: &str) -> Option<Vec<wire::Newcomer>> {
        let mut client = self.connect_at(node, address).ok()?;
        let call = client.progress(wire::ProgressRequest { moved_to: Some(own.to_owned()) });
        let reply = tokio::time::timeout(ANNOUNCE_TIMEOUT, call).await.ok()?.ok()?;
        self.addresses.record(node, address.to_owned());
        Some(reply.into_inner().addresses)
    }
}
