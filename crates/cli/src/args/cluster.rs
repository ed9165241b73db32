//! The arguments of `alluvium cluster`, `dev` and `certs`, and the peer options of `serve`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::LogSize;

pub(super) const CLUSTER: &str = "Cluster options";
const PEER_TLS: &str = "Peer TLS options";

#[derive(Debug, Subcommand)]
pub(crate) enum Cluster {
    /// List the members of the cluster
    ///
    /// Prints node, address, votes and leads for each member, and as seen by the leader, behind
    /// (replication lag in entries) and silent_ms. The commands that change membership or
    /// leadership print the same.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium cluster status --connect http://127.0.0.1:7171",
    ))]
    Status,
    /// Bootstrap a new cluster with this data directory as its first node, then exit
    ///
    /// Required with peer certificates. Without them, `serve --peer` bootstraps a new directory.
    ///
    /// Prints cluster_id, node_id and peer.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium cluster init --data-dir lake --peer 10.0.0.1:7172 \\",
        "  --peer-ca ca.crt --peer-cert node-1.crt --peer-key node-1.key",
    ))]
    Init(Founded),
    /// Add a new data directory to an existing cluster, then exit
    ///
    /// Takes the options of `cluster init`, and requires --join. Afterwards, run `serve` with the
    /// same --peer. `serve --join` does both steps at once.
    ///
    /// Prints cluster_id, node_id and peer.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium cluster join --data-dir node-2 --peer 127.0.0.1:7272 --join 127.0.0.1:7172",
    ))]
    Join(Founded),
    /// Add a node as a learner (non-voting member) before it is started
    #[command(after_help = examples!("alluvium cluster add-learner 10.0.0.4:7172"))]
    AddLearner {
        /// Peer address of the new node
        address: String,
        /// ID of the new node [default: the next unused ID]
        #[arg(long, value_name = "ID")]
        node_id: Option<u64>,
    },
    /// Promote learners that have caught up to voters
    #[command(after_help = examples!("alluvium cluster promote 4 5"))]
    Promote {
        /// Node IDs of the learners
        #[arg(required = true)]
        nodes: Vec<u64>,
    },
    /// Permanently remove running or dead nodes from the cluster
    #[command(after_help = examples!("alluvium cluster remove 3 --yes"))]
    Remove {
        /// Node IDs to remove; they can never be reused
        #[arg(required = true)]
        nodes: Vec<u64>,
        /// Do not prompt for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Create a new single-node cluster from a surviving member after a permanent loss of quorum
    ///
    /// Reads the stopped member's --data-dir and does not modify it. Writes that this member did
    /// not receive are lost, so choose the directory with the highest term, then the highest index.
    ///
    /// Prints cluster_id, node_id, term, index, committed, files, missing, notices and damage.
    #[command(verbatim_doc_comment, after_help = examples!(
        "alluvium cluster recover --data-dir lake",
        "alluvium cluster recover --data-dir lake --to recovered",
    ))]
    Recover {
        /// Data directory to create; without it, only report what can be recovered
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
        /// Do not prompt for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Replace the state of the quarantined node at --connect with that of another node
    #[command(after_help = examples!(
        "alluvium cluster reinstall --connect http://127.0.0.1:7171",
    ))]
    Reinstall,
    /// Transfer leadership to another voter
    #[command(after_help = examples!("alluvium cluster transfer-leader 2"))]
    TransferLeader {
        /// Node ID of the new leader
        node: u64,
    },
}

/// The arguments of `cluster init` and `cluster join`.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Founded {
    #[command(flatten)]
    pub(crate) peer: Peer,
    #[command(flatten)]
    pub(crate) log: LogSize,
}

/// How a node takes part in a cluster.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Peer {
    /// Address for connections from other nodes. Without it, the node runs in single-node mode;
    /// a directory that has joined a cluster requires it
    #[arg(long, value_name = "ADDRESS", help_heading = CLUSTER, verbatim_doc_comment)]
    pub(crate) peer: Option<String>,
    /// Address that other nodes use to reach this one [default: the --peer address]
    #[arg(long, value_name = "HOST:PORT", requires = "peer", help_heading = CLUSTER)]
    pub(crate) advertise: Option<String>,
    /// Peer address of a member of the cluster to join; repeatable. Only a new directory joins
    #[arg(long, value_name = "HOST:PORT", requires = "peer", help_heading = CLUSTER)]
    pub(crate) join: Vec<String>,
    /// ID of a new node, never used before [default: the certificate's, or the next unused ID]
    #[arg(long, value_name = "ID", requires = "peer", help_heading = CLUSTER)]
    pub(crate) node_id: Option<u64>,
    /// Stay a learner (non-voting member) after catching up
    #[arg(long, requires = "peer", help_heading = CLUSTER)]
    pub(crate) learner: bool,
    /// CA certificate for mutual TLS between nodes (PEM)
    #[arg(long, value_name = "FILE", requires_all = ["peer", "peer_cert", "peer_key"])]
    #[arg(help_heading = PEER_TLS)]
    pub(crate) peer_ca: Option<PathBuf>,
    /// This node's certificate (PEM), which contains its cluster ID and node ID
    #[arg(long, value_name = "FILE", requires = "peer_ca", help_heading = PEER_TLS)]
    pub(crate) peer_cert: Option<PathBuf>,
    /// Private key for --peer-cert (PEM)
    #[arg(long, value_name = "FILE", requires = "peer_ca", help_heading = PEER_TLS)]
    pub(crate) peer_key: Option<PathBuf>,
    /// Allow a non-loopback peer address without TLS
    #[arg(long, requires = "peer", help_heading = PEER_TLS)]
    pub(crate) peer_insecure: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    /// Number of nodes, 1 to 9
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub(crate) nodes: u64,
    /// Set the SQL dialect of the cluster, as `serve --dialect` does
    #[arg(long, value_name = "DIALECT", value_parser = super::dialect::dialects())]
    pub(crate) dialect: Option<alluvium_types::Dialect>,
}

#[derive(Debug, Args)]
pub(crate) struct Certs {
    /// Directory for the CA and the certificates; created if missing
    pub(crate) dir: PathBuf,
    /// ID of an existing cluster, from `alluvium status` [default: a new random ID]
    #[arg(long, value_name = "ID")]
    pub(crate) cluster: Option<String>,
    /// Comma-separated node IDs to issue certificates for
    #[arg(long, value_name = "IDS", value_delimiter = ',', default_value = "1,2,3")]
    pub(crate) nodes: Vec<u64>,
    /// Issue a certificate for the client port instead, for these host names and IP addresses
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "nodes")]
    pub(crate) server: Vec<String>,
}
