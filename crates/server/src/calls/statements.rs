//! `Admin.RunStatements`: statements with parameters, and transactions that end with the call.

use std::time::Duration;

use alluvium_engine::{
    Class, Control, Error, Isolation, Modes, QueryStream, Savepoint, Statement, Transaction,
    statements,
};
use alluvium_proto::v1;
use alluvium_proto::v1::statement_response::Part;
use alluvium_types::ErrorKind;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use tonic::Status;

use super::Calls;
use super::frames::StatementFrames;
use crate::answer::{self, Answer, Messages};
use crate::calls::invalid;
use crate::deadline::until;
use crate::failures::{SQLSTATE, status, with_remark};
use crate::{convert, parameters, replies, returned};

const IDLE_MAX: Duration = Duration::from_secs(15 * 60);
const NO_TRANSACTION: &str = "no transaction is in progress";
const NEEDS_SESSION: &str = "cursors, COPY and SET need the PostgreSQL protocol";
const READ_OPTIONS: &str = "as_of and local apply only to a query outside a transaction";

/// Statements, each with the privileges that its client has now.
type Requests = BoxStream<'static, Result<(Calls, v1::StatementRequest), Status>>;

#[derive(Default)]
struct Block {
    transaction: Option<Transaction>,
    is_read_only: bool,
    has_failed: bool,
    savepoints: Vec<(String, Savepoint)>,
    /// The rest of a query's result.
    rows: Option<Messages>,
}

impl Calls {
    /// Runs statements as the result is read. Each may take `limit`.
    pub fn run_statements(
        requests: Requests,
        limit: Duration,
    ) -> BoxStream<'static, Result<v1::StatementResponse, Status>> {
        let responses = stream::try_unfold(
            (Block::default(), requests),
            move |(mut block, mut requests)| async move {
                let part = if block.rows.is_some() {
                    block.next_rows().await
                } else {
                    let Some((calls, request)) = block.next_statement(&mut requests).await? else {
                        return Ok(None);
                    };
                    until(limit, block.run(&calls, request, limit).boxed()).await
                };
                let part = part.unwrap_or_else(|error| {
                    (block.has_failed, block.rows) = (true, None);
                    Part::Error(v1::StatementError {
                        code: error.code().into(),
                        message: error.message().to_owned(),
                        details: error.details().to_vec().into(),
                    })
                });
                Ok(Some((v1::StatementResponse { part: Some(part) }, (block, requests))))
            },
        );
        responses.boxed()
    }
}

impl Block {
    /// Waits for the next statement. Its calls have the frames that came before it.
    async fn next_statement(
        &mut self,
        requests: &mut Requests,
    ) -> Result<Option<(Calls, v1::StatementRequest)>, Status> {
        let idle =
            |_| status(ErrorKind::Precondition, "the transaction was idle for 15 minutes", None);
        let mut frames: Option<Box<StatementFrames>> = None;
        while let Some((calls, mut request)) =
            tokio::time::timeout(IDLE_MAX, requests.try_next()).await.map_err(idle)??
        {
            let Some(rows) = request.frame.take() else {
                let Some(frames) = frames else { return Ok(Some((calls, request))) };
                // It could begin a transaction, which would keep them.
                request.no_transaction_control = true;
                return Ok(Some((calls.with_frames(*frames)?, request)));
            };
            if self.transaction.is_some() {
                return Err(invalid("a statement in a transaction cannot have frames"));
            }
            Box::pin(calls.add_frame(&mut frames, rows)).await?;
        }
        Ok(None)
    }

    /// Runs a statement outside a transaction.
    async fn autocommit(
        &mut self,
        calls: &Calls,
        (what, sql): (&Class, &Statement),
        request: v1::StatementRequest,
        limit: Duration,
    ) -> Result<Part, Status> {
        match what {
            Class::Query | Class::Session(Control::Show { .. }) => {
                let query =
                    Box::pin(calls.node.query(sql, calls.read_options(request.read, limit)?)).await;
                self.first_rows(calls, query).await
            }
            _ if request.read.is_some() => Err(invalid(READ_OPTIONS)),
            Class::Change if request.queries_only => Ok(Part::IsWrite(true)),
            Class::Change => {
                let caller = convert::caller_from(request.caller);
                let executed =
                    Box::pin(calls.node.execute_prepared(&caller, sql, returned::check)).await;
                Ok(Part::Done(replies::executed(&calls.done(&caller, executed).await?)))
            }
            Class::Session(Control::Begin(modes)) => {
                self.begin(calls, modes, request.caller).await?;
                Ok(done("BEGIN", calls.node.applied().0))
            }
            Class::Session(
                Control::Commit
                | Control::Rollback
                | Control::RollbackTo(_)
                | Control::Savepoint(_)
                | Control::Release(_),
            ) => Err(invalid(NO_TRANSACTION)),
            Class::Session(_) => Err(invalid(NEEDS_SESSION)),
        }
    }

    async fn begin(
        &mut self,
        calls: &Calls,
        modes: &Modes,
        caller: Option<v1::Caller>,
    ) -> Result<(), Status> {
        let isolation = if modes.is_serializable == Some(true) {
            Isolation::Serializable
        } else {
            Isolation::Snapshot
        };
        let begun = calls
            .node
            .begin(convert::caller_from(caller), isolation)
            .await
            .map_err(|error| calls.failed(&error))?;
        *self = Self {
            transaction: Some(begun.naming_conflicts()),
            is_read_only: modes.is_read_only == Some(true),
            ..Self::default()
        };
        Ok(())
    }

    async fn first_rows(
        &mut self,
        calls: &Calls,
        query: Result<QueryStream, Error>,
    ) -> Result<Part, Status> {
        let query = query.map_err(|error| calls.failed(&error))?;
        self.rows = Some(answer::messages(Answer::new(calls.node.clone(), query))?);
        self.next_rows().await
    }

    async fn append(&mut self, calls: &Calls, rows: v1::AppendedRows) -> Result<Part, Status> {
        match &mut self.transaction {
            None => Err(invalid(NO_TRANSACTION)),
            Some(_) if self.has_failed => Err(failed_before()),
            Some(_) if self.is_read_only => Err(read_only()),
            Some(transaction) => {
                transaction.act_as(&calls.node);
                calls.append_frame(transaction, rows).await.map(Part::Done)
            }
        }
    }

    async fn next_rows(&mut self) -> Result<Part, Status> {
        let rows = self.rows.as_mut().expect("a query is running").try_next().await?;
        self.rows.take_if(|_| rows.is_none());
        Ok(rows.map_or_else(|| done("SELECT", 0), Part::Rows))
    }

    async fn run(
        &mut self,
        calls: &Calls,
        request: v1::StatementRequest,
        limit: Duration,
    ) -> Result<Part, Status> {
        if let Some(rows) = request.append {
            return Box::pin(self.append(calls, rows)).await;
        }
        let script = statements(&request.sql).map_err(|error| calls.failed(&error.into()))?;
        let [(statement, what)] = script.as_slice() else {
            return Err(invalid(&format!("expected one statement, found {}", script.len())));
        };
        if request.no_transaction_control
            && matches!(
                what,
                Class::Session(Control::Begin(_) | Control::Commit | Control::Rollback)
            )
        {
            return Err(invalid("use the client's transaction(), commit() and rollback() methods"));
        }
        let sql = &parameters::bound(statement.clone(), &request.parameters)?;
        match self.transaction {
            None => Box::pin(self.autocommit(calls, (what, sql), request, limit)).await,
            Some(_) if request.read.is_some() => Err(invalid(READ_OPTIONS)),
            Some(_) => Box::pin(self.in_transaction(calls, (what, sql), limit)).await,
        }
    }

    async fn in_transaction(
        &mut self,
        calls: &Calls,
        (what, sql): (&Class, &Statement),
        limit: Duration,
    ) -> Result<Part, Status> {
        let (failed, index) = (|error: Error| calls.failed(&error), calls.node.applied().0);
        let transaction = self.transaction.as_mut().expect("one is in progress");
        transaction.act_as(&calls.node);
        let position = |name: &String| {
            self.savepoints
                .iter()
                .rposition(|it| it.0 == *name)
                .ok_or_else(|| invalid(&format!("savepoint {name:?} does not exist")))
        };
        match what {
            Class::Session(end @ (Control::Commit | Control::Rollback)) => match self
                .transaction
                .take()
                .filter(|_| *end == Control::Commit && !self.has_failed)
            {
                Some(open) => Ok(done("COMMIT", Box::pin(open.commit()).await.map_err(failed)?.0)),
                None => Ok(done("ROLLBACK", index)),
            },
            Class::Session(Control::RollbackTo(name)) => {
                let at = position(name)?;
                transaction.go_back(self.savepoints[at].1.clone());
                self.savepoints.truncate(at + 1);
                self.has_failed = false;
                Ok(done("ROLLBACK", index))
            }
            _ if self.has_failed => Err(failed_before()),
            Class::Session(Control::Savepoint(name)) => {
                self.savepoints.push((name.clone(), transaction.save()));
                Ok(done("SAVEPOINT", index))
            }
            Class::Session(Control::Release(name)) => {
                self.savepoints.truncate(position(name)?);
                Ok(done("RELEASE", index))
            }
            Class::Change if self.is_read_only => Err(read_only()),
            Class::Change => {
                let executed = Box::pin(transaction.execute_prepared(sql)).await.map_err(failed)?;
                executed.rows.iter().try_for_each(returned::check).map_err(failed)?;
                Ok(Part::Done(replies::executed(&executed)))
            }
            Class::Query | Class::Session(Control::Show { .. }) => {
                let query =
                    Box::pin(transaction.query(sql, calls.read_options(None, limit)?)).await;
                self.first_rows(calls, query).await
            }
            Class::Session(Control::Begin(_)) => {
                Err(invalid("a transaction is already in progress"))
            }
            Class::Session(_) => Err(invalid(NEEDS_SESSION)),
        }
    }
}

fn done(statement: &str, index: u64) -> Part {
    Part::Done(v1::ExecuteResponse {
        statement: statement.to_owned(),
        index,
        ..v1::ExecuteResponse::default()
    })
}

fn failed_before() -> Status {
    with_remark(&invalid("the transaction has failed; run ROLLBACK"), SQLSTATE, "25P02")
}

fn read_only() -> Status {
    with_remark(&invalid("cannot write in a read-only transaction"), SQLSTATE, "25006")
}
