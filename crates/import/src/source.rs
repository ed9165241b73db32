//! The interface that both databases have: snapshots and change streams.

use std::collections::BTreeMap;

use alluvium_types::{LogWitness, PasswordRef};
use arrow::array::RecordBatch;
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::layout::RowBuilder;
use crate::limits::CONNECT_TIMEOUT;
use crate::{
    Address, Checkpoint, Description, Dialect, Error, Event, Layout, LogOffset, Position, mysql,
    postgres,
};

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

/// A table that can be followed.
#[derive(Debug, Clone)]
pub struct Followed {
    /// Its definition.
    pub description: Description,
    /// Set if the source hides whether it logs the table's changes: the database by which it would
    /// filter them, and a text that changes when the table is written.
    pub unconfirmed: Option<(String, String)>,
    pub(crate) encoding: Encoding,
}

/// How the log of a source has the rows of a table.
#[derive(Debug, Clone)]
pub(crate) enum Encoding {
    Postgres(postgres::Encoding),
    Mysql(mysql::Encoding),
}

/// The present state of a source and of some of its tables.
#[derive(Debug, Default)]
pub struct Survey {
    /// The end of the log before the tables were read.
    pub end: LogOffset,
    /// Each table by its requested name, or why it cannot be followed.
    pub tables: BTreeMap<String, Result<Followed, Error>>,
    /// The bytes of log that the source keeps for the owner.
    pub retained_bytes: u64,
    /// Whether the binlog leaves out some databases. It then also lacks the DDL that a session in one
    /// of them runs on any table.
    pub is_filtered: bool,
}

/// A table of a source's schema.
#[derive(Debug, Clone)]
pub struct Listed {
    /// The name by which it is read.
    pub source_table: String,
    /// Its schema, or in MySQL its database.
    pub schema: String,
    /// Its name in that schema.
    pub table: String,
}

impl Listed {
    /// Takes the fields in their order. A schema without tables has one row without a table.
    pub(crate) fn from_rows(
        rows: Vec<[String; 3]>,
        schema: Option<&str>,
    ) -> Result<Vec<Self>, Error> {
        if let Some(schema) = schema.filter(|_| rows.is_empty()) {
            return Err(Error::NoSchema { schema: schema.to_owned() });
        }
        let all = rows.into_iter().map(|[source_table, schema, table]| Self {
            source_table,
            schema,
            table,
        });
        Ok(all.filter(|it| !it.table.is_empty()).collect())
    }
}

/// The changes to stream.
#[derive(Debug)]
pub struct StreamRequest {
    /// At least one table, each with the point after which it needs its changes.
    pub tables: Vec<(Followed, Checkpoint)>,
    /// The [`Survey::end`] of their descriptions.
    pub described_at: LogOffset,
    /// It must differ from that of every other open stream.
    pub serial: u32,
}

/// The result of a [`StreamRequest`].
#[expect(missing_debug_implementations, reason = "a stream is a connection")]
pub enum Opened {
    /// The changes of all tables.
    Stream(Box<dyn ChangeStream>),
    /// The places in the request of the tables whose checkpoints the source's log does not have.
    Lost(Vec<usize>),
}

/// The rows of a snapshot.
pub(crate) trait RowReader: Send {
    /// Releases the previous table, and prepares to read a followed one.
    fn select<'a>(&'a mut self, table: &'a str, owner: &'a str) -> Pending<'a, Followed>;

    /// Reads all rows, and passes each full batch to `sink` until that returns false.
    fn read<'a>(&'a mut self, builder: &'a mut RowBuilder, sink: &'a Sink) -> Pending<'a, ()>;
}

/// Takes the batches of a snapshot. Sending fails once the receiver is dropped.
pub(crate) type Sink = tokio::sync::mpsc::Sender<RecordBatch>;

/// The changes of some tables, in the order of their commits.
pub trait ChangeStream: Send {
    /// Waits for the next event, which comes every few seconds from an idle source too. Nothing is
    /// lost if the future is dropped.
    fn next(&mut self) -> Pending<'_, Event>;

    /// Lets the source discard its log up to a position that is durable here. It must be called
    /// every few seconds, or the source closes the connection. A new position should directly follow
    /// a [`Source::survey`], which fails if the source would take it for a synchronous standby's.
    fn acknowledge(&mut self, offset: LogOffset) -> Pending<'_, ()>;
}

impl Source {
    /// Begins a read-only snapshot. No row is read yet.
    pub fn snapshot<'a>(&'a self, selection: &'a Selection) -> Pending<'a, Snapshot> {
        match self.address.dialect {
            Dialect::Postgres => postgres::snapshot(self, selection).boxed(),
            Dialect::Mysql => mysql::snapshot(self, selection).boxed(),
        }
    }

    /// Lists the tables of a schema, or of the whole database, without views and partitions.
    pub fn list<'a>(&'a self, schema: Option<&'a str>) -> Pending<'a, Vec<Listed>> {
        match self.address.dialect {
            Dialect::Postgres => postgres::list(self, schema).boxed(),
            Dialect::Mysql => mysql::list(self, schema).boxed(),
        }
    }

    /// Describes tables, and fails if the server cannot be followed. `owner` is the prefix of what
    /// their stream creates at the source. An open stream's `earlier` survey spares the source the
    /// definitions whose changes the stream would report.
    pub fn survey<'a>(
        &'a self,
        tables: &'a [String],
        owner: &'a str,
        earlier: Option<&'a Survey>,
    ) -> Pending<'a, Survey> {
        match self.address.dialect {
            Dialect::Postgres => postgres::survey(self, tables, owner).boxed(),
            Dialect::Mysql => mysql::survey(self, tables, earlier).boxed(),
        }
    }

    /// Fails unless the user may read the log.
    pub fn check_privileges(&self, serial: u32) -> Pending<'_, ()> {
        match self.address.dialect {
            Dialect::Postgres => postgres::check_privileges(self).boxed(),
            Dialect::Mysql => mysql::check_privileges(self, serial).boxed(),
        }
    }

    /// Adds tables to the stream that has reached `joined`, or else to a new one that replaces the
    /// owner's earlier ones. Returns the position to pass to [`Source::snapshot_in`].
    pub fn publish<'a>(
        &'a self,
        tables: &'a [String],
        (owner, serial): (&'a str, u32),
        joined: Option<&'a Position>,
    ) -> Pending<'a, Position> {
        match self.address.dialect {
            Dialect::Postgres => postgres::publish(self, tables, owner, serial, joined).boxed(),
            Dialect::Mysql => std::future::ready(Ok(Position::default())).boxed(),
        }
    }

    /// Begins a snapshot of tables, at an exact position of the stream that has reached `stream`.
    /// [`Snapshot::select`] then chooses each table.
    pub fn snapshot_in<'a>(
        &'a self,
        tables: &'a [String],
        (stream, serial): (&'a Position, u32),
    ) -> Pending<'a, (Snapshot, Position)> {
        Box::pin(async move {
            let (rows, position) = match self.address.dialect {
                Dialect::Postgres => postgres::snapshot_in(self, stream, serial).await?,
                Dialect::Mysql => mysql::snapshot_in(self, tables).await?,
            };
            Ok((
                Snapshot {
                    description: Description::default(),
                    position: Some(position.to_string()),
                    rows,
                },
                position,
            ))
        })
    }

    /// Returns the evidence for the position of a snapshot that is still open.
    pub fn witness<'a>(&'a self, position: &'a Position, serial: u32) -> Pending<'a, LogWitness> {
        match self.address.dialect {
            Dialect::Postgres => postgres::witness(self, position).boxed(),
            Dialect::Mysql => mysql::witness(self, position, serial).boxed(),
        }
    }

    /// Opens one stream for several tables.
    pub fn changes(&self, request: StreamRequest) -> Pending<'_, Opened> {
        match self.address.dialect {
            Dialect::Postgres => postgres::changes(self, request).boxed(),
            Dialect::Mysql => mysql::changes(self, request).boxed(),
        }
    }

    /// Removes all other tables from the owner's stream, and without any, the stream itself.
    pub fn retain<'a>(&'a self, tables: &'a [String], owner: &'a str) -> Pending<'a, ()> {
        match self.address.dialect {
            Dialect::Postgres => postgres::retain(self, tables, owner).boxed(),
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
    /// Chooses the table that [`Self::read`] reads.
    ///
    /// # Errors
    /// If it cannot be followed, or has been rewritten since the snapshot began.
    pub async fn select(&mut self, table: &str, owner: &str) -> Result<(), Error> {
        self.description = self.rows.select(table, owner).await?.description;
        Ok(())
    }

    /// Sends all rows to `sink` as batches of a table. Unless it gets to their end, the snapshot
    /// cannot be used again.
    pub fn read<'a>(
        &'a mut self,
        layout: &'a Layout,
        sink: tokio::sync::mpsc::Sender<RecordBatch>,
    ) -> Pending<'a, ()> {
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
