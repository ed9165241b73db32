//! Reads (queries, the catalog, the log, node status) and membership changes. A failed read is
//! never ambiguous.

use std::time::Duration;

use alluvium_proto::v1;
use alluvium_types::LogIndex;
use futures::FutureExt;
use futures::future::join_all;
use tokio::time::Instant;

use crate::answer::{Collected, Rowset, start_query};
use crate::answers::Written;
use crate::call::{Attempt, AttemptError, Call, CallFailure};
use crate::client::Client;
use crate::command;
use crate::error::Error;
use crate::nodes::Routing;
use crate::options::{Level, QueryOptions};
use crate::retry::Repeat;

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a running node as a learner.
    AddLearner {
        /// Its node ID; `None` for the next free one.
        node: Option<u64>,
        /// Its peer address, `HOST:PORT`.
        address: String,
    },
    /// Makes learners that have caught up voters.
    Promote(Vec<u64>),
    /// Removes nodes, dead or alive.
    Remove(Vec<u64>),
    /// Transfers leadership to a voter.
    TransferLeader(u64),
}

impl Client {
    /// Runs a query at one log index and streams its result. It is retried, on other nodes too,
    /// until the schema arrives; a later failure is an item of the stream.
    ///
    /// # Errors
    /// [`Error::Refused`] for an invalid query; [`Error::Unavailable`] if no node responds in time.
    pub async fn query(&self, sql: &str, options: QueryOptions) -> Result<Rowset, Error> {
        let (call, message) = self.query_call(sql, options);
        let message = &message;
        let started = self.shared().run(&call, |to| start_query(to, message.clone())).boxed().await;
        let stream = started.map_err(read_failure)?;
        self.shared().saw(stream.index);
        Ok(stream.into_rowset())
    }

    /// Runs a query and collects its result. A truncated result is retried.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn query_all(&self, sql: &str, options: QueryOptions) -> Result<Collected, Error> {
        let (call, message) = self.query_call(sql, options);
        let message = &message;
        let collected = self.shared().run(&call, |to| async move {
            start_query(to, message.clone()).await?.collect().await
        });
        let collected = collected.boxed().await.map_err(read_failure)?;
        self.shared().saw(collected.index.0);
        Ok(collected)
    }

    fn query_call(&self, sql: &str, options: QueryOptions) -> (Call, v1::QueryRequest) {
        let QueryOptions { level, as_of, limit, memory_bytes, row_limit } = options;
        let seen = self.seen();
        let (at_least, local) = match level {
            Level::Linearizable | Level::Stale(_) => (None, false),
            Level::Seen => (Some(seen), true),
            Level::AtLeast(index) => (Some(index), true),
            Level::Local => (None, true),
        };
        let max_stale_ms = match level {
            Level::Stale(limit) => Some(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX)),
            Level::Linearizable | Level::Seen | Level::AtLeast(_) | Level::Local => None,
        };
        // A node that is behind waits for the index instead of refusing it.
        let at_least = at_least.map(|index| index.max(as_of.unwrap_or(index)));
        let message = v1::QueryRequest {
            sql: sql.to_owned(),
            as_of: as_of.map(|index| index.0),
            at_least: at_least.map(|index| index.0).filter(|index| *index > 0),
            local,
            max_stale_ms,
            memory_bytes,
            row_limit,
        };
        let call =
            Call { try_limit: Some(self.shared().options.try_limit), ..self.read("Query", limit) };
        (call, message)
    }

    /// Counts the rows that a tombstone with this predicate would delete. Nothing is written.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn preview_tombstone(
        &self,
        name: &str,
        predicate: &str,
        limit: Option<Duration>,
    ) -> Result<Written, Error> {
        let target = v1::TombstoneTarget {
            caller: None,
            name: name.to_owned(),
            predicate: Some(predicate.to_owned()),
            dry_run: true,
        };
        let (target, call) = (&target, self.read("Tombstone", limit));
        let counted = self.shared().run(&call, |to| async move {
            command::tombstone(&to, target.clone(), Vec::new()).await
        });
        let counted = Written::from(counted.boxed().await.map_err(read_failure)?);
        self.shared().saw(counted.index.0);
        Ok(counted)
    }

    /// Lists the tables by name, at the newest index or at `as_of`.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn datasets(&self, as_of: Option<LogIndex>) -> Result<Vec<v1::Dataset>, Error> {
        let as_of = as_of.map(|index| index.0);
        let answer = self.short("ListDatasets", move |to| async move {
            let request = to.request(v1::ListDatasetsRequest { as_of });
            to.answer(to.lake.clone().list_datasets(request)).await
        });
        let listed = answer.await?;
        self.shared().saw(listed.index);
        Ok(listed.datasets)
    }

    /// Describes one table, at the newest index or at `as_of`.
    ///
    /// # Errors
    /// `NOT_FOUND` if it does not exist at that index; otherwise as [`Client::query`].
    pub async fn dataset(&self, name: &str, as_of: Option<LogIndex>) -> Result<v1::Dataset, Error> {
        let message =
            v1::GetDatasetRequest { name: name.to_owned(), as_of: as_of.map(|index| index.0) };
        let message = &message;
        let answer = self.short("GetDataset", |to| async move {
            to.answer(to.lake.clone().get_dataset(to.request(message.clone()))).await
        });
        let dataset = answer.await?;
        self.shared().saw(dataset.index);
        Ok(dataset)
    }

    /// Returns up to `limit` (at most 10,000) decoded log entries of whichever node responds,
    /// starting at `from` or ending at the last one.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn log(
        &self,
        from: Option<LogIndex>,
        limit: u32,
    ) -> Result<Vec<v1::LogRecord>, Error> {
        let from = from.map(|index| index.0);
        let answer = self.short("Log", move |to| async move {
            to.answer(to.lake.clone().log(to.request(v1::LogRequest { from, limit }))).await
        });
        let shown = answer.await?;
        self.shared().saw(shown.index);
        Ok(shown.records)
    }

    /// Returns the status of the first node that responds.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn status(&self) -> Result<v1::StatusResponse, Error> {
        self.short("Status", status_of).await
    }

    /// Returns the status of every known node, by URL. The calls are concurrent and not retried.
    pub async fn statuses(&self) -> Vec<(String, Result<v1::StatusResponse, Error>)> {
        let ask = |url: String| async move {
            let at = self.shared().nodes.find(&url).expect("a node that is known stays known");
            let call = Call {
                routing: Routing::Only(at),
                repeat: Repeat::Impossible,
                ..self.short_call("Status")
            };
            let status = self.shared().run(&call, status_of).boxed().await.map_err(read_failure);
            (url, status)
        };
        join_all(self.shared().nodes.all(false).into_iter().map(|selected| ask(selected.url))).await
    }

    /// Recomputes a node's digest and checks all its data files and log entries. `url` selects a
    /// known node; `None` selects any.
    ///
    /// # Errors
    /// [`Error::Endpoint`] for a URL that the client does not know; as [`Client::query`].
    pub async fn verify(
        &self,
        url: Option<&str>,
        limit: Option<Duration>,
    ) -> Result<v1::VerifyResponse, Error> {
        let unknown = |url: &str| Error::Endpoint { url: url.to_owned() };
        let at =
            url.map(|url| self.shared().nodes.find(url).ok_or_else(|| unknown(url))).transpose()?;
        let routing = at.map_or(Routing::Any, Routing::Only);
        let call = Call { routing, ..self.read("Verify", limit) };
        let report = self.shared().run(&call, |to| async move {
            to.answer(to.lake.clone().verify(to.request(v1::VerifyRequest {}))).await
        });
        let report = report.boxed().await.map_err(read_failure)?;
        self.shared().saw(report.index);
        Ok(report)
    }

    /// Lists the members of the cluster.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn members(&self) -> Result<Vec<v1::Member>, Error> {
        let answer = self.short("ListMembers", |to| async move {
            to.answer(to.lake.clone().list_members(to.request(v1::ListMembersRequest {}))).await
        });
        let listed = answer.await?;
        self.shared().saw(listed.index);
        Ok(listed.members)
    }

    /// Adds, promotes or removes members, or transfers leadership. The call has no sequence number,
    /// so it is retried only after an attempt that had no effect.
    ///
    /// # Errors
    /// [`Error::Refused`] if the change is not possible; [`Error::Ambiguous`] without a pending
    /// write if the response is lost: check [`Client::members`] before repeating it.
    pub async fn change_members(
        &self,
        change: MemberChange,
        limit: Option<Duration>,
    ) -> Result<v1::ChangeMembersResponse, Error> {
        let message = v1::ChangeMembersRequest { change: Some(change_to(change)) };
        let message = &message;
        let read = self.read("ChangeMembers", limit);
        let call = Call { routing: Routing::Leader, repeat: Repeat::IfNoEffect, ..read };
        let changed = self.shared().run(&call, |to| async move {
            to.answer(to.lake.clone().change_members(to.request(message.clone()))).await
        });
        changed.boxed().await.map_err(|failed| match failed.in_doubt {
            true => Error::Ambiguous {
                number: None,
                failure: Box::new(failed.failure),
                tries: failed.tries,
                pending: None,
            },
            false => failed.into_definite(),
        })
    }

    pub(crate) async fn short<T, F>(
        &self,
        name: &'static str,
        attempt: impl Fn(Attempt) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, AttemptError>>,
    {
        let call = self.short_call(name);
        Box::pin(self.shared().run(&call, attempt)).await.map_err(read_failure)
    }

    fn short_call(&self, name: &'static str) -> Call {
        Call { try_limit: Some(self.shared().options.try_limit), ..self.read(name, None) }
    }

    fn read(&self, name: &'static str, limit: Option<Duration>) -> Call {
        let end: Instant = self.shared().end(limit);
        let (routing, repeat) = (Routing::Any, Repeat::Safe);
        Call { name, routing, repeat, end, try_limit: None, in_doubt: false }
    }
}

async fn status_of(to: Attempt) -> Result<v1::StatusResponse, AttemptError> {
    to.answer(to.lake.clone().status(to.request(v1::StatusRequest {}))).await
}

/// Makes the error of a call that changes nothing.
fn read_failure(failed: CallFailure) -> Error {
    failed.into_definite()
}

fn change_to(change: MemberChange) -> v1::change_members_request::Change {
    use v1::change_members_request::Change;
    match change {
        MemberChange::AddLearner { node, address } => {
            Change::AddLearner(v1::NewMember { node, address })
        }
        MemberChange::Promote(nodes) => Change::Promote(v1::MemberIds { nodes }),
        MemberChange::Remove(nodes) => Change::Remove(v1::MemberIds { nodes }),
        MemberChange::TransferLeader(to) => Change::TransferLeader(to),
    }
}
