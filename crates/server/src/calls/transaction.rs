//! `Admin.RunTransaction`: a transaction that lasts as long as its call.

use std::time::Duration;

use alluvium_engine::{Control, Error, Isolation, Savepoint, Spoken, Transaction, statements};
use alluvium_proto::v1;
use alluvium_proto::v1::transaction_response::Part;
use alluvium_types::ErrorKind;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use tonic::Status;

use super::Calls;
use crate::answer::{self, Answer, Messages};
use crate::calls::invalid;
use crate::deadline::until;
use crate::failures::status;
use crate::{convert, replies, returned};

const IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// Statements, each with the privileges that its client has now.
type Requests = BoxStream<'static, Result<(Calls, v1::ExecuteRequest), Status>>;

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
    /// Runs the statements of a transaction as the result is read. Each may take `limit`.
    #[must_use]
    pub fn run_transaction(
        requests: Requests,
        limit: Duration,
    ) -> BoxStream<'static, Result<v1::TransactionResponse, Status>> {
        let responses = stream::try_unfold(
            (Block::default(), requests),
            move |(mut block, mut requests)| async move {
                let part = if block.rows.is_some() {
                    block.next_rows().await
                } else {
                    let idle = |_| {
                        status(
                            ErrorKind::Precondition,
                            "the transaction was idle for 15 minutes",
                            None,
                        )
                    };
                    let Some((calls, request)) =
                        tokio::time::timeout(IDLE_MAX, requests.try_next())
                            .await
                            .map_err(idle)??
                    else {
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
                Ok(Some((v1::TransactionResponse { part: Some(part) }, (block, requests))))
            },
        );
        responses.boxed()
    }
}

impl Block {
    async fn begin(
        &mut self,
        calls: &Calls,
        what: &Control,
        caller: Option<v1::Caller>,
    ) -> Result<(), Status> {
        let Control::Begin(modes) = what else {
            return Err(invalid("no transaction is in progress"));
        };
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

    async fn next_rows(&mut self) -> Result<Part, Status> {
        let rows = self.rows.as_mut().expect("a query is running").try_next().await?;
        self.rows.take_if(|_| rows.is_none());
        Ok(rows.map_or_else(|| done("SELECT", 0), Part::Rows))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other statements need a session")]
    async fn run(
        &mut self,
        calls: &Calls,
        request: v1::ExecuteRequest,
        limit: Duration,
    ) -> Result<Part, Status> {
        let (failed, index) = (|error: Error| calls.failed(&error), calls.node.applied().0);
        let script = statements(&request.sql).map_err(|error| failed(error.into()))?;
        let [Spoken { text, what }] = script.as_slice() else {
            return Err(invalid("a request of a transaction has one statement"));
        };
        let Some(transaction) = &mut self.transaction else {
            self.begin(calls, what, request.caller).await?;
            return Ok(done("BEGIN", index));
        };
        transaction.act_as(&calls.node);
        let position = |name: &String| {
            self.savepoints
                .iter()
                .rposition(|it| it.0 == *name)
                .ok_or_else(|| invalid(&format!("savepoint {name:?} does not exist")))
        };
        match what {
            Control::Commit | Control::Rollback => match self
                .transaction
                .take()
                .filter(|_| *what == Control::Commit && !self.has_failed)
            {
                Some(open) => Ok(done("COMMIT", Box::pin(open.commit()).await.map_err(failed)?.0)),
                None => Ok(done("ROLLBACK", index)),
            },
            Control::RollbackTo(name) => {
                let at = position(name)?;
                transaction.go_back(self.savepoints[at].1.clone());
                self.savepoints.truncate(at + 1);
                self.has_failed = false;
                Ok(done("ROLLBACK", index))
            }
            _ if self.has_failed => Err(invalid("the transaction has failed; run ROLLBACK")),
            Control::Savepoint(name) => {
                self.savepoints.push((name.clone(), transaction.save()));
                Ok(done("SAVEPOINT", index))
            }
            Control::Release(name) => {
                self.savepoints.truncate(position(name)?);
                Ok(done("RELEASE", index))
            }
            Control::Change if self.is_read_only => {
                Err(invalid("cannot write in a read-only transaction"))
            }
            Control::Change => {
                let executed = Box::pin(transaction.execute(text)).await.map_err(failed)?;
                executed.rows.iter().try_for_each(returned::check).map_err(failed)?;
                Ok(Part::Done(replies::executed(&executed)))
            }
            Control::Question | Control::Show { .. } => {
                let options = calls.sql_options(&v1::QueryRequest::default(), limit)?;
                let query = Box::pin(transaction.sql(text, options)).await.map_err(failed)?;
                self.rows = Some(answer::messages(Answer::new(calls.node.clone(), query))?);
                self.next_rows().await
            }
            Control::Begin(_) => Err(invalid("a transaction is already in progress")),
            _ => Err(invalid("cursors, COPY and SET need the PostgreSQL protocol")),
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
