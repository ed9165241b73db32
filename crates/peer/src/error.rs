//! Errors in setting up the peer transport. Failed RPCs use openraft's error types.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// An error of the peer transport.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The port cannot be bound.
    #[error("could not listen on peer address {address}")]
    Bind {
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The port would be reachable from other machines without authentication.
    #[error("cannot listen for peers on non-loopback address {address} without TLS certificates")]
    Exposed {
        /// The address.
        address: SocketAddr,
    },
    /// A certificate or key cannot be read.
    #[error("could not read {path}", path = .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A certificate or key cannot be written.
    #[error("could not write {path}", path = .path.display())]
    Unwritable {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A certificate or key is invalid.
    #[error("{path} does not contain a usable certificate or key: {reason}", path = .path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// A certificate cannot be issued.
    #[error("could not generate a certificate: {reason}")]
    Issue {
        /// The cause.
        reason: String,
    },
    /// The join failed: no member responded, or none could add the node.
    #[error("could not join the cluster at {member}: {reason}")]
    Join {
        /// The last member that was contacted.
        member: String,
        /// The cause.
        reason: String,
    },
    /// A snapshot could not be fetched from a node.
    #[error("could not fetch a snapshot from node {node}: {reason}")]
    Snapshot {
        /// The node.
        node: u64,
        /// The cause.
        reason: String,
    },
    /// The cluster rejected the node.
    #[error("the cluster at {member} rejected this node: {reason}")]
    NotLetIn {
        /// The member that rejected it.
        member: String,
        /// The cause.
        reason: String,
    },
    /// A join address belongs to another cluster than the node does.
    #[error(
        "cannot join {member}: it belongs to cluster {found}, but the data directory belongs to cluster {own}; use a new directory, or an address of its own cluster"
    )]
    OtherCluster {
        /// The address.
        member: String,
        /// The ID of the cluster there.
        found: String,
        /// The ID of this node's cluster.
        own: String,
    },
    /// The transport failed.
    #[error("peer transport failed")]
    Transport {
        /// The cause.
        #[source]
        source: tonic::transport::Error,
    },
}

/// Appends the causes of an error to a text.
pub(crate) fn with_causes(mut text: String, error: &dyn std::error::Error) -> String {
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}
