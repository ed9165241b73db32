//! Where a command runs: on a node in this process, or on a server.
//!
//! Both take the same protocol messages, one through the server's [`Calls`] and the other through
//! an `alluvium-client` [`Connection`]. A new command needs no code here: it builds its request and
//! passes both halves of its RPC to [`Backend::read`] or [`Backend::write`].

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use alluvium_client::{AttemptError, Connection, Error as ClientError, Keys, Options};
use alluvium_engine::{
    Caller, Config, Node, Ollama, QueryStream, RealMachine, TombstoneKeys, token_parts,
};
use alluvium_proto::v1;
use alluvium_proto::v1::admin_client::AdminClient;
use alluvium_proto::v1::lake_client::LakeClient;
use alluvium_server::convert::{caller_to, field_to};
use alluvium_server::{Calls, replies};
use alluvium_types::{ErrorKind, Schema};
use arrow::array::RecordBatch;
use futures::future::Either;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::config::{Place, Settings, Token};
use crate::failure::{Failure, UNIMPLEMENTED};
use crate::output::QueryResult;

/// The deadline of a call to a server without `--statement-timeout`.
pub(crate) const DEADLINE: Duration = Duration::from_secs(600);

/// Exists once every Delta log is read-only, which spares later commands two requests per table.
const DELTA_MARKER_FILE: &str = "delta.protected";

type Lake = LakeClient<Channel>;

/// An open node or a connection to a server. [`Backend::close`] spares the next start a replay.
pub(crate) enum Backend {
    Embedded(Node),
    Remote(Box<Connection>),
}

/// The state that a query reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    /// As of this index instead of the newest.
    pub(crate) as_of: Option<u64>,
    /// Read the node's own state, without contacting a quorum.
    pub(crate) is_local: bool,
}

/// Whether a command may make a data directory that is not there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Missing {
    Create,
    Refuse,
}

/// Returns the configuration of a node in `directory`.
pub(crate) fn node_config(directory: &Path, settings: &Settings) -> Result<Config, Failure> {
    let mut config = Config::single(directory);
    config.query_memory_bytes = crate::memory::per_query(settings, config.concurrent_queries)
        .unwrap_or(config.query_memory_bytes);
    config.pinned_memory_bytes = settings.pinned_memory.unwrap_or(config.pinned_memory_bytes);
    config.answer_cache_bytes = settings.answer_cache.unwrap_or(config.answer_cache_bytes);
    config.statement_timeout = settings.statement_timeout.unwrap_or(config.statement_timeout);
    config.segment_bytes = settings.segment_bytes.map_or(config.segment_bytes, |it| it as u64);
    for (name, url) in &settings.buckets {
        let store = alluvium_engine::open_s3(url, alluvium_engine::variables());
        let store = store.map_err(|error| Failure::usage(error.to_string()))?;
        config.shared_buckets.insert(name.clone(), store);
    }
    let mut machine = RealMachine::default().with_lance(Arc::new(alluvium_lance::Lance::default()));
    if let Some(url) = &settings.ollama {
        let ollama = Ollama::new(url, settings.ollama_timeout)
            .map_err(|error| Failure { hint: error.hint(), ..Failure::usage(error.to_string()) })?;
        machine = machine.with_ollama(ollama);
    }
    config.machine = Arc::new(machine.with_bucket_urls(settings.buckets.clone()));
    Ok(config)
}

/// Opens the node in `directory`.
pub(crate) async fn open_node(directory: &Path, settings: &Settings) -> Result<Node, Failure> {
    Node::open(node_config(directory, settings)?).await.map_err(read_failure)
}

/// Closes the Delta logs of earlier releases to other writers, as a server does at its start.
async fn protect_delta_logs(node: &Node, directory: &Path) {
    let marker = directory.join(DELTA_MARKER_FILE);
    if marker.exists() {
        return;
    }
    match node.protect_delta_lake_once().await {
        // Without the marker, the next command checks again.
        Ok(true) => drop(alluvium_stdx::durable::write(&marker, &[])),
        Ok(false) => {}
        Err(error) => tracing::warn!("cannot make the Delta logs read-only: {error}"),
    }
}

fn refuse_missing(directory: &Path) -> Result<(), Failure> {
    if directory.is_dir() {
        return Ok(());
    }
    let message = format!("data directory {} does not exist", directory.display());
    Err(Failure::usage(message)
        .with_hint("`alluvium load`, `alluvium serve` or `alluvium dataset register` creates it"))
}

/// Verifies a directory without changing it. Also returns what opening it would repair.
pub(crate) async fn verify_directory(
    directory: &Path,
    settings: &Settings,
) -> Result<(v1::VerifyResponse, Vec<String>), Failure> {
    refuse_missing(directory)?;
    let report =
        alluvium_engine::verify_directory_detailed(&node_config(directory, settings)?).await;
    let mut report = report.map_err(read_failure)?;
    let notices = std::mem::take(&mut report.report.notices);
    Ok((replies::verified_in_detail(report), notices))
}

/// Converts the error of an operation that writes nothing.
fn read_failure(error: impl Into<Failure>) -> Failure {
    error.into().of_read()
}

/// Prepares a connection to the server at `url`. Nothing is sent before the first call.
#[expect(clippy::wildcard_enum_match_arm, reason = "two hints name the settings of the CLI")]
pub(crate) fn connect(url: &str, settings: &Settings) -> Result<Connection, Failure> {
    if settings.token.as_ref().is_some_and(|Token(token)| token_parts(token).is_none()) {
        let message = "invalid token in ALLUVIUM_TOKEN or the configuration file".to_owned();
        let failure = Failure::of_kind(ErrorKind::Unauthenticated, message, None);
        return Err(failure.with_hint("set ALLUVIUM_TOKEN to USER.SECRET"));
    }
    let ca = settings.ca.as_deref().filter(|_| url.starts_with("https://"));
    let authority = ca.map(|path| {
        std::fs::read(path)
            .map_err(|error| Failure::io(&format!("read {}", path.display()), &error))
    });
    let options = Options {
        token: settings.token.as_ref().map(|Token(token)| token.clone()),
        authority: authority.transpose()?,
        limit: settings.statement_timeout.unwrap_or(DEADLINE),
        ..Options::named(&settings.actor)
    };
    Connection::open(url, &options).map_err(|error| {
        let hint = match &error {
            ClientError::Token => Some("set ALLUVIUM_TOKEN to USER.SECRET"),
            ClientError::Authority { .. } => Some(
                "set ALLUVIUM_CA to the PEM file of the CA that signed the server's certificate",
            ),
            error => error.hint(),
        };
        Failure { hint: hint.map(str::to_owned), ..Failure::usage(error.to_string()) }
    })
}

impl Backend {
    pub(crate) async fn open(settings: &Settings, missing: Missing) -> Result<Self, Failure> {
        let backend = Self::open_main(settings, missing).await?;
        let Some(branch) = &settings.branch else { return Ok(backend) };
        let connection = match backend {
            Self::Embedded(node) => match node.on_branch(branch).await {
                Ok(node) => return Ok(Self::Embedded(node)),
                Err(error) => {
                    return Self::Embedded(node).close().await.and(Err(read_failure(error)));
                }
            },
            Self::Remote(connection) => connection.on_branch(branch),
        };
        let invalid = || Failure::usage(format!("invalid branch name {branch:?}"));
        let backend = Self::Remote(Box::new(connection.ok_or_else(invalid)?));
        // A server without branches would ignore the name, and write to main.
        Box::pin(backend.sql("SELECT name FROM system.branches", ReadPoint::default())).await?;
        Ok(backend)
    }

    async fn open_main(settings: &Settings, missing: Missing) -> Result<Self, Failure> {
        match &settings.place {
            Place::Directory(directory) => {
                if missing == Missing::Refuse {
                    refuse_missing(directory)?;
                }
                let node = open_node(directory, settings).await?;
                Box::pin(protect_delta_logs(&node, directory)).await;
                Ok(Self::Embedded(node))
            }
            Place::Server(url) => Ok(Self::Remote(Box::new(connect(url, settings)?))),
            Place::Unknown => Err(Failure::usage("no data directory or server specified")
                .with_hint("use --data-dir DIR or --connect URL, or set ALLUVIUM_CONNECT")),
        }
    }

    pub(crate) async fn close(self) -> Result<(), Failure> {
        match self {
            Self::Embedded(node) => {
                // No process is left to do it later. The command itself has succeeded.
                if let Err(error) = node.sync_lance().await {
                    tracing::warn!("{error}");
                }
                node.shutdown().await.map_err(read_failure)
            }
            Self::Remote(_) => Ok(()),
        }
    }

    /// Writes the Delta log of a table, or updates all that exist. A server does that by itself.
    pub(crate) async fn publish_delta_lake(&self, table: Option<&str>) {
        let Self::Embedded(node) = self else { return };
        // The command itself has succeeded.
        match Box::pin(node.publish_delta_lake(table)).await {
            Ok(behind) if behind.is_empty() => {}
            Ok(behind) => tracing::warn!("the Delta log of {} is behind", behind.join(", ")),
            Err(error) => tracing::warn!("cannot write the Delta log: {}", read_failure(error)),
        }
    }

    /// Makes a unary call that may change something.
    pub(crate) async fn write<M, T>(
        &self,
        request: M,
        embedded: impl AsyncFnOnce(&Calls, M) -> Result<T, Status>,
        remote: impl AsyncFnOnce(&mut Lake, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, Failure> {
        match self {
            Self::Embedded(node) => {
                Ok(Box::pin(embedded(&Calls::new(node.clone()), request)).await?)
            }
            Self::Remote(connection) => Box::pin(connection.call(request, remote))
                .await
                .map_err(Failure::of_call(connection)),
        }
    }

    /// Makes a unary call that changes nothing, so its failure is never ambiguous.
    pub(crate) async fn read<M, T>(
        &self,
        request: M,
        embedded: impl AsyncFnOnce(&Calls, M) -> Result<T, Status>,
        remote: impl AsyncFnOnce(&mut Lake, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, Failure> {
        self.write(request, embedded, remote).await.map_err(Failure::of_read)
    }

    /// Makes a call of the `Admin` service that changes nothing.
    pub(crate) async fn inspect<M, T>(
        &self,
        request: M,
        embedded: impl AsyncFnOnce(&Calls, M) -> Result<T, Status>,
        remote: impl AsyncFnOnce(&mut AdminClient<Channel>, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, Failure> {
        let done = match self {
            Self::Embedded(node) => {
                Box::pin(embedded(&Calls::new(node.clone()), request)).await.map_err(Failure::from)
            }
            Self::Remote(connection) => Box::pin(connection.call_admin(request, remote))
                .await
                .map_err(Failure::of_call(connection)),
        };
        done.map_err(Failure::of_read)
    }

    /// Returns the connection, for an `action` that an embedded node cannot perform.
    pub(crate) fn server(&self, action: &str) -> Result<&Connection, Failure> {
        match self {
            Self::Embedded(_) => Err(Failure::usage(format!("{action} requires a running server"))
                .with_hint("use --connect URL")),
            Self::Remote(connection) => Ok(connection),
        }
    }
}

/// The streaming RPCs.
impl Backend {
    pub(crate) async fn sql(&self, text: &str, at: ReadPoint) -> Result<QueryResult, Failure> {
        let (sql, ReadPoint { as_of, is_local: local }) = (text.to_owned(), at);
        let request = v1::QueryRequest { sql, as_of, local, ..v1::QueryRequest::default() };
        match self {
            Self::Embedded(node) => embedded_result(
                Calls::new(node.clone()).query_batches(request, Duration::MAX).await,
            ),
            Self::Remote(connection) => remote_result(connection.query(request).await, connection),
        }
    }

    pub(crate) async fn search(&self, request: v1::SearchRequest) -> Result<QueryResult, Failure> {
        match self {
            Self::Embedded(node) => embedded_result(
                Calls::new(node.clone()).search_batches(request, Duration::MAX).await,
            ),
            Self::Remote(connection) => remote_result(connection.search(request).await, connection),
        }
    }

    /// As [`Backend::load`], in any mode, with lineage, and for several tables that may be new.
    pub(crate) async fn load_tables(
        &self,
        mut tables: Vec<(v1::LoadTable, BoxStream<'static, Result<RecordBatch, Failure>>)>,
    ) -> Result<v1::LoadResponse, Failure> {
        let connection = match self {
            Self::Embedded(node) => {
                let parts = stream::iter(tables).flat_map(|(table, batches)| {
                    stream::iter([Ok(Either::Left(table))]).chain(batches.map_ok(Either::Right))
                });
                return Calls::new(node.clone()).load_parts(parts).await;
            }
            Self::Remote(connection) => connection,
        };
        let loaded = match tables.as_slice() {
            // An older server has only this call.
            [(v1::LoadTable { target: Some(target), columns, .. }, _)] if columns.is_empty() => {
                connection.load(target.clone(), tables.remove(0).1.err_into().boxed()).await
            }
            _ => {
                connection
                    .load_tables(
                        tables
                            .into_iter()
                            .map(|(table, rows)| (table, rows.err_into().boxed()))
                            .collect(),
                    )
                    .await
            }
        };
        let is_unknown = matches!(&loaded, Err(AttemptError::Status(it)) if it.code() == tonic::Code::Unimplemented);
        loaded.map_err(Failure::of_call(connection)).map_err(|failure| match is_unknown {
            true => Failure { kind: UNIMPLEMENTED, ambiguous: false, retryable: false, ..failure },
            false => failure,
        })
    }

    /// Appends or upserts rows atomically. An error among the batches aborts the write.
    pub(crate) async fn load(
        &self,
        target: v1::AppendTarget,
        batches: impl Iterator<Item = Result<RecordBatch, Failure>> + Send + 'static,
    ) -> Result<v1::WriteResponse, Failure> {
        match self {
            Self::Embedded(node) => Calls::new(node.clone()).append_batches(target, batches).await,
            Self::Remote(connection) => {
                let appended = connection.append(target, stream::iter(batches).err_into().boxed());
                appended.await.map_err(Failure::of_call(connection))
            }
        }
    }

    pub(crate) async fn tombstone(
        &self,
        caller: &Caller,
        name: &str,
        keys: TombstoneKeys,
    ) -> Result<v1::WriteResponse, Failure> {
        let (caller, name) = (Some(caller_to(caller)), name.to_owned());
        let target = v1::TombstoneTarget { caller, name, predicate: None, dry_run: false };
        self.send_tombstone(target, keys).await
    }

    pub(crate) async fn send_tombstone(
        &self,
        target: v1::TombstoneTarget,
        keys: TombstoneKeys,
    ) -> Result<v1::WriteResponse, Failure> {
        match self {
            Self::Embedded(node) => {
                Ok(Box::pin(Calls::new(node.clone()).tombstone_keys(target, keys)).await?)
            }
            Self::Remote(connection) => {
                let keys = match keys {
                    TombstoneKeys::Batches(batches) => Keys::Batches(batches),
                    TombstoneKeys::Texts(texts) => Keys::Texts(texts),
                    TombstoneKeys::Predicate(predicate) => Keys::Predicate(predicate),
                };
                connection.tombstone(target, keys).await.map_err(Failure::of_call(connection))
            }
        }
    }
}

fn embedded_result(started: Result<QueryStream, Status>) -> Result<QueryResult, Failure> {
    let query = started.map_err(read_failure)?;
    let (index, schema) = (query.index().0, query.schema());
    Ok(QueryResult { index, schema, batches: query.map_err(read_failure).boxed() })
}

fn remote_result(
    started: Result<alluvium_client::QueryStream, AttemptError>,
    server: &Connection,
) -> Result<QueryResult, Failure> {
    let query = started.map_err(Failure::of_call(server)).map_err(Failure::of_read)?;
    let (index, schema) = (query.index().0, query.schema());
    Ok(QueryResult { index, schema, batches: query.into_batches().map_err(read_failure).boxed() })
}

/// Unary calls that more than one command makes.
impl Backend {
    pub(crate) async fn register(
        &self,
        caller: &Caller,
        name: &str,
        schema: &Schema,
        bucket: &str,
    ) -> Result<v1::RegisterResponse, Failure> {
        let request = register_request(caller, name, schema, bucket);
        self.write(request, Calls::register, LakeClient::register).await
    }

    pub(crate) async fn dataset(
        &self,
        name: &str,
        as_of: Option<u64>,
    ) -> Result<v1::Dataset, Failure> {
        let request = v1::GetDatasetRequest { name: name.to_owned(), as_of };
        self.read(request, Calls::get_dataset, LakeClient::get_dataset).await
    }

    pub(crate) async fn seal(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<v1::SealResponse, Failure> {
        self.write(dataset_request(caller, name), Calls::seal, LakeClient::seal).await
    }

    pub(crate) async fn compact(
        &self,
        caller: &Caller,
        name: &str,
    ) -> Result<v1::CompactResponse, Failure> {
        self.write(dataset_request(caller, name), Calls::compact, LakeClient::compact).await
    }

    pub(crate) async fn expire(
        &self,
        caller: &Caller,
        name: &str,
        floor: Option<u64>,
    ) -> Result<v1::WriteResponse, Failure> {
        let (caller, name) = (Some(caller_to(caller)), name.to_owned());
        self.write(v1::ExpireRequest { caller, name, floor }, Calls::expire, LakeClient::expire)
            .await
    }

    pub(crate) async fn status(&self) -> Result<v1::StatusResponse, Failure> {
        let embedded = async |calls: &Calls, _| calls.status().await;
        self.read(v1::StatusRequest {}, embedded, LakeClient::status).await
    }

    pub(crate) async fn verify(&self) -> Result<v1::VerifyResponse, Failure> {
        let embedded = async |calls: &Calls, _| calls.verify().await;
        self.read(v1::VerifyRequest {}, embedded, LakeClient::verify).await
    }

    pub(crate) async fn members(&self) -> Result<Vec<v1::Member>, Failure> {
        let embedded = async |calls: &Calls, _| Ok(calls.list_members().await);
        Ok(self.read(v1::ListMembersRequest {}, embedded, LakeClient::list_members).await?.members)
    }
}

pub(crate) fn register_request(
    caller: &Caller,
    name: &str,
    schema: &Schema,
    bucket: &str,
) -> v1::RegisterRequest {
    v1::RegisterRequest {
        caller: Some(caller_to(caller)),
        name: name.to_owned(),
        columns: schema.fields.iter().map(field_to).collect(),
        key_columns: schema.key_columns.clone(),
        bucket: Some(bucket.to_owned()),
        options: None,
    }
}

pub(crate) fn dataset_request(caller: &Caller, name: &str) -> v1::DatasetRequest {
    v1::DatasetRequest { caller: Some(caller_to(caller)), name: name.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_invalid_url_is_a_usage_error_with_an_example() {
        for bad in ["", "localhost", "http://", "ftp://x", "127.0.0.1:7171"] {
            let failure = connect(bad, &crate::config::plain()).expect_err(bad);
            assert_eq!(failure.kind, "USAGE");
            assert_eq!(failure.hint.as_deref(), Some("use a URL such as http://127.0.0.1:7171"));
        }
    }
}
