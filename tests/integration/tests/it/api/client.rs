//! The stable API of `alluvium-client`.

use std::fmt::Debug;
use std::time::Duration;

use alluvium_client::{
    Answer, BatchStream, BoxError, Client, Collected, Compacted, Error, Failure, Keys, Level,
    MemberChange, OnRetry, Options, Pending, QueryOptions, RegisterOptions, Registered, Retry,
    Rows, Rowset, Sealed, WriteOptions, Written, v1,
};
use alluvium_types::{
    DatasetOptions, ErrorKind, LogIndex, Schema, SchemaChange, Sequence, SessionId, SessionRef,
};
use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use futures::Stream;

structs! {
    Options {
        actor: String, token: Option<String>, authority: Option<Vec<u8>>, limit: Duration,
        try_limit: Duration, session_ttl: Option<Duration>, seed: Option<u64>,
        on_retry: Option<OnRetry>,
    }
    WriteOptions { limit: Option<Duration>, expected_index: Option<LogIndex> }
    QueryOptions {
        level: Level, as_of: Option<LogIndex>, limit: Option<Duration>, memory_bytes: Option<u64>,
        row_limit: Option<u64>,
    }
    RegisterOptions { bucket: Option<String>, options: Option<DatasetOptions> }
    Collected { index: LogIndex, schema: SchemaRef, batches: Vec<RecordBatch> }
    Registered {
        dataset_id: String, incarnation: u64, schema_version: u32, existing: bool, index: LogIndex,
    }
    Written { index: LogIndex, count: u64 }
    Sealed { index: LogIndex, files: Vec<u64>, rows: u64 }
    Compacted {
        index: LogIndex, files_in: u64, files_out: u64, rows_in: u64, rows_hidden: u64,
        rows_out: u64, bytes_in: u64, bytes_out: u64,
    }
    Failure { kind: ErrorKind, message: String, hint: Option<String>, url: String }
}

enums! {
    Level { Linearizable, Stale(Duration), Seen, AtLeast(LogIndex), Local }
    Keys { Batches(Vec<RecordBatch>), Texts(Vec<Vec<String>>), Predicate(String) }
    MemberChange {
        AddLearner { node: Option<u64>, address: String }, Promote(Vec<u64>), Remove(Vec<u64>),
        TransferLeader(u64),
    }
    Answer { Registered(Registered), Written(Written), Sealed(Sealed), Compacted(Compacted) }
    Error {
        Refused { failure: Box<Failure> }, Unavailable { failure: Box<Failure>, tries: u32 },
        Ambiguous {
            number: Option<SessionRef>, failure: Box<Failure>, tries: u32,
            pending: Option<Box<Pending>>,
        },
        Rows { source: BoxError }, Encode { source: _ }, Schema(_),
        RowTooLarge { bytes: usize, limit: usize },
        SessionOver { session: SessionId, pending: usize },
        WindowFull { session: SessionId, oldest: Sequence }, NoNumber,
        Malformed { what: &'static str, url: String }, Authority { url: String }, Token, NoEndpoint,
        Endpoint { url: String }, TooManyEndpoints { limit: usize },
    }
}

functions! {
    Client::connect([&str; 1], Options) -> Result<Client, Error>;
    Client::seen(&Client) -> LogIndex;
    Client::observe(&Client, LogIndex) -> ();
    Client::session(&Client) -> Option<SessionId>;
    Client::urls(&Client) -> Vec<String>;
    Options::named(&str) -> Options;
    Rows::kept(&[RecordBatch]) -> Result<Rows, Error>;
    Rows::replayed(fn() -> BatchStream) -> Rows;
    Rowset::index(&Rowset) -> LogIndex;
    Rowset::schema(&Rowset) -> SchemaRef;
    Collected::rows(&Collected) -> usize;
    Answer::index(&Answer) -> LogIndex;
    Pending::number(&Pending) -> SessionRef;
    Pending::call(&Pending) -> &'static str;
    Error::kind(&Error) -> ErrorKind;
    Error::is_ambiguous(&Error) -> bool;
    Error::hint(&Error) -> Option<&str>;
    Error::into_pending(Error) -> Option<Pending>;
}

async_functions! {
    Client::query(&Client, &str, QueryOptions) -> Result<Rowset, Error>;
    Client::query_all(&Client, &str, QueryOptions) -> Result<Collected, Error>;
    Client::preview_tombstone(&Client, &str, &str, Option<Duration>) -> Result<Written, Error>;
    Client::datasets(&Client, Option<LogIndex>) -> Result<Vec<v1::Dataset>, Error>;
    Client::dataset(&Client, &str, Option<LogIndex>) -> Result<v1::Dataset, Error>;
    Client::log(&Client, Option<LogIndex>, u32) -> Result<Vec<v1::LogRecord>, Error>;
    Client::status(&Client) -> Result<v1::StatusResponse, Error>;
    Client::statuses(&Client) -> Vec<(String, Result<v1::StatusResponse, Error>)>;
    Client::verify(&Client, Option<&str>, Option<Duration>) -> Result<v1::VerifyResponse, Error>;
    Client::members(&Client) -> Result<Vec<v1::Member>, Error>;
    Client::change_members(&Client, MemberChange, Option<Duration>)
        -> Result<v1::ChangeMembersResponse, Error>;
    Client::register(&Client, &str, &Schema, RegisterOptions, WriteOptions)
        -> Result<Registered, Error>;
    Client::register_with_lance(&Client, &str, &Schema, RegisterOptions, WriteOptions)
        -> Result<Registered, Error>;
    Client::set_lance(&Client, &str, bool, WriteOptions) -> Result<Written, Error>;
    Client::evolve(&Client, &str, &[SchemaChange], WriteOptions) -> Result<Written, Error>;
    Client::append(&Client, &str, Rows, WriteOptions) -> Result<Written, Error>;
    Client::upsert(&Client, &str, Rows, WriteOptions) -> Result<Written, Error>;
    Client::append_once(&Client, &str, BatchStream, WriteOptions) -> Result<Written, Error>;
    Client::upsert_once(&Client, &str, BatchStream, WriteOptions) -> Result<Written, Error>;
    Client::tombstone(&Client, &str, Keys, WriteOptions) -> Result<Written, Error>;
    Client::seal(&Client, &str, WriteOptions) -> Result<Sealed, Error>;
    Client::compact(&Client, &str, WriteOptions) -> Result<Compacted, Error>;
    Client::expire(&Client, &str, Option<LogIndex>, WriteOptions) -> Result<Written, Error>;
    Client::drop_dataset(&Client, &str, WriteOptions) -> Result<Written, Error>;
    Rowset::collect(Rowset) -> Result<Vec<RecordBatch>, Error>;
    Pending::resume(Pending, Option<Duration>) -> Result<Answer, Error>;
}

implements! {
    [Send] { Rowset }
    [Send + Sync] { Pending }
    [Send + Sync + Clone] { Options, Rows }
    [Send + Sync + Debug + Clone] { Client, Keys, Collected }
    [Send + Sync + Debug + Clone + Default] { RegisterOptions }
    [Send + Sync + Debug + Clone + Eq] { MemberChange, Registered, Sealed, Answer, Failure }
    [Send + Sync + Debug + Copy + Default] { WriteOptions, QueryOptions }
    [Send + Sync + Debug + Copy + Default + Eq] { Level }
    [Send + Sync + Debug + Copy + Eq] { Written, Compacted }
    [Send + Sync + std::error::Error] { Error }
    [Stream<Item = Result<RecordBatch, Error>> + Unpin] { Rowset }
}

fn on_retry() -> OnRetry {
    std::sync::Arc::new(|retry: &Retry<'_>| {
        let Retry { call, tries, wait, failure } = *retry;
        super::is::<(&str, u32, Duration, &Failure)>(&(call, tries, wait, failure));
    })
}
