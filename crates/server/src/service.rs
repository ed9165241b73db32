//! The gRPC service `alluvium.v1.Lake`. Each RPC runs a method of [`Calls`] within its deadline.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::lake_server::Lake;
use alluvium_stdx::boxed_impl;
use futures::future::{BoxFuture, Shared};
use futures::stream::{BoxStream, StreamExt as _};
use tonic::{Request, Response, Status, Streaming};

use crate::access::{self, Gate};
use crate::answer::{self, Messages};
use crate::calls::Calls;
use crate::change_feed::{self, Feeds};
use crate::deadline::{self, within};
use crate::pipeline;

/// The service. Only the endless streams use its state: authentication attaches the node to each
/// request.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    pub(crate) gate: Gate,
    pub(crate) shutdown: Shared<BoxFuture<'static, ()>>,
}

/// Returns the calls available to the request's user, and the time limit.
pub(crate) fn admitted<T>(request: &Request<T>) -> Result<(Calls, Duration), Status> {
    let node = access::admitted(request.extensions())?;
    Ok((Calls::new(node), deadline::of(request.metadata())))
}

type Changes = BoxStream<'static, Result<v1::ChangeBatch, Status>>;

/// Implements [`Lake`] from a list of RPCs. An RPC passes its request to the method of [`Calls`]
/// with the same name, or evaluates the expression given after `=`. Those in `streams` return rows.
macro_rules! lake {
    (
        streams { $($streaming:ident($input:ty) -> $stream:ident;)* }
        $($rpc:ident($request:ty) -> $response:ty $(= |$calls:ident| $body:expr)?;)*
    ) => {
        boxed_impl!(impl Lake for Service {
            type AppendPipelinedStream = pipeline::Results;
            type FollowChangesStream = Changes;
            $(type $stream = Messages;)*

            async fn append_pipelined(
                &self,
                request: Request<Streaming<v1::PipelinedAppend>>,
            ) -> Result<Response<pipeline::Results>, Status> {
                Ok(Response::new(pipeline::start(self.gate.clone(), self.shutdown.clone(), request)))
            }

            async fn follow_changes(
                &self,
                request: Request<v1::FollowChangesRequest>,
            ) -> Result<Response<Changes>, Status> {
                let (limit, (metadata, _, request)) =
                    (deadline::of(request.metadata()), request.into_parts());
                let feeds = Feeds { gate: self.gate.clone(), shutdown: self.shutdown.clone() };
                let is_filtered = request.filter.is_some();
                let message = move |changes| change_feed::message(changes, is_filtered);
                let changes = within(limit, feeds.follow(metadata.into_headers(), request)).await?;
                Ok(changes.map(|changes| changes.map(message).boxed()))
            }

            $(async fn $streaming(
                &self,
                request: Request<$input>,
            ) -> Result<Response<Messages>, Status> {
                let (calls, limit) = admitted(&request)?;
                let started = calls.$streaming(request.into_inner(), limit);
                within(limit, async { answer::messages(started.await?) }).await
            })*

            $(async fn $rpc(
                &self,
                request: Request<$request>,
            ) -> Result<Response<$response>, Status> {
                let (calls, limit) = admitted(&request)?;
                within(limit, lake!(@call calls.$rpc(request) $(|$calls| $body)?)).await
            })*
        });
    };
    (@call $admitted:ident.$rpc:ident($request:ident)) => {
        $admitted.$rpc($request.into_inner())
    };
    (@call $admitted:ident.$rpc:ident($request:ident) |$calls:ident| $body:expr) => {{
        let $calls = &$admitted;
        $body
    }};
}

lake! {
    streams {
        query(v1::QueryRequest) -> QueryStream;
        search(v1::SearchRequest) -> SearchStream;
        get_document(v1::GetDocumentRequest) -> GetDocumentStream;
    }
    open_session(v1::OpenSessionRequest) -> v1::OpenSessionResponse;
    register(v1::RegisterRequest) -> v1::RegisterResponse;
    register_with(v1::RegisterWithRequest) -> v1::RegisterResponse;
    set_lance(v1::SetLanceRequest) -> v1::WriteResponse;
    evolve(v1::EvolveRequest) -> v1::WriteResponse;
    seal(v1::DatasetRequest) -> v1::SealResponse;
    compact(v1::DatasetRequest) -> v1::CompactResponse;
    expire(v1::ExpireRequest) -> v1::WriteResponse;
    drop(v1::DatasetRequest) -> v1::WriteResponse;
    list_datasets(v1::ListDatasetsRequest) -> v1::ListDatasetsResponse;
    get_dataset(v1::GetDatasetRequest) -> v1::Dataset;
    execute(v1::ExecuteRequest) -> v1::ExecuteResponse;
    log(v1::LogRequest) -> v1::LogResponse;
    change_access(v1::ChangeAccessRequest) -> v1::WriteResponse;
    put_bucket(v1::PutBucketRequest) -> v1::WriteResponse;
    drop_bucket(v1::DropBucketRequest) -> v1::WriteResponse;
    set_rescue(v1::SetRescueRequest) -> v1::WriteResponse;
    move_dataset(v1::MoveDatasetRequest) -> v1::WriteResponse;
    put_view(v1::PutViewRequest) -> v1::WriteResponse;
    drop_view(v1::DropViewRequest) -> v1::WriteResponse;
    change_members(v1::ChangeMembersRequest) -> v1::ChangeMembersResponse;
    create_index(v1::CreateIndexRequest) -> v1::WriteResponse;
    drop_index(v1::DropIndexRequest) -> v1::WriteResponse;
    optimize(v1::DatasetRequest) -> v1::OptimizeResponse;
    get_stats(v1::GetStatsRequest) -> v1::GetStatsResponse;
    embed(v1::EmbedRequest) -> v1::EmbedResponse;
    append_embedded(v1::AppendEmbeddedRequest) -> v1::WriteResponse;
    put_profile(v1::PutProfileRequest) -> v1::WriteResponse;
    drop_profile(v1::ProfileRequest) -> v1::WriteResponse;
    activate_profile(v1::ProfileRequest) -> v1::ActiveProfile;
    deactivate_profile(v1::DeactivateProfileRequest) -> v1::ActiveProfile;
    import(v1::ImportRequest) -> v1::ImportResponse;
    resume_connector(v1::DatasetRequest) -> v1::WriteResponse;
    drop_connector(v1::DatasetRequest) -> v1::DropConnectorResponse;
    verify_connector(v1::VerifyConnectorRequest) -> v1::WriteResponse;
    create_backup(v1::CreateBackupRequest) -> v1::CreateBackupResponse;
    repair_files(v1::RepairFilesRequest) -> v1::RepairFilesResponse;
    discard_files(v1::DiscardFilesRequest) -> v1::DiscardFilesResponse;
    drop_and_purge(v1::DatasetRequest) -> v1::WriteResponse;
    diff_branch(v1::DiffBranchRequest) -> v1::DiffBranchResponse;
    erase(v1::EraseRequest) -> v1::Erasure;
    preview_erasure(v1::EraseRequest) -> v1::ErasurePreview;
    get_erasure(v1::ErasureRequest) -> v1::Erasure;
    verify_erasure(v1::ErasureRequest) -> v1::Erasure;
    load(Streaming<v1::LoadRequest>) -> v1::LoadResponse;
    load_tables(Streaming<v1::LoadTablesRequest>) -> v1::LoadResponse;
    append(Streaming<v1::AppendRequest>) -> v1::WriteResponse;
    tombstone(Streaming<v1::TombstoneRequest>) -> v1::WriteResponse;
    status(v1::StatusRequest) -> v1::StatusResponse = |calls| calls.status();
    verify(v1::VerifyRequest) -> v1::VerifyResponse = |calls| calls.verify();
    reinstall(v1::ReinstallRequest) -> v1::ReinstallResponse = |calls| calls.reinstall();
    list_buckets(v1::ListBucketsRequest) -> v1::ListBucketsResponse = |calls| calls.list_buckets();
    list_views(v1::ListViewsRequest) -> v1::ListViewsResponse = |calls| calls.list_views();
    list_profiles(v1::ListProfilesRequest) -> v1::ListProfilesResponse =
        |calls| calls.list_profiles();
    get_active_profile(v1::GetActiveProfileRequest) -> v1::ActiveProfile =
        |calls| calls.get_active_profile();
    list_users(v1::ListUsersRequest) -> v1::ListUsersResponse =
        |calls| async { calls.list_users() };
    list_members(v1::ListMembersRequest) -> v1::ListMembersResponse =
        |calls| async { Ok(calls.list_members().await) };
}
