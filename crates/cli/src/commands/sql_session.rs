//! Runs the statements of a script or of the shell, alone or in a transaction, and prints their
//! results.

use alluvium_engine::{Caller, Class, Control, is_change, statements};
use alluvium_proto::v1;
use alluvium_proto::v1::admin_client::AdminClient;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_proto::v1::statement_response::Part;
use alluvium_server::Calls;
use alluvium_server::convert::caller_to;
use alluvium_server::limits::DEADLINE_MAX;
use alluvium_types::ErrorKind;
use arrow::ipc::reader::StreamReader;
use futures::channel::mpsc;
use futures::stream::BoxStream;
use futures::{SinkExt as _, StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;
use tonic::Status;

use crate::args::Condition;
use crate::backend::{Backend, ReadPoint};
use crate::config::Settings;
use crate::failure::Failure;
use crate::output::{Format, Layout, QueryResult, print_laid_out, print_record};

pub(super) struct Session<'a> {
    pub(super) backend: &'a Backend,
    pub(super) format: Format,
    pub(super) layout: Layout,
    pub(super) at: ReadPoint,
    caller: Caller,
    state: State,
}

enum State {
    Autocommit,
    Open(Transaction),
    /// The call was interrupted, which rolled the transaction back. Its remaining statements must
    /// not run on their own.
    Lost,
}

struct Transaction {
    requests: mpsc::Sender<v1::StatementRequest>,
    responses: BoxStream<'static, Result<v1::StatementResponse, Status>>,
}

impl<'a> Session<'a> {
    pub(super) fn new(backend: &'a Backend, settings: &Settings, at: ReadPoint) -> Self {
        let caller = super::caller(settings, Condition::default());
        Self {
            backend,
            format: settings.output,
            layout: Layout::Columns,
            at,
            caller,
            state: State::Autocommit,
        }
    }

    pub(super) fn in_transaction(&self) -> bool {
        !matches!(self.state, State::Autocommit)
    }

    /// Runs one statement. Returns the index, and the rows returned or affected.
    pub(super) async fn run(&mut self, text: &str) -> Result<(u64, u64), Failure> {
        let class = statements(text).ok().and_then(|mut it| it.pop()).map(|it| it.1);
        let what = if let Some(Class::Session(control)) = class { Some(control) } else { None };
        let (commits, rolls_back) =
            (what == Some(Control::Commit), what == Some(Control::Rollback));
        let request = v1::StatementRequest {
            caller: Some(caller_to(&self.caller)),
            sql: text.to_owned(),
            ..Default::default()
        };
        if !self.in_transaction() && !matches!(what, Some(Control::Begin(_))) {
            if commits || rolls_back {
                return Err(Failure::of_kind(
                    ErrorKind::InvalidArgument,
                    "no transaction is in progress".to_owned(),
                    None,
                ));
            }
            return self
                .autocommit(v1::ExecuteRequest { caller: request.caller, sql: request.sql })
                .await;
        }
        // The state if this future fails or is dropped.
        let interrupted = if commits || rolls_back { State::Autocommit } else { State::Lost };
        let rolled_back = || {
            Failure::of_kind(
                ErrorKind::Precondition,
                "the transaction has failed, and was rolled back".to_owned(),
                None,
            )
        };
        let mut transaction = match std::mem::replace(&mut self.state, interrupted) {
            State::Autocommit => self.open().await?,
            State::Open(transaction) => transaction,
            State::Lost if rolls_back => return Ok((0, 0)),
            State::Lost if commits => return Err(rolled_back()),
            State::Lost => return Err(rolled_back().with_hint("run ROLLBACK")),
        };
        let failure =
            |status| if commits { Failure::from(status) } else { Failure::from(status).of_read() };
        let outcome = transaction.send(request).await.map_err(failure)?;
        if self.in_transaction() {
            self.state = State::Open(transaction);
        }
        match outcome.map_err(failure)? {
            done if commits && done.statement != "COMMIT" => Err(rolled_back()),
            done => self.print(done).await,
        }
    }

    async fn autocommit(&self, request: v1::ExecuteRequest) -> Result<(u64, u64), Failure> {
        if !is_change(&request.sql) {
            let result = self.backend.sql(&request.sql, self.at).await?;
            return Ok((result.index, print_laid_out(self.format, self.layout, result).await?));
        }
        if self.at.as_of.is_some() {
            return Err(Failure::usage(
                "--as-of cannot be used with a statement that changes data",
            ));
        }
        self.print(self.backend.write(request, Calls::execute, LakeClient::execute).await?).await
    }

    async fn open(&self) -> Result<Transaction, Failure> {
        if self.at != ReadPoint::default() {
            return Err(Failure::usage("--as-of and --local cannot be used with a transaction"));
        }
        let (requests, sent) = mpsc::channel(1);
        let responses = match self.backend {
            Backend::Embedded(node) => {
                let calls = Calls::new(node.clone());
                Calls::run_statements(
                    sent.map(move |it| Ok((calls.clone(), it))).boxed(),
                    DEADLINE_MAX,
                )
            }
            Backend::Remote(server) => server
                .call_admin(sent, AdminClient::run_statements)
                .await
                .map_err(Failure::of_call(server))
                .map_err(Failure::of_read)?
                .boxed(),
        };
        Ok(Transaction { requests, responses })
    }

    async fn print(&self, done: v1::ExecuteResponse) -> Result<(u64, u64), Failure> {
        let v1::ExecuteResponse { statement, count, index, arrow_stream } = done;
        if arrow_stream.is_empty() {
            print_record(
                self.format,
                &vec![
                    ("statement", json!(statement)),
                    ("count", json!(count)),
                    ("index", json!(index)),
                ],
            )?;
            return Ok((index, count));
        }
        let reader = StreamReader::try_new(std::io::Cursor::new(arrow_stream), None)?;
        let result = QueryResult {
            index,
            schema: reader.schema(),
            batches: stream::iter(reader).err_into().boxed(),
        };
        Ok((index, print_laid_out(self.format, self.layout, result).await?))
    }
}

impl Transaction {
    /// Returns the outcome of a statement with all its rows, or fails if the call has ended.
    async fn send(
        &mut self,
        request: v1::StatementRequest,
    ) -> Result<Result<v1::ExecuteResponse, Status>, Status> {
        // The responses have the reason why the call has ended.
        drop(self.requests.feed(request).await);
        let (mut read_at, mut rows) = (None, Vec::new());
        loop {
            match self.responses.try_next().await?.and_then(|it| it.part) {
                Some(Part::Rows(part)) => {
                    read_at = read_at.or(part.index);
                    rows.extend_from_slice(&part.arrow_stream);
                }
                Some(Part::Done(done)) => {
                    return Ok(Ok(match read_at {
                        Some(index) => {
                            v1::ExecuteResponse { index, arrow_stream: rows.into(), ..done }
                        }
                        None => done,
                    }));
                }
                Some(Part::Error(it)) => {
                    return Ok(Err(Status::with_details(it.code.into(), it.message, it.details)));
                }
                Some(Part::IsWrite(_)) | None => {
                    return Err(Status::unavailable("the server has ended the transaction"));
                }
            }
        }
    }
}
