//! Detects at once that the leader's process has exited, for fast failover.
//!
//! The kernel closes the connections of a dead process and refuses new ones. That is stronger
//! evidence than silence, which the network can cause. Failover starts only when a majority of the
//! voters find that the leader's address refuses connections, and none of them has heard from it
//! since.

use std::io::ErrorKind;

use alluvium_listen::Ending;
use alluvium_proto::peer::v1 as wire;
use alluvium_raft::{Membership, RaftNode};
use futures::future::join_all;
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::limits;
use crate::network::{Peers, Wire};

/// A connection from the leader, which stays open as long as its process runs.
#[derive(Debug, Clone)]
struct LeaderConnection {
    leader: u64,
    ending: Ending,
    /// The connection closed, and the address refused new ones.
    is_lost: bool,
}

/// The leader's newest connection. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct LeaderWatch(watch::Sender<Option<LeaderConnection>>);

impl LeaderWatch {
    /// Records a connection on which a leader's entries or heartbeats arrived.
    pub(crate) fn hold(&self, leader: u64, ending: Option<Ending>) {
        let Some(ending) = ending else { return };
        self.0.send_if_modified(|line| {
            let is_held =
                line.as_ref().is_some_and(|line| line.leader == leader && !line.ending.is_over());
            if !is_held {
                *line = Some(LeaderConnection { leader, ending, is_lost: false });
            }
            !is_held
        });
    }

    /// Returns whether a leader's process was found to be down, with no message from it since.
    pub(crate) fn is_lost(&self, leader: u64) -> bool {
        self.0.borrow().as_ref().is_some_and(|line| line.leader == leader && line.is_lost)
    }

    fn lose(&self, leader: u64) {
        self.0.send_if_modified(|line| {
            // The leader may have reconnected while its address was probed.
            let ended = line.as_mut().filter(|line| line.leader == leader && line.ending.is_over());
            if let Some(line) = ended {
                line.is_lost = true;
            }
            false
        });
    }

    /// Starts a failover whenever the leader's process exits. Runs as long as it is polled.
    pub(crate) async fn attend(&self, node: &RaftNode, peers: &Peers) {
        let mut lines = self.0.subscribe();
        loop {
            let line = lines.borrow_and_update().clone();
            let ended = async {
                match line {
                    Some(LeaderConnection { leader, ending, .. }) => {
                        ending.wait().await;
                        leader
                    }
                    None => std::future::pending().await,
                }
            };
            let changed = tokio::select! {
                leader = ended => {
                    self.replace_if_gone(node, peers, leader).await;
                    lines.changed().await
                }
                changed = lines.changed() => changed,
            };
            changed.expect("the sender is borrowed here");
        }
    }

    async fn replace_if_gone(&self, node: &RaftNode, peers: &Peers, leader: u64) {
        let membership = node.membership();
        let address = membership
            .get_node(&leader)
            .map(|member| peers.addresses.resolve(leader, &member.peer));
        let (Some(address), own) = (address, node.status().node) else { return };
        if node.status().leader != Some(leader) || !refuses(&address).await {
            return;
        }
        self.lose(leader);
        let voters: Vec<u64> = membership.voter_ids().collect();
        if !voters.contains(&own) {
            return;
        }
        let others = others_of(&membership, peers, &[own, leader]);
        for _ in 0..limits::AGREE_ROUNDS {
            if node.status().leader != Some(leader) || !self.is_lost(leader) {
                return;
            }
            let agree = join_all(others.iter().map(|other| finds_lost(other.clone(), leader)));
            let agree = 1 + agree.await.into_iter().filter(|agrees| *agrees).count();
            if voters.len() / 2 < agree {
                tracing::info!(node = leader, address, "leader process is down, starting failover");
                if let Err(error) = node.replace_leader(leader).await {
                    tracing::info!(%error, "this node does not take part in the failover");
                }
                return;
            }
            tokio::time::sleep(limits::AGREE_AGAIN).await;
        }
        tracing::info!(
            node = leader,
            "the leader is down for this node but not for a majority, skipping failover"
        );
    }
}

fn others_of(membership: &Membership, peers: &Peers, but: &[u64]) -> Vec<Wire> {
    let others = membership.voter_ids().filter(|id| !but.contains(id));
    let wire = |id: u64| peers.connect(id, &membership.get_node(&id)?.peer).ok();
    others.filter_map(wire).collect()
}

async fn finds_lost(mut other: Wire, leader: u64) -> bool {
    let asked = other.lost(wire::LostRequest { leader });
    let answered = tokio::time::timeout(limits::PROBE_MAX, asked).await;
    matches!(answered, Ok(Ok(reply)) if reply.get_ref().is_lost)
}

/// Returns whether an address refuses connections. An exiting process may still listen briefly.
async fn refuses(address: &str) -> bool {
    for probe in 0..limits::PROBES {
        #[cfg_attr(
            not(simulation),
            expect(
                clippy::disallowed_methods,
                reason = "whether anybody listens is all that is asked"
            )
        )]
        let connected = TcpStream::connect(address);
        match tokio::time::timeout(limits::PROBE_MAX, connected).await {
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return true,
            // The listener closed with this connection in its backlog.
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionReset => {}
            Ok(Ok(_stream)) => tokio::time::sleep(limits::PROBE_AGAIN * (1 << probe)).await,
            Ok(Err(_)) | Err(_) => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use alluvium_stdx::loopback::free_address;

    use super::*;

    #[tokio::test]
    async fn only_an_address_where_nothing_listens_refuses() {
        let address = free_address();
        #[expect(clippy::disallowed_methods, reason = "somebody who listens and says nothing")]
        let listener = tokio::net::TcpListener::bind(address).await.expect("the port is free");
        assert!(!refuses(&address.to_string()).await);
        drop(listener);
        assert!(refuses(&address.to_string()).await);
        assert!(!refuses("nowhere.invalid:1").await);
    }

    #[tokio::test]
    async fn a_listener_that_closes_during_a_probe_refuses() {
        let address = free_address().to_string();
        #[expect(clippy::disallowed_methods, reason = "a listener that never accepts")]
        let listener = tokio::net::TcpListener::bind(&address).await.expect("the port is free");
        let mut probe = std::pin::pin!(refuses(&address));
        assert!(futures::poll!(&mut probe).is_pending());
        drop(listener);
        assert!(probe.await);
    }
}
