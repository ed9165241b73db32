//! The gRPC service `alluvium.v1.Admin`, for the console, `alluvium top` and the debug bundle.

use std::sync::Arc;

use alluvium_proto::v1;
use alluvium_proto::v1::admin_server::Admin;
use alluvium_stdx::boxed_impl;
use futures::StreamExt as _;
use futures::future::{BoxFuture, Shared};
use futures::stream::{self, BoxStream};
use tonic::{Request, Response, Status};

use self::samples::Samples;
use crate::access::{Gate, Needs};
use crate::calls::Calls;
use crate::deadline::within;
use crate::service::admitted;

pub(crate) mod samples;
mod watch;

/// The path of the streaming status RPC.
pub(crate) const WATCH_STATUS: &str = "/alluvium.v1.Admin/WatchStatus";

/// The service. Only the long-lived streams use its state.
#[derive(Debug, Clone)]
pub(crate) struct AdminService {
    pub(crate) gate: Gate,
    pub(crate) samples: Arc<Samples>,
    pub(crate) shutdown: Shared<BoxFuture<'static, ()>>,
}

type Messages<T> = BoxStream<'static, Result<T, Status>>;

boxed_impl!(
    /// The RPCs of the console.
    impl Admin for AdminService {
        type WatchStatusStream = Messages<v1::LiveStatus>;
        type RunSqlStream = Messages<v1::SqlResult>;
        type RunStatementsStream = Messages<v1::StatementResponse>;

        async fn run_statements(
            &self,
            request: Request<tonic::Streaming<v1::StatementRequest>>,
        ) -> Result<Response<Messages<v1::StatementResponse>>, Status> {
            let ((_, limit), (metadata, _, requests)) = (admitted(&request)?, request.into_parts());
            let (gate, headers) = (self.gate.clone(), metadata.into_headers());
            // Credentials and privileges may change while the transaction is open.
            let requests = requests.take_until(self.shutdown.clone()).then(move |request| {
                let (gate, headers) = (gate.clone(), headers.clone());
                async move { Ok((Calls::new(gate.admit(Needs::User, &headers).await?), request?)) }
            });
            Ok(Response::new(Calls::run_statements(requests.boxed(), limit)))
        }

        async fn watch_status(
            &self,
            request: Request<v1::WatchStatusRequest>,
        ) -> Result<Response<Messages<v1::LiveStatus>>, Status> {
            let headers = request.into_parts().0.into_headers();
            let watch = watch::Watch::new(self.gate.clone(), headers, Arc::clone(&self.samples));
            let messages =
                stream::try_unfold(watch, async |mut watch| Ok(Some((watch.next().await?, watch))));
            // An open stream would hold up a graceful shutdown.
            Ok(Response::new(messages.take_until(self.shutdown.clone()).boxed()))
        }

        async fn list_tables(
            &self,
            request: Request<v1::ListTablesRequest>,
        ) -> Result<Response<v1::ListTablesResponse>, Status> {
            let (calls, limit) = admitted(&request)?;
            within(limit, calls.list_tables(request.into_inner())).await
        }

        async fn describe_table(
            &self,
            request: Request<v1::DescribeTableRequest>,
        ) -> Result<Response<v1::DescribeTableResponse>, Status> {
            let (calls, limit) = admitted(&request)?;
            within(limit, calls.describe_table(request.into_inner())).await
        }

        async fn list_log(
            &self,
            request: Request<v1::ListLogRequest>,
        ) -> Result<Response<v1::ListLogResponse>, Status> {
            let (calls, limit) = admitted(&request)?;
            within(limit, calls.list_log(request.into_inner())).await
        }

        async fn run_sql(
            &self,
            request: Request<v1::RunSqlRequest>,
        ) -> Result<Response<Messages<v1::SqlResult>>, Status> {
            let (calls, limit) = admitted(&request)?;
            calls.run_script(request.into_inner(), limit).map(Response::new)
        }

        async fn list_backups(
            &self,
            request: Request<v1::ListBackupsRequest>,
        ) -> Result<Response<v1::ListBackupsResponse>, Status> {
            let (calls, limit) = admitted(&request)?;
            within(limit, calls.list_backups(request.into_inner())).await
        }

        async fn get_diagnostics(
            &self,
            request: Request<v1::GetDiagnosticsRequest>,
        ) -> Result<Response<v1::Diagnostics>, Status> {
            let (calls, limit) = admitted(&request)?;
            within(limit, calls.diagnostics()).await
        }
    }
);
