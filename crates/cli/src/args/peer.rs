//! The arguments of the port for other nodes.

use std::path::PathBuf;

use clap::Args;

/// How a node takes part in a cluster.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Peer {
    /// Address for the other nodes of the cluster; without it, the node is alone
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) peer: Option<String>,
    /// Where the other nodes reach this one, when that is not where it listens
    #[arg(long, value_name = "HOST:PORT", requires = "peer")]
    pub(crate) advertise: Option<String>,
    /// Peer address of any member: a new directory joins its cluster; repeat for more
    #[arg(long, value_name = "HOST:PORT", requires = "peer")]
    pub(crate) join: Vec<String>,
    /// Id of a new node [default: the next free one, or that of the certificate]
    #[arg(long, value_name = "ID", requires = "peer")]
    pub(crate) node_id: Option<u64>,
    /// Listen only: do not ask for a vote
    #[arg(long, requires = "peer")]
    pub(crate) learner: bool,
    /// Certificate of the authority, in PEM
    #[arg(long, value_name = "FILE", requires_all = ["peer", "peer_cert", "peer_key"])]
    pub(crate) peer_ca: Option<PathBuf>,
    /// This node's certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "peer_ca")]
    pub(crate) peer_cert: Option<PathBuf>,
    /// This node's key, in PEM
    #[arg(long, value_name = "FILE", requires = "peer_ca")]
    pub(crate) peer_key: Option<PathBuf>,
    /// Use a peer address that other machines can reach without certificates
    #[arg(long, requires = "peer")]
    pub(crate) peer_insecure: bool,
}
