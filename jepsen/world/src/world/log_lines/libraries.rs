//! The expected log lines of openraft and the transport.

use super::Reach::{Between, Cluster, Here, Nobody};
use super::{ANY_LOSS, Allowed, FAILED_CALL, allowed};
use crate::mode::Family;
use crate::world::troubles::What::{Away, Did};

/// What the libraries of consensus and transport say.
pub(super) const THEIRS: &[Allowed] = &[
    allowed(
        "remotely-reset pending-accept streams reached limit",
        (Here, ANY_LOSS),
        "heartbeats that were given up while a node did not run are many when it runs again",
    ),
    allowed(
        "failed to send RaftMsg to RaftCore",
        (Here, FAILED_CALL),
        "peers still call a node that stops on a fault",
    ),
    allowed(
        "failed to send HeartbeatProgress",
        (Here, FAILED_CALL),
        "openraft's core ends before its workers do",
    ),
    allowed(
        "failed to forward IO completion",
        (Here, &[Away]),
        "a node that ends does not wait for openraft to hear of the last sync",
    ),
    allowed(
        "failed to forward IO completion",
        (Here, FAILED_CALL),
        "the same, of a node that ends for a fault",
    ),
    allowed(
        "failed to send a heartbeat: Err(Elapsed",
        (Nobody, &[]),
        "an answer that takes longer than a tenth of a second, as on a busy machine; the next one is on its way, and whoever \
         is lost for it is told by an election",
    ),
    allowed(
        "failed to send a heartbeat",
        (Between, ANY_LOSS),
        "the other one does not run, is cut off, or answers late",
    ),
    allowed("heartbeat stream returned no response", (Between, ANY_LOSS), "the same"),
    allowed("heartbeat failed; until", (Between, ANY_LOSS), "the same, in openraft 0.10.2"),
    allowed("heartbeat response failed after a reply", (Between, ANY_LOSS), "the same"),
    allowed("debug level: no response within", (Nobody, &[]), "a late heartbeat on a busy machine"),
    allowed("heartbeat responses did not end in time", (Nobody, &[]), "the same"),
    allowed("state machine worker stopped", (Here, FAILED_CALL), "it stops before openraft's core"),
    allowed("ReplicationCore recv RPCError", (Between, ANY_LOSS), "the same, of entries"),
    allowed(
        "update progress error: Unreachable node",
        (Between, ANY_LOSS),
        "the same, as the leader hears of it",
    ),
    allowed("update progress error: timeout after", (Between, ANY_LOSS), "the same"),
    allowed(
        "vote, error: timeout after",
        (Cluster, ANY_LOSS),
        "when a leader is lost all ask at once, and an answer waits for a sync on the disk that they share",
    ),
    allowed(
        "while requesting pre-vote, error: timeout after",
        (Nobody, &[]),
        "a node that asked whether it might be elected, on a busy machine: it stays what it was, and whoever is lost is told by an \
         election",
    ),
    allowed(
        "while requesting pre-vote",
        (Between, ANY_LOSS),
        "the same, of one that asks for votes",
    ),
    allowed("while requesting vote", (Between, ANY_LOSS), "the same"),
    allowed("sending transfer_leader", (Between, ANY_LOSS), "the same, of one that stops and led"),
    allowed(
        "A message will be ignored because",
        (Cluster, ANY_LOSS),
        "it is of a leadership or a candidacy that is over",
    ),
    allowed(
        "Leader-transfer",
        (Cluster, ANY_LOSS),
        "the one that was to lead lacks something, or another one leads already",
    ),
    allowed(
        "_tx.send: is_ok: false",
        (Cluster, ANY_LOSS),
        "a client that waited for a majority gave its call up",
    ),
    allowed(
        "with_raft_state: to-Raft tx send error",
        (Cluster, ANY_LOSS),
        "the same, while it waited for the state of Raft",
    ),
    allowed(
        "not found in progress tracker",
        (Cluster, &[Did(Family::Membership)]),
        "a late answer of a member that was removed",
    ),
    allowed(
        "ignore vote from target not in quorum set",
        (Cluster, &[Did(Family::Membership)]),
        "the same",
    ),
];
