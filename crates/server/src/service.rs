//! The calls of `alluvium.v1.Lake`, each one of [`Calls`].
//!
//! It must not decide: it reads a request, calls the node, and writes the answer. Invariant: every call runs
//! within its deadline.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::lake_server::Lake;
use tonic::{Request, Response, Status, Streaming};

use crate::access;
use crate::answer::{self, Messages};
use crate::calls::Calls;
use crate::deadline::{self, within};

/// The calls. Each brings the node that it was let in to.
#[derive(Debug, Clone)]
pub(crate) struct Service;

/// What a call answers.
type Answer<T> = Result<Response<T>, Status>;

/// Returns what a call may ask, and how long it may take.
fn admitted<T>(request: &Request<T>) -> Result<(Calls, Duration), Status> {
    let node = access::admitted(request.extensions())?;
    Ok((Calls::new(node), deadline::of(request.metadata())))
}

#[tonic::async_trait]
impl Lake for Service {
    async fn open_session(
        &self,
        request: Request<v1::OpenSessionRequest>,
    ) -> Answer<v1::OpenSessionResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.open_session(request.into_inner())).await
    }

    async fn register(
        &self,
        request: Request<v1::RegisterRequest>,
    ) -> Answer<v1::RegisterResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.register(request.into_inner())).await
    }

    async fn evolve(&self, request: Request<v1::EvolveRequest>) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.evolve(request.into_inner())).await
    }

    async fn append(
        &self,
        request: Request<Streaming<v1::AppendRequest>>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        Box::pin(within(limit, calls.append(request.into_inner()))).await
    }

    async fn tombstone(
        &self,
        request: Request<Streaming<v1::TombstoneRequest>>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        Box::pin(within(limit, calls.tombstone(request.into_inner()))).await
    }

    async fn seal(&self, request: Request<v1::DatasetRequest>) -> Answer<v1::SealResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.seal(request.into_inner())).await
    }

    async fn compact(&self, request: Request<v1::DatasetRequest>) -> Answer<v1::CompactResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.compact(request.into_inner())).await
    }

    async fn expire(&self, request: Request<v1::ExpireRequest>) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.expire(request.into_inner())).await
    }

    async fn drop(&self, request: Request<v1::DatasetRequest>) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.drop(request.into_inner())).await
    }

    async fn list_datasets(
        &self,
        request: Request<v1::ListDatasetsRequest>,
    ) -> Answer<v1::ListDatasetsResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.list_datasets(request.into_inner())).await
    }

    async fn get_dataset(&self, request: Request<v1::GetDatasetRequest>) -> Answer<v1::Dataset> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.get_dataset(request.into_inner())).await
    }

    type QueryStream = Messages;

    async fn query(&self, request: Request<v1::QueryRequest>) -> Answer<Messages> {
        let (calls, limit) = admitted(&request)?;
        let query = async {
            let answer = calls.query(request.into_inner(), limit).await?;
            answer::messages(answer)
        };
        within(limit, query).await
    }

    async fn execute(&self, request: Request<v1::ExecuteRequest>) -> Answer<v1::ExecuteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.execute(request.into_inner())).await
    }

    async fn log(&self, request: Request<v1::LogRequest>) -> Answer<v1::LogResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.log(request.into_inner())).await
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> Answer<v1::StatusResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.status()).await
    }

    async fn verify(&self, request: Request<v1::VerifyRequest>) -> Answer<v1::VerifyResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.verify()).await
    }

    async fn list_members(
        &self,
        request: Request<v1::ListMembersRequest>,
    ) -> Answer<v1::ListMembersResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, async { Ok(calls.list_members().await) }).await
    }

    async fn reinstall(
        &self,
        request: Request<v1::ReinstallRequest>,
    ) -> Answer<v1::ReinstallResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.reinstall()).await
    }

    async fn list_users(
        &self,
        request: Request<v1::ListUsersRequest>,
    ) -> Answer<v1::ListUsersResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, async { calls.list_users() }).await
    }

    async fn change_access(
        &self,
        request: Request<v1::ChangeAccessRequest>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.change_access(request.into_inner())).await
    }

    async fn list_buckets(
        &self,
        request: Request<v1::ListBucketsRequest>,
    ) -> Answer<v1::ListBucketsResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.list_buckets()).await
    }

    async fn put_bucket(
        &self,
        request: Request<v1::PutBucketRequest>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.put_bucket(request.into_inner())).await
    }

    async fn drop_bucket(
        &self,
        request: Request<v1::DropBucketRequest>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.drop_bucket(request.into_inner())).await
    }

    async fn set_rescue(
        &self,
        request: Request<v1::SetRescueRequest>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.set_rescue(request.into_inner())).await
    }

    async fn move_dataset(
        &self,
        request: Request<v1::MoveDatasetRequest>,
    ) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.move_dataset(request.into_inner())).await
    }

    async fn put_view(&self, request: Request<v1::PutViewRequest>) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.put_view(request.into_inner())).await
    }

    async fn drop_view(&self, request: Request<v1::DropViewRequest>) -> Answer<v1::WriteResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.drop_view(request.into_inner())).await
    }

    async fn list_views(
        &self,
        request: Request<v1::ListViewsRequest>,
    ) -> Answer<v1::ListViewsResponse> {
        let (calls, limit) = admitted(&request)?;
        within(limit, calls.list_views()).await
    }

    async fn change_members(
        &self,
        request: Request<v1::ChangeMembersRequest>,
    ) -> Answer<v1::ChangeMembersResponse> {
        let (calls, limit) = admitted(&request)?;
        Box::pin(within(limit, calls.change_members(request.into_inner()))).await
    }
}
