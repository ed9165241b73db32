//! The call layer: one method per RPC of the `Lake` and `Admin` services, from request to response.
//!
//! The gRPC service, the HTTP API and the embedded CLI all use it, so they share validation, limits
//! and errors.

use std::time::Duration;

use alluvium_engine::{
    Caller, DEFAULT_BUCKET, DatasetInfo, Error, Node, QueryStream, RegisterOptions, SqlOptions,
    TombstoneKeys, Written,
};
use alluvium_proto::v1;
use alluvium_types::{ErrorKind, LogIndex, PolicySetting, Recipe, Schema};
use arrow::array::RecordBatch;
use futures::Stream;
use tonic::Status;

use crate::answer::Answer;
use crate::failures::{engine_status, rows_status, status};
use crate::limits::LOG_RECORDS_MAX;
use crate::session_errors::WriteError;
use crate::{convert, ingest, replies, returned};

mod backups;
mod erasure;
mod frames;
mod history;
mod imports;
mod indexes;
mod inspection;
mod lost_files;
mod profiles;
pub(crate) mod rejects;
mod script;
mod search;
mod statements;
mod storage;
mod views;

/// The calls that a client can make on a node.
///
/// Every method fails with a [`Status`] built from [`crate::failures::TABLE`]. Authentication and
/// the request's deadline are the caller's responsibility.
#[derive(Debug, Clone)]
pub struct Calls {
    node: Node,
}

impl Calls {
    /// Returns the calls on `node`, which run with the privileges of that handle.
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self { node }
    }

    pub(crate) fn node(&self) -> &Node {
        &self.node
    }

    pub(crate) fn failed(&self, error: &Error) -> Status {
        engine_status(&self.node, error)
    }

    /// Converts the error of a write, taking earlier attempts of its sequence number into account.
    async fn done<T>(&self, caller: &Caller, command: Result<T, Error>) -> Result<T, Status> {
        match command {
            Ok(done) => Ok(done),
            Err(error) => Err(WriteError::from(error).into_status(&self.node, caller).await),
        }
    }

    async fn written(
        &self,
        caller: &Caller,
        write: Result<Written, Error>,
    ) -> Result<v1::WriteResponse, Status> {
        Ok(replies::written(&self.done(caller, write).await?))
    }

    /// Opens a session, in which each sequence number takes effect at most once.
    pub async fn open_session(
        &self,
        request: v1::OpenSessionRequest,
    ) -> Result<v1::OpenSessionResponse, Status> {
        let v1::OpenSessionRequest { actor, ttl_ms } = request;
        let session = self.node.open_session(&actor, ttl_ms.map(Duration::from_millis)).await;
        let session = session.map_err(|error| self.failed(&error))?;
        Ok(v1::OpenSessionResponse { session_id: session.0 })
    }

    /// Creates a table, or returns the existing one if its definition is the same.
    pub async fn register(
        &self,
        request: v1::RegisterRequest,
    ) -> Result<v1::RegisterResponse, Status> {
        self.register_with(v1::RegisterWithRequest { table: Some(request), lance: false }).await
    }

    /// Creates a table and sets its Lance option atomically.
    pub async fn register_with(
        &self,
        request: v1::RegisterWithRequest,
    ) -> Result<v1::RegisterResponse, Status> {
        let settings = Vec::from_iter(request.lance.then_some(PolicySetting::Lance(true)));
        let missing = || invalid("the table definition (field \"table\") is required");
        let request = request.table.ok_or_else(missing)?;
        let schema = new_schema(request.columns, request.key_columns)?;
        let mut options = RegisterOptions {
            key_columns: schema.key_columns.clone(),
            bucket: request.bucket.unwrap_or_else(|| DEFAULT_BUCKET.to_owned()),
            options: convert::options_from(request.options).map_err(|error| bad_message(&error))?,
        };
        options.options.recipe.writer_version = Recipe::NEWEST_WRITER;
        let caller = convert::caller_from(request.caller);
        let arrow = alluvium_rows::to_arrow(&schema);
        let registered = self.node.register_with(&caller, &request.name, arrow, options, settings);
        Ok(replies::registered(&self.done(&caller, registered.await).await?))
    }

    /// Turns a table's Lance option on or off.
    pub async fn set_lance(
        &self,
        request: v1::SetLanceRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::SetLanceRequest { caller, name, lance } = request;
        let caller = convert::caller_from(caller);
        let written = self.node.set_lance(&caller, &name, lance).await;
        self.written(&caller, written).await
    }

    /// Applies schema changes atomically.
    pub async fn evolve(&self, request: v1::EvolveRequest) -> Result<v1::WriteResponse, Status> {
        let v1::EvolveRequest { caller, name, changes } = request;
        let changes = convert::changes_from(changes).map_err(|error| bad_message(&error))?;
        let caller = convert::caller_from(caller);
        let written = self.node.evolve(&caller, &name, changes).await;
        self.written(&caller, written).await
    }

    /// Appends or upserts a stream of encoded rows atomically.
    pub(crate) async fn append(
        &self,
        requests: impl Stream<Item = Result<v1::AppendRequest, Status>> + Unpin,
    ) -> Result<v1::WriteResponse, Status> {
        ingest::append(&self.node, requests).await
    }

    /// Appends or upserts decoded rows atomically. An error from `batches` aborts the write.
    pub async fn append_batches<E: From<Status>>(
        &self,
        target: v1::AppendTarget,
        batches: impl Iterator<Item = Result<RecordBatch, E>>,
    ) -> Result<v1::WriteResponse, E> {
        let caller = convert::caller_from(target.caller);
        let mut appender = self.node.appender(caller.clone(), &target.name, target.upsert);
        for batch in batches {
            let pushed = appender.push(batch?).await;
            self.done(&caller, pushed).await?;
        }
        let written = appender.finish().await;
        Ok(self.written(&caller, written).await?)
    }

    /// Runs a tombstone request whose keys arrive as a stream of messages.
    pub(crate) async fn tombstone(
        &self,
        requests: impl Stream<Item = Result<v1::TombstoneRequest, Status>> + Unpin,
    ) -> Result<v1::WriteResponse, Status> {
        let (target, keys) = ingest::read_tombstone(requests).await?;
        self.tombstone_keys(target, keys).await
    }

    /// Deletes rows by key, or counts them in a dry run. `keys` overrides `target.predicate`.
    pub async fn tombstone_keys(
        &self,
        target: v1::TombstoneTarget,
        keys: TombstoneKeys,
    ) -> Result<v1::WriteResponse, Status> {
        if target.dry_run {
            let TombstoneKeys::Predicate(predicate) = keys else {
                return Err(invalid(
                    "a dry run needs a predicate; use a query to count rows by key",
                ));
            };
            let preview = self.node.preview_tombstone(&target.name, &predicate).await;
            return Ok(replies::written(&preview.map_err(|error| self.failed(&error))?));
        }
        let caller = convert::caller_from(target.caller);
        let written = self.node.tombstone(&caller, &target.name, keys).await;
        self.written(&caller, written).await
    }

    /// Writes a table's unsealed rows to data files.
    pub async fn seal(&self, request: v1::DatasetRequest) -> Result<v1::SealResponse, Status> {
        let v1::DatasetRequest { caller, name } = request;
        let caller = convert::caller_from(caller);
        let report = self.node.seal(&caller, &name).await;
        Ok(replies::sealed(&self.done(&caller, report).await?))
    }

    /// Rewrites a table's data files without their deleted rows.
    pub async fn compact(
        &self,
        request: v1::DatasetRequest,
    ) -> Result<v1::CompactResponse, Status> {
        let v1::DatasetRequest { caller, name } = request;
        let caller = convert::caller_from(caller);
        let report = self.node.compact(&caller, &name).await;
        Ok(replies::compacted(&self.done(&caller, report).await?))
    }

    /// Advances a table's retention floor.
    pub async fn expire(&self, request: v1::ExpireRequest) -> Result<v1::WriteResponse, Status> {
        let v1::ExpireRequest { caller, name, floor } = request;
        let caller = convert::caller_from(caller);
        let written = self.node.expire(&caller, &name, floor.map(LogIndex)).await;
        self.written(&caller, written).await
    }

    /// Drops a table.
    pub async fn drop(&self, request: v1::DatasetRequest) -> Result<v1::WriteResponse, Status> {
        let v1::DatasetRequest { caller, name } = request;
        let caller = convert::caller_from(caller);
        let written = self.node.drop_dataset(&caller, &name).await;
        self.written(&caller, written).await
    }

    /// Lists the tables.
    pub async fn list_datasets(
        &self,
        request: v1::ListDatasetsRequest,
    ) -> Result<v1::ListDatasetsResponse, Status> {
        let datasets = self.node.datasets(request.as_of.map(LogIndex)).await;
        let (index, datasets) = datasets.map_err(|error| self.failed(&error))?;
        let datasets =
            datasets.iter().map(|table| self.described(table)).collect::<Result<_, _>>()?;
        Ok(v1::ListDatasetsResponse { datasets, index: index.0 })
    }

    /// Describes one table.
    pub async fn get_dataset(&self, request: v1::GetDatasetRequest) -> Result<v1::Dataset, Status> {
        let found = self.node.dataset(&request.name, request.as_of.map(LogIndex)).await;
        let found = found.map_err(|error| self.failed(&error))?;
        let defaulted_columns =
            self.node.defaulted_columns(found.dataset).map_err(|error| self.failed(&error))?;
        let checks_rows =
            self.node.checks_rows(found.dataset).map_err(|error| self.failed(&error))?;
        let formats =
            found.schema.fields().iter().map(|it| alluvium_rows::formatted::format_of(it));
        let column_formats = formats.map(|it| it.map_or("", |it| it.name()).to_owned()).collect();
        Ok(v1::Dataset {
            defaulted_columns,
            checks_rows,
            column_formats,
            ..self.described(&found)?
        })
    }

    fn described(&self, table: &DatasetInfo) -> Result<v1::Dataset, Status> {
        let mut message = replies::dataset(table).map_err(|error| rows_status(&error))?;
        if let Some(lance) = self.node.lance_table(table).map_err(|error| self.failed(&error))? {
            message.lance = true;
            message.lance_location = lance.location;
            message.lance_index = lance.index.map(|index| index.0);
        }
        Ok(message)
    }

    /// Starts a query whose result will be encoded for a client.
    pub(crate) async fn query(
        &self,
        request: v1::QueryRequest,
        limit: Duration,
    ) -> Result<Answer, Status> {
        Ok(Answer::new(self.node.clone(), self.query_batches(request, limit).await?))
    }

    /// Starts a query that may run for `limit` or the node's statement timeout, if that is shorter.
    pub async fn query_batches(
        &self,
        request: v1::QueryRequest,
        limit: Duration,
    ) -> Result<QueryStream, Status> {
        let options = self.sql_options(&request, limit)?;
        self.node.sql(&request.sql, options).await.map_err(|error| self.failed(&error))
    }

    fn sql_options(
        &self,
        request: &v1::QueryRequest,
        limit: Duration,
    ) -> Result<SqlOptions, Status> {
        let memory_bytes = request.memory_bytes.map(usize::try_from).transpose();
        if request.local && request.max_stale_ms.is_some() {
            return Err(invalid("local and max_stale_ms cannot be combined"));
        }
        let too_large = |_| invalid("memory_bytes is too large");
        Ok(SqlOptions {
            as_of: request.as_of.map(LogIndex),
            at_least: request.at_least.map(LogIndex),
            local: request.local,
            max_stale: request.max_stale_ms.map(Duration::from_millis),
            timeout: Some(limit.min(self.node.statement_timeout())),
            memory_bytes: memory_bytes.map_err(too_large)?,
            row_limit: self.node.row_limit(request.row_limit),
            ..SqlOptions::default()
        })
    }

    /// Runs a DML, DDL or privilege statement.
    pub async fn execute(
        &self,
        request: v1::ExecuteRequest,
    ) -> Result<v1::ExecuteResponse, Status> {
        let caller = convert::caller_from(request.caller);
        let executed = self.node.execute_if(&caller, &request.sql, returned::check);
        let executed = Box::pin(executed).await;
        Ok(replies::executed(&self.done(&caller, executed).await?))
    }

    /// Returns decoded log entries.
    pub async fn log(&self, request: v1::LogRequest) -> Result<v1::LogResponse, Status> {
        let v1::LogRequest { from, limit } = request;
        let limit = usize::try_from(limit.min(LOG_RECORDS_MAX)).expect("it is small");
        let records = self.node.log_with_tables(from.map(LogIndex), limit).await;
        let records = records.map_err(|error| self.failed(&error))?;
        let named = |(record, table)| v1::LogRecord { table, ..replies::log_record(record) };
        let records = records.into_iter().map(named).collect();
        Ok(v1::LogResponse { records, index: self.node.applied().0 })
    }

    /// Returns the node's status and health.
    pub async fn status(&self) -> Result<v1::StatusResponse, Status> {
        let status = self.node.status().await.map_err(|error| self.failed(&error))?;
        Ok(replies::status_with_health(status, self.node.health()))
    }

    /// Checks the node's log, metadata and data files.
    pub async fn verify(&self) -> Result<v1::VerifyResponse, Status> {
        let report = self.node.verify_detailed().await;
        report.map(replies::verified_in_detail).map_err(|error| self.failed(&error))
    }

    /// Lists the cluster's members, with the leader's view of their progress.
    pub async fn list_members(&self) -> v1::ListMembersResponse {
        let members = replies::members(&self.node.members_as_led().await);
        v1::ListMembersResponse { members, index: self.node.applied().0 }
    }

    /// Makes the node replace its state with a snapshot from a peer.
    pub async fn reinstall(&self) -> Result<v1::ReinstallResponse, Status> {
        let started = self.node.reinstall().await;
        started.map(|()| v1::ReinstallResponse {}).map_err(|error| self.failed(&error))
    }

    /// Lists users and their privileges.
    pub fn list_users(&self) -> Result<v1::ListUsersResponse, Status> {
        let users = self.node.users().map_err(|error| self.failed(&error))?;
        let users = users.iter().map(replies::user).collect();
        Ok(v1::ListUsersResponse { users, index: self.node.applied().0 })
    }

    /// Changes a user, a token or a privilege.
    pub async fn change_access(
        &self,
        request: v1::ChangeAccessRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::ChangeAccessRequest { caller, change } = request;
        let change = convert::access_from(change).map_err(|error| bad_message(&error))?;
        let caller = convert::caller_from(caller);
        let changed = self.node.change_access(&caller, change).await;
        self.written(&caller, changed).await
    }

    /// Lists the buckets and the state of the rescue copies.
    pub async fn list_buckets(&self) -> Result<v1::ListBucketsResponse, Status> {
        let buckets = self.node.bucket_list().await.map_err(|error| self.failed(&error))?;
        let buckets = buckets.into_iter().map(replies::bucket).collect();
        let copies = self.node.copies().map_err(|error| self.failed(&error))?;
        let (copies, index) = (copies.map(replies::copies), self.node.applied().0);
        Ok(v1::ListBucketsResponse { buckets, index, copies })
    }

    /// Adds or replaces a bucket.
    pub async fn put_bucket(
        &self,
        request: v1::PutBucketRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::PutBucketRequest { caller, name, place, replaces } = request;
        let missing = || invalid("the bucket location (field \"place\") is required");
        let place = convert::place_from(place.ok_or_else(missing)?);
        let caller = convert::caller_from(caller);
        let put = self.node.put_bucket(&caller, &name, place, replaces).await;
        self.written(&caller, put).await
    }

    /// Removes a bucket; with `lost`, abandons the objects in it.
    pub async fn drop_bucket(
        &self,
        request: v1::DropBucketRequest,
    ) -> Result<v1::WriteResponse, Status> {
        let v1::DropBucketRequest { caller, name, lost } = request;
        let caller = convert::caller_from(caller);
        let dropped = match lost {
            true => Box::pin(self.node.give_up_bucket(&caller, &name)).await,
            false => self.node.drop_bucket(&caller, &name).await,
        };
        self.written(&caller, dropped).await
    }

    /// Adds, promotes or removes members, or transfers leadership.
    pub async fn change_members(
        &self,
        request: v1::ChangeMembersRequest,
    ) -> Result<v1::ChangeMembersResponse, Status> {
        use v1::change_members_request::Change;
        let missing = || invalid("the membership change (field \"change\") is required");
        let changed = match request.change.ok_or_else(missing)? {
            Change::AddLearner(new) => {
                self.node.add_learner(new.node, &new.address).await.map(Some)
            }
            Change::Promote(ids) => self.node.promote(&ids.nodes).await.map(|()| None),
            Change::Remove(ids) => self.node.remove(&ids.nodes).await.map(|()| None),
            Change::TransferLeader(to) => self.node.transfer_leader(to).await.map(|()| None),
        };
        let added = changed.map_err(|error| self.failed(&error))?;
        let members = replies::members(&self.node.members_as_led().await);
        Ok(v1::ChangeMembersResponse { members, added, index: self.node.applied().0 })
    }
}

fn bad_message(error: &convert::Error) -> Status {
    invalid(&error.to_string())
}

pub(crate) fn invalid(message: &str) -> Status {
    status(ErrorKind::InvalidArgument, message, None)
}

/// Returns the schema of a new table.
fn new_schema(columns: Vec<v1::Column>, key_columns: Vec<String>) -> Result<Schema, Status> {
    let mut fields = convert::fields_from(columns).map_err(|error| bad_message(&error))?;
    fields.iter_mut().for_each(|field| field.id = alluvium_types::FieldId(0));
    let schema = Schema { fields, key_columns };
    schema.validate().map_err(|error| rows_status(&error.into()))?;
    Ok(schema)
}
