//! The requests of a member that is repairing its log: the others' log status, and missing data.
//!
//! The raft crate evaluates the responses. Every request has a timeout, and a failed one counts as
//! no response.

use std::fmt::Display;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use alluvium_proto::peer::v1 as wire;
use alluvium_raft::{LeaderHint, RaftEntry, RepairPeers, Told, Unanswered};
use alluvium_types::LogIndex;
use tonic::{Response, Status};

use crate::error::with_causes;
use crate::network::Wire;
use crate::{Peers, convert, limits, read_snapshot};

fn unanswered(reason: &dyn Display) -> Unanswered {
    Unanswered { reason: reason.to_string().into_boxed_str() }
}

fn connect(peers: &Peers, member: &LeaderHint) -> Result<Wire, Unanswered> {
    peers.connect(member.node, &member.address).map_err(|reason| unanswered(&reason))
}

async fn answered<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>> + Send,
) -> Result<T, Unanswered> {
    let answered = tokio::time::timeout(limit, call).await;
    let answered = answered.map_err(|_elapsed| unanswered(&"request timed out"))?;
    answered.map(Response::into_inner).map_err(|status| unanswered(&status.message()))
}

impl RepairPeers for Peers {
    async fn standing(&self, member: &LeaderHint) -> Result<Told, Unanswered> {
        let mut wire = connect(self, member)?;
        let reply = answered(limits::CONNECT_MAX, wire.standing(wire::StandingRequest {})).await?;
        Told::decode(&reply.standing).map_err(|error| unanswered(&error))
    }

    async fn entries(
        &self,
        member: &LeaderHint,
        range: Range<LogIndex>,
    ) -> Result<Vec<RaftEntry>, Unanswered> {
        let mut wire = connect(self, member)?;
        let request = wire::RecordsRequest { first: range.start.0, end: range.end.0 };
        let reply = answered(limits::REPLY_MAX, wire.records(request)).await?;
        convert::entries_of_wire(reply.entries).map_err(|error| unanswered(&error))
    }

    async fn snapshot(
        &self,
        member: &LeaderHint,
        at_least: LogIndex,
        path: &Path,
    ) -> Result<(), Unanswered> {
        let read = read_snapshot(self, member, at_least, path).await;
        read.map_err(|error| unanswered(&with_causes(error.to_string(), &error)))
    }
}
