//! The peer port, and how a node learns its identity: from its directory, its certificate, or by
//! joining.
//!
//! A directory that has joined a cluster never bootstraps one.

use std::sync::OnceLock;

use alluvium_peer::{Identity as PeerIdentity, PeerServer, Peers, Security};
use alluvium_stdx::Prng;

use crate::config::{Config, PeerConfig};
use crate::error::Error;
use crate::store::data_dir::{Claim, NewIdentity, NodeIdentity, read_identity};

/// The id of the node that founds a cluster, when nobody says.
const FIRST_NODE: u64 = 1;

/// A bound peer port and the address that peers are told.
#[derive(Debug)]
pub(crate) struct Port {
    pub(crate) server: PeerServer,
    pub(crate) address: String,
    security: Security,
}

impl Port {
    pub(crate) fn bind(config: &PeerConfig) -> Result<Self, Error> {
        let security = config.security.clone();
        let server = PeerServer::bind(config.listen, security.clone(), config.insecure)?;
        let bound = server.address();
        let address = match &config.advertise {
            Some(address) => address.clone(),
            None if bound.ip().is_unspecified() => {
                return Err(Error::NoAddress { listen: bound });
            }
            None => bound.to_string(),
        };
        Ok(Self { server, address, security })
    }

    pub(crate) fn peers(&self, own: NodeIdentity) -> Peers {
        Peers::new(peer_identity(own), run_of_process(), self.security.clone())
    }
}

/// Tells this process from others that run as the same node: one that opens its node anew is still the same.
fn run_of_process() -> u64 {
    static RUN: OnceLock<u64> = OnceLock::new();
    *RUN.get_or_init(|| Prng::from_machine().next_u64())
}

pub(crate) fn peer_identity(own: NodeIdentity) -> PeerIdentity {
    PeerIdentity { cluster: own.cluster_id, node: own.node_id }
}

/// Refuses a directory of another cluster than that at its join addresses. This needs neither the
/// lock nor the port, so a caller learns it also about a directory whose node is running.
pub(crate) async fn check_join_addresses(config: &Config) -> Result<(), Error> {
    let Some(peer) = config.peer.as_ref().filter(|peer| !peer.join.is_empty()) else {
        return Ok(());
    };
    // An unreadable identity is reported when the directory is opened.
    let Ok(Some(known)) = read_identity(&config.data_dir) else { return Ok(()) };
    Ok(alluvium_peer::check_cluster(&peer.join, &peer.security, peer_identity(known)).await?)
}

/// Finds out who a node is: by its directory, by its certificate, or by asking to join.
pub(crate) async fn identify(
    config: &Config,
    port: Option<&Port>,
    claim: &Claim,
) -> Result<(Option<u64>, NewIdentity), Error> {
    let Some((peer, port)) = config.peer.as_ref().zip(port) else {
        let node_id = config.node_id.unwrap_or(FIRST_NODE);
        return Ok((config.node_id, NewIdentity { node_id, cluster_id: None, joined: false }));
    };
    let certified = peer.security.identity()?;
    let wanted = certified.map(|own| own.node).or(config.node_id);
    if let Some(known) = claim.identity()? {
        if certified.is_some_and(|own| own != peer_identity(known)) {
            return Err(Error::OtherCertificate { path: config.data_dir.clone() });
        }
        let (node_id, cluster_id) = (known.node_id, Some(known.cluster_id));
        return Ok((wanted, NewIdentity { node_id, cluster_id, joined: known.joined }));
    }
    if peer.join.is_empty() && (certified.is_some() || peer.learner) && !peer.found {
        return Err(Error::NotFounded { path: config.data_dir.clone() });
    }
    if peer.join.is_empty() {
        let cluster_id = certified.map(|own| own.cluster);
        let node_id = wanted.unwrap_or(FIRST_NODE);
        return Ok((wanted, NewIdentity { node_id, cluster_id, joined: false }));
    }
    let mut refused = None;
    for member in &peer.join {
        match alluvium_peer::join(member, &peer.security, wanted, &port.address).await {
            Ok(PeerIdentity { cluster, node }) => {
                let (node_id, cluster_id) = (node, Some(cluster));
                return Ok((wanted, NewIdentity { node_id, cluster_id, joined: true }));
            }
            // It answered for its cluster: the next address would only hide why.
            Err(error @ alluvium_peer::Error::NotLetIn { .. }) => return Err(error.into()),
            Err(error) => refused = Some(error),
        }
    }
    Err(refused.expect("at least one member was contacted").into())
}
