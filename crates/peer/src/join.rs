//! Joining a cluster: a new node contacts any member and is redirected to the leader.
//!
//! The node joins as a learner, under an ID that was never used before. With TLS, that must be the
//! ID in its certificate. A node that has joined only checks that the addresses are of its cluster.

use std::sync::Arc;

use alluvium_listen::remote_address;
use alluvium_proto::peer::v1 as wire;
use alluvium_proto::peer::v1::door_client::DoorClient;
use alluvium_proto::peer::v1::door_server::Door;
use alluvium_proto::peer::v1::peer_client::PeerClient;
use alluvium_raft::{Error as RaftError, MembershipFault, RaftNode};
use alluvium_types::codec::FORMAT_VERSION;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use crate::error::with_causes;
use crate::identity::{Identity, NO_NODE, PROTOCOL, Stamp, is_certified_as, other_cluster_in};
use crate::leader_client::{error_of, format_of};
use crate::security::Security;
use crate::service::refusal;
use crate::{Error, Host, limits};

/// The most leader redirects that a joining node follows.
const HOPS_MAX: usize = 5;

/// How often a joining node retries while the cluster has no leader.
const WAITS_MAX: u32 = 50;

/// The service that adds joining nodes.
pub(crate) struct JoinService {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) own: Identity,
    pub(crate) is_certified: bool,
    pub(crate) node: RaftNode,
}

impl JoinService {
    fn check(&self, request: &Request<wire::JoinRequest>) -> Result<(), String> {
        let asked = request.get_ref();
        if asked.protocol != PROTOCOL {
            return Err(format!(
                "it uses peer protocol version {}, but this node uses {PROTOCOL}",
                asked.protocol
            ));
        }
        let own = format!("{:032x}", self.own.cluster);
        if !asked.cluster.is_empty() && asked.cluster != own {
            return Err(format!(
                "it belongs to cluster {:?}, but this node belongs to {own}",
                asked.cluster
            ));
        }
        let claimed = Identity { node: asked.node, ..self.own };
        if self.is_certified && !is_certified_as(request, claimed) {
            return Err(format!("its certificate was not issued for node {}", asked.node));
        }
        let (format, required) = (format_of(asked.format), self.host.required_format());
        if format < required {
            return Err(format!(
                "it supports entry formats up to {format}, but the cluster uses format {required}; upgrade its binary"
            ));
        }
        Ok(())
    }
}

impl JoinService {
    /// Adds a node if it is reachable. An unreachable member would receive nothing, and never find
    /// out.
    async fn add(&self, node: Option<u64>, address: &str) -> Result<u64, RaftError> {
        let status = self.node.status();
        if status.leader == Some(status.node) {
            reach(address).await.map_err(|reason| {
                let (address, reason) = (address.to_owned(), reason.into_boxed_str());
                RaftError::Membership { fault: MembershipFault::Unreachable { address, reason } }
            })?;
        }
        self.node.add_learner(node, address).await
    }
}

/// Connects and disconnects. The joining node listens but does not respond yet. Its identity is
/// verified when it is first called.
async fn reach(address: &str) -> Result<(), String> {
    #[cfg_attr(
        not(simulation),
        expect(clippy::disallowed_methods, reason = "nobody speaks there yet")
    )]
    let connected = TcpStream::connect(address);
    match tokio::time::timeout(limits::CONNECT_MAX, connected).await {
        Ok(Ok(_stream)) => Ok(()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_elapsed) => Err("connection timed out".to_owned()),
    }
}

#[tonic::async_trait]
impl Door for JoinService {
    async fn join(
        &self,
        request: Request<wire::JoinRequest>,
    ) -> Result<Response<wire::JoinReply>, Status> {
        use wire::join_reply::Outcome;
        if let Err(reason) = self.check(&request) {
            let from = remote_address(request.extensions()).map(tracing::field::display);
            tracing::warn!(from, reason, "join request denied");
            return Err(Status::permission_denied(format!("join request denied: {reason}")));
        }
        let asked = request.into_inner();
        let node = Some(asked.node).filter(|node| *node != 0);
        let outcome = match self.add(node, &asked.address).await {
            Ok(node) => {
                tracing::info!(node, address = asked.address, "node joined the cluster");
                let cluster = format!("{:032x}", self.own.cluster);
                Outcome::Joined(wire::Joined { cluster, node })
            }
            Err(error) => {
                let refusal = refusal(&error);
                // Temporary failures are not logged: the node retries and then joins.
                if refusal.reason() == wire::refusal::Reason::Membership {
                    tracing::warn!(node, address = asked.address, %error, "could not add the node to the cluster");
                }
                Outcome::Refusal(refusal)
            }
        };
        Ok(Response::new(wire::JoinReply { outcome: Some(outcome) }))
    }
}

/// Asks any member to add this node, following redirects to the leader. Returns this node's new
/// identity.
///
/// `wanted` is the node ID, or `None` for the next free one. `address` is this node's peer address.
///
/// # Errors
/// [`Error::NotLetIn`] if the cluster rejects the node; [`Error::Join`] with the reason from the
/// last node contacted.
#[expect(clippy::wildcard_enum_match_arm, reason = "whatever else it says, it is told")]
pub async fn join(
    member: &str,
    security: &Security,
    wanted: Option<u64>,
    address: &str,
) -> Result<Identity, Error> {
    use wire::join_reply::Outcome;
    let own = security.identity()?;
    let request = wire::JoinRequest {
        protocol: PROTOCOL,
        cluster: own.map(|own| format!("{:032x}", own.cluster)).unwrap_or_default(),
        node: own.map(|own| own.node).or(wanted).unwrap_or(0),
        address: address.to_owned(),
        format: FORMAT_VERSION.into(),
    };
    let mut asked = member.to_owned();
    let mut hops = 0;
    let mut waits = 0;
    while hops < HOPS_MAX {
        let failed = |reason: String| Error::Join { member: asked.clone(), reason };
        let refused = |reason: String| Error::NotLetIn { member: asked.clone(), reason };
        let mut door = DoorClient::new(channel_to(&asked, security).map_err(failed)?);
        let answer = tokio::time::timeout(limits::FORWARD_MAX, door.join(request.clone())).await;
        let answer = answer.map_err(|_elapsed| failed("request timed out".to_owned()))?;
        let answer = answer.map_err(|status| match status.code() {
            Code::PermissionDenied => refused(status.message().to_owned()),
            _ => failed(with_causes(status.message().to_owned(), &status)),
        })?;
        match answer.into_inner().outcome {
            Some(Outcome::Joined(joined)) => {
                let cluster = u128::from_str_radix(&joined.cluster, 16);
                let cluster = cluster
                    .map_err(|_no| failed("the response has no valid cluster ID".to_owned()))?;
                return Ok(Identity { cluster, node: joined.node });
            }
            Some(Outcome::Refusal(refusal)) => match error_of(refusal) {
                RaftError::NotLeader { hint } => {
                    asked = hint.address;
                    hops += 1;
                }
                // The cluster has no leader at the moment, or is adding another node.
                RaftError::Unavailable if waits < WAITS_MAX => {
                    waits += 1;
                    tokio::time::sleep(limits::JOIN_AGAIN).await;
                }
                RaftError::Membership { fault } => return Err(refused(fault.to_string())),
                error => return Err(failed(error.to_string())),
            },
            None => return Err(failed("the response is empty".to_owned())),
        }
    }
    Err(Error::Join { member: asked, reason: "too many leader redirects".to_owned() })
}

/// Checks the join addresses of a node that already has an identity. An address that does not
/// respond proves nothing, so that a member can start while the others are down.
///
/// # Errors
/// [`Error::OtherCluster`] if another cluster responds at one address, and the node's own at none.
pub async fn check_cluster(
    members: &[String],
    security: &Security,
    own: Identity,
) -> Result<(), Error> {
    let mut replies = FuturesUnordered::new();
    for member in members {
        replies.push(async move { (member, cluster_at(member, security, own).await) });
    }
    let mut outcome = Ok(());
    while let Some((member, cluster)) = replies.next().await {
        match cluster {
            Some(cluster) if cluster == own.cluster => return Ok(()),
            Some(cluster) => {
                let [found, own] = [cluster, own.cluster].map(|id| format!("{id:032x}"));
                outcome = Err(Error::OtherCluster { member: member.clone(), found, own });
            }
            None => tracing::info!(member, "the join address does not respond"),
        }
    }
    outcome
}

/// Returns the ID of the cluster at an address. The request is one that every release rejects
/// before decoding it, so it changes nothing.
async fn cluster_at(address: &str, security: &Security, own: Identity) -> Option<u128> {
    let channel = channel_to(address, security).ok()?;
    let mut client = PeerClient::with_interceptor(channel, Stamp::new(own, 0, NO_NODE));
    let call = client.progress(wire::ProgressRequest::default());
    let rejection = tokio::time::timeout(limits::IDENTIFY_MAX, call).await.ok()?.err()?;
    (rejection.code() == Code::PermissionDenied)
        .then(|| other_cluster_in(rejection.message(), own.cluster).unwrap_or(own.cluster))
}

/// Returns a channel to whichever member is at an address.
fn channel_to(address: &str, security: &Security) -> Result<Channel, String> {
    let scheme = if security.is_mutual() { "https" } else { "http" };
    let endpoint = Endpoint::from_shared(format!("{scheme}://{address}"));
    let mut endpoint = endpoint
        .map_err(|error| format!("invalid peer address {address:?}: {error}"))?
        .connect_timeout(limits::CONNECT_MAX);
    if let Some(tls) = security.of_newcomer().map_err(|error| error.to_string())? {
        let illegal = |error| format!("invalid TLS configuration: {error}");
        endpoint = endpoint.tls_config(tls).map_err(illegal)?;
    }
    Ok(endpoint.connect_lazy())
}
