//! The peer service of a node that is repairing its log: it serves salvaged entries to other
//! members.
//!
//! Every other request is rejected, so that no peer takes this node for a running member.

use alluvium_proto::peer::v1 as wire;
use alluvium_proto::peer::v1::peer_server::Peer;
use alluvium_raft::Remains;
use alluvium_types::LogIndex;
use futures::stream::BoxStream;
use tonic::{Request, Response, Status, Streaming};

use crate::convert;

/// The peer service of a node whose log is corrupt.
#[derive(Debug)]
pub(crate) struct SalvageService(pub(crate) Remains);

type Refused<T> = Result<Response<T>, Status>;

fn refused<T>() -> Refused<T> {
    Err(Status::unavailable("this node is repairing its log"))
}

#[tonic::async_trait]
impl Peer for SalvageService {
    type AppendStream = BoxStream<'static, Result<wire::AppendReply, Status>>;
    type ReadSnapshotStream = BoxStream<'static, Result<wire::SnapshotPart, Status>>;
    type ReadFileStream = BoxStream<'static, Result<wire::FilePart, Status>>;

    async fn standing(
        &self,
        _request: Request<wire::StandingRequest>,
    ) -> Result<Response<wire::StandingReply>, Status> {
        let told = self.0.told().encode();
        let standing = told.map_err(|error| Status::unavailable(error.to_string()))?.into();
        Ok(Response::new(wire::StandingReply { standing }))
    }

    async fn records(
        &self,
        request: Request<wire::RecordsRequest>,
    ) -> Result<Response<wire::RecordsReply>, Status> {
        let wire::RecordsRequest { first, end } = request.into_inner();
        let entries = self.0.raft_entries(LogIndex(first)..LogIndex(end));
        let entries = entries.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(wire::RecordsReply { entries: convert::entries_to_wire(entries) }))
    }

    async fn append(
        &self,
        _request: Request<Streaming<wire::AppendRequest>>,
    ) -> Refused<Self::AppendStream> {
        refused()
    }

    async fn vote(&self, _request: Request<wire::VoteRequest>) -> Refused<wire::VoteReply> {
        refused()
    }

    async fn pre_vote(&self, _request: Request<wire::VoteRequest>) -> Refused<wire::VoteReply> {
        refused()
    }

    async fn transfer_leader(
        &self,
        _request: Request<wire::TransferRequest>,
    ) -> Refused<wire::TransferReply> {
        refused()
    }

    async fn offer_snapshot(
        &self,
        _request: Request<wire::SnapshotOffer>,
    ) -> Refused<wire::SnapshotOffered> {
        refused()
    }

    async fn send_snapshot(
        &self,
        _request: Request<Streaming<wire::SnapshotPart>>,
    ) -> Refused<wire::SnapshotInstalled> {
        refused()
    }

    async fn propose(
        &self,
        _request: Request<wire::ProposeRequest>,
    ) -> Refused<wire::ProposeReply> {
        refused()
    }

    async fn read_index(
        &self,
        _request: Request<wire::ReadIndexRequest>,
    ) -> Refused<wire::ReadIndexReply> {
        refused()
    }

    async fn change(&self, _request: Request<wire::ChangeRequest>) -> Refused<wire::ChangeReply> {
        refused()
    }

    async fn progress(
        &self,
        _request: Request<wire::ProgressRequest>,
    ) -> Refused<wire::ProgressReply> {
        refused()
    }

    async fn report(&self, _request: Request<wire::ReportRequest>) -> Refused<wire::ReportReply> {
        refused()
    }

    async fn lost(&self, _request: Request<wire::LostRequest>) -> Refused<wire::LostReply> {
        refused()
    }

    async fn read_snapshot(
        &self,
        _request: Request<wire::ReadSnapshotRequest>,
    ) -> Refused<Self::ReadSnapshotStream> {
        refused()
    }

    async fn read_file(
        &self,
        _request: Request<wire::ReadFileRequest>,
    ) -> Refused<Self::ReadFileStream> {
        refused()
    }
}
