//! The interface that both databases have: snapshots and change streams.

use alluvium_types::PasswordRef;
use arrow::array::RecordBatch;
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::layout::RowBuilder;
use crate::limits::CONNECT_TIMEOUT;
use crate::{Address, Description, Dialect, Error, Event, Layout, mysql, postgres};

pub(crate) type Pending<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// What a snapshot reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    /// A table or view, optionally with its schema.
    Table(String),
    /// The result of a query.
    Query(String),
}

/// A database. Each call makes its own connection, and reads the password again.
#[derive(Debug, Clone)]
pub struct Source {
    /// Where it is.
    pub address: Address,
    /// Where this node finds its password.
    pub password: PasswordRef,
}

/// Rows of one consistent state of a source.
pub struct Snapshot {
    /// Their columns.
    pub description: Description,
    /// The position in the source's log. It is exact for a table that is followed.
    pub position: Option<String>,
    pub(crate) rows: Box<dyn RowReader>,
}

/// The rows of a snapshot.
pub(crate) trait RowReader: Send {
    /// Reads all rows, and passes each full batch to `sink` until that returns false.
    fn read<'a>(&'a mut self, builder: &'a mut RowBuilder, sink: &'a Sink) -> Pending<'a, ()>;
}

/// Takes the batches of a snapshot. Sending fails once the receiver is dropped.
pub(crate) type Sink = tokio::sync::mpsc::Sender<RecordBatch>;

/// The changes of a table after a position.
pub trait ChangeStream: Send {
    /// Waits for the next event, which comes every few seconds from an idle source too. Nothing is
    /// lost if the future is dropped.
    fn next(&mut self) -> Pending<'_, Event>;

    /// Lets the source discard its log up to a position that is durable here. It must be called
    /// every few seconds, or the source closes the connection. A new position should directly follow
    /// a [`Source::check`], which fails if the source would take it for that of a synchronous standby.
    fn acknowledge<'a>(&'a mut self, position: &'a str) -> Pending<'a, ()>;
}

impl Source {
    /// Begins a read-only snapshot. No row is read yet.
    #[must_use]
    pub fn snapshot<'a>(&'a self, selection: &'a Selection) -> Pending<'a, Snapshot> {
        match self.address.dialect {
            Dialect::Postgres => postgres::snapshot(self, selection).boxed(),
            Dialect::Mysql => mysql::snapshot(self, selection).boxed(),
        }
    }

    /// Describes a table, and checks that it can be followed.
    #[must_use]
    pub fn describe_followed<'a>(&'a self, table: &'a str) -> Pending<'a, Description> {
        match self.address.dialect {
            Dialect::Postgres => postgres::describe_followed(self, table).boxed(),
            Dialect::Mysql => mysql::describe_followed(self, table).boxed(),
        }
    }

    /// Begins a snapshot whose position can be followed. PostgreSQL gets a replication slot and a
    /// publication named `owner` and `serial`, in place of the owner's earlier ones.
    #[must_use]
    pub fn snapshot_to_follow<'a>(
        &'a self,
        table: &'a str,
        (owner, serial): (&'a str, u32),
    ) -> Pending<'a, Snapshot> {
        match self.address.dialect {
            Dialect::Postgres => postgres::snapshot_to_follow(self, table, (owner, serial)).boxed(),
            Dialect::Mysql => mysql::snapshot_to_follow(self, table).boxed(),
        }
    }

    /// Describes a followed table. Returns `None` if the source no longer has the changes after
    /// `position`.
    #[must_use]
    pub fn check<'a>(
        &'a self,
        table: &'a str,
        position: &'a str,
    ) -> Pending<'a, Option<Description>> {
        match self.address.dialect {
            Dialect::Postgres => postgres::check(self, table, position).boxed(),
            Dialect::Mysql => mysql::check(self, table, position).boxed(),
        }
    }

    /// Opens the changes after a position, with the description of the table now. `serial` must
    /// differ from that of every other open stream.
    #[must_use]
    pub fn changes<'a>(
        &'a self,
        table: &'a str,
        (position, serial): (&'a str, u32),
    ) -> Pending<'a, (Description, Box<dyn ChangeStream>)> {
        match self.address.dialect {
            Dialect::Postgres => postgres::changes(self, table, position).boxed(),
            Dialect::Mysql => mysql::changes(self, table, (position, serial)).boxed(),
        }
    }

    /// Drops what [`Source::snapshot_to_follow`] has created for `owner`.
    #[must_use]
    pub fn release<'a>(&'a self, owner: &'a str) -> Pending<'a, ()> {
        match self.address.dialect {
            Dialect::Postgres => postgres::release(self, owner).boxed(),
            Dialect::Mysql => std::future::ready(Ok(())).boxed(),
        }
    }

    /// Limits the time of connecting, and names the server if that fails.
    pub(crate) async fn connected<T>(
        &self,
        connect: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let late = |_elapsed| Err(Error::connection("timed out"));
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connect).await.unwrap_or_else(late);
        let Address { host, port, .. } = &self.address;
        match connected {
            Err(Error::Connection { reason }) => {
                Err(Error::connection(format!("{host}, port {port}: {reason}")))
            }
            other => other,
        }
    }
}

impl Snapshot {
    /// Sends all rows to `sink` as batches of a table, or until its receiver is dropped.
    #[must_use]
    pub fn read(
        mut self,
        layout: &Layout,
        sink: tokio::sync::mpsc::Sender<RecordBatch>,
    ) -> Pending<'_, ()> {
        Box::pin(async move {
            let mut builder = RowBuilder::new(&layout.schema, &layout.targets);
            self.rows.read(&mut builder, &sink).await?;
            send(&mut builder, &sink).await.map(drop)
        })
    }
}

/// Sends the rows of a builder. Returns whether the receiver wants more.
pub(crate) async fn send(builder: &mut RowBuilder, sink: &Sink) -> Result<bool, Error> {
    let is_open = sink.send(builder.take()?).await.is_ok();
    // Parsing does not pause by itself while the socket has bytes.
    tokio::task::yield_now().await;
    Ok(is_open)
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Snapshot").field("position", &self.position).finish_non_exhaustive()
    }
}
