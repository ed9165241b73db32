//! A connection to one node, without failover, retries or a session.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_proto::v1::admin_client::AdminClient;
use alluvium_proto::v1::lake_client::LakeClient;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::transport::{Certificate, Channel};
use tonic::{Request, Response, Status};

use crate::answer::{QueryStream, start_query, start_result};
use crate::call::{Attempt, AttemptError, Bearer, bearer};
use crate::command::{self, Keys};
use crate::error::Error;
use crate::limits::{ANSWER_BYTES_MAX, FOREVER};
use crate::nodes::endpoint_of;
use crate::options::Options;
use crate::rows::{BatchStream, encoded};

/// Longer than that of a `Client`, which has other nodes to try.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection to exactly one node, for administration tools and for RPCs that [`crate::Client`]
/// does not wrap.
///
/// Each call is sent once, with the token and a deadline. Sessions and retries are up to the
/// caller; [`crate::verdict::diagnose`] reports whether a failed write may have taken effect.
#[derive(Debug, Clone)]
pub struct Connection {
    lake: LakeClient<Channel>,
    admin: AdminClient<Channel>,
    url: String,
    bearer: Option<Bearer>,
    limit: Duration,
    branch: Option<tonic::metadata::AsciiMetadataValue>,
}

impl Connection {
    /// Prepares a connection, which is established by the first call and again after a failure.
    /// Uses the `token`, `authority` and `limit` of `options`. Requires a tokio runtime.
    ///
    /// # Errors
    /// [`Error::Token`], [`Error::Endpoint`] or [`Error::Authority`].
    pub fn open(url: &str, options: &Options) -> Result<Self, Error> {
        let bearer = bearer(options.token.as_deref())?;
        let authority = options.authority.as_ref().map(Certificate::from_pem);
        let endpoint = endpoint_of(url, authority.as_ref())?.connect_timeout(CONNECT_TIMEOUT);
        let channel = endpoint.connect_lazy();
        let lake = LakeClient::new(channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX);
        let admin = AdminClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX);
        Ok(Self {
            lake,
            admin,
            url: url.to_owned(),
            bearer,
            limit: options.limit.min(FOREVER),
            branch: None,
        })
    }

    /// Returns a connection whose calls work on a branch; `None` if no header can have that name.
    /// A server of a version without branches ignores it.
    #[must_use]
    pub fn on_branch(self, name: &str) -> Option<Self> {
        Some(Self { branch: Some(name.parse().ok()?), ..self })
    }

    /// Returns the URL of the node.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Calls a unary RPC: `connection.call(request, LakeClient::seal)`.
    ///
    /// # Errors
    /// [`AttemptError::Status`].
    pub async fn call<M, T>(
        &self,
        message: M,
        rpc: impl AsyncFnOnce(&mut LakeClient<Channel>, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, AttemptError> {
        let attempt = self.attempt();
        attempt.answer(rpc(&mut self.lake.clone(), attempt.request(message))).await
    }

    /// Calls an RPC of the `Admin` service: `connection.call_admin(request, AdminClient::list_log)`.
    /// For a streaming RPC, the deadline covers only the start of the stream.
    ///
    /// # Errors
    /// [`AttemptError::Status`].
    pub async fn call_admin<M, T>(
        &self,
        message: M,
        rpc: impl AsyncFnOnce(&mut AdminClient<Channel>, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, AttemptError> {
        let attempt = self.attempt();
        attempt.answer(rpc(&mut self.admin.clone(), attempt.request(message))).await
    }

    /// Starts a query and waits for its index and schema. The deadline covers the last row.
    ///
    /// # Errors
    /// [`AttemptError::Status`] or [`AttemptError::Malformed`].
    pub async fn query(&self, request: v1::QueryRequest) -> Result<QueryStream, AttemptError> {
        start_query(self.attempt(), request).await
    }

    /// Starts a vector, full-text or hybrid search, and waits for its index and schema.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn search(&self, request: v1::SearchRequest) -> Result<QueryStream, AttemptError> {
        let attempt = self.attempt();
        let request = attempt.streaming_request(request);
        start_result(attempt, self.lake.clone().search(request)).await
    }

    /// Fetches the rows with an ID. Fails with `NOT_FOUND` if there is none.
    ///
    /// # Errors
    /// As [`Connection::query`].
    pub async fn get_document(
        &self,
        request: v1::GetDocumentRequest,
    ) -> Result<QueryStream, AttemptError> {
        let attempt = self.attempt();
        let request = attempt.streaming_request(request);
        start_result(attempt, self.lake.clone().get_document(request)).await
    }

    /// Appends or upserts rows atomically, encoding one batch at a time.
    ///
    /// # Errors
    /// [`AttemptError::Status`]; [`AttemptError::Rows`] with the error of `batches`, or with an
    /// [`Error`] for a row that cannot be encoded.
    pub async fn append(
        &self,
        target: v1::AppendTarget,
        batches: BatchStream,
    ) -> Result<v1::WriteResponse, AttemptError> {
        let (failed, failure) = oneshot::channel();
        command::append(self.attempt(), target, encoded(batches, failed), failure).await
    }

    /// Appends, upserts or replaces rows atomically, and records their lineage.
    ///
    /// # Errors
    /// As [`Connection::append`].
    pub async fn load(
        &self,
        target: v1::LoadTarget,
        batches: BatchStream,
    ) -> Result<v1::LoadResponse, AttemptError> {
        let (failed, failure) = oneshot::channel();
        command::load(self.attempt(), target, encoded(batches, failed), failure).await
    }

    /// As [`Connection::load`], for several tables that may be new.
    ///
    /// # Errors
    /// As [`Connection::append`].
    pub async fn load_tables(
        &self,
        tables: Vec<(v1::LoadTable, BatchStream)>,
    ) -> Result<v1::LoadResponse, AttemptError> {
        command::load_tables(self.attempt(), tables).await
    }

    /// Deletes rows by key, or counts them in a dry run. `keys` overrides `target.predicate`.
    ///
    /// # Errors
    /// As [`Connection::append`].
    pub async fn tombstone(
        &self,
        target: v1::TombstoneTarget,
        keys: Keys,
    ) -> Result<v1::WriteResponse, AttemptError> {
        let (predicate, parts) =
            keys.into_parts().map_err(|error| AttemptError::Rows(error.into()))?;
        command::tombstone(&self.attempt(), v1::TombstoneTarget { predicate, ..target }, parts)
            .await
    }

    fn attempt(&self) -> Attempt {
        let Self { lake, url, bearer, limit, branch, .. } = self.clone();
        let end = Instant::now() + limit;
        Attempt {
            branch,
            lake,
            pipeline: std::sync::Arc::default(),
            url,
            end,
            call_end: end,
            bearer,
        }
    }
}
