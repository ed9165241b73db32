//! The cluster: membership, leadership transfer, and the comparison of replicas and clocks.

pub(crate) mod clock_check;
pub(crate) mod digest_check;
pub(crate) mod leader_transfer;
pub(crate) mod membership;
#[cfg(not(simulation))]
pub(crate) mod peer_port;
pub(crate) mod quorum_check;
pub(crate) mod removal_check;
pub(crate) mod setbacks;
