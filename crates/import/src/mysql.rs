//! MySQL and MariaDB: snapshots with one `SELECT`, and changes from the row events of the binlog.
//!
//! A position is `FILE:OFFSET on server ID`, and is valid only on that server.

use std::path::PathBuf;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, DriverError, OptsBuilder, Row, SslOpts, Statement};

use crate::address::Tls;
use crate::layout::RowBuilder;
use crate::limits::{KEEPALIVE, MESSAGE_BYTES_MAX};
use crate::source::{Pending, RowReader, Sink, send};
use crate::{ChangeStream, Description, Error, Selection, Snapshot, Source, password};
use catalog::Table;
use values::Kind;

mod binlog;
mod catalog;
mod json;
mod statements;
mod values;

/// A write of the snapshot can wait this long for the log, in seconds.
const SETTINGS: &str = "SET NAMES utf8mb4, time_zone = '+00:00', net_write_timeout = 600, \
    lock_wait_timeout = 10, sql_select_limit = 18446744073709551615, \
    sql_mode = REPLACE(@@sql_mode, 'PAD_CHAR_TO_FULL_LENGTH', '')";
const ACCESS_DENIED: u16 = 1045;
/// Too many connections, shutdown, lock timeout, deadlock, and an interrupted or killed query.
const TRANSIENT: [u16; 7] = [1040, 1053, 1205, 1213, 1317, 1412, 1927];

impl From<mysql_async::Error> for Error {
    fn from(error: mysql_async::Error) -> Self {
        if let mysql_async::Error::Server(error) = error {
            let (is_transient, is_of_password) =
                (TRANSIENT.contains(&error.code), error.code == ACCESS_DENIED);
            return Self::Server { message: error.message, is_transient, is_of_password };
        }
        let causes =
            std::iter::successors(Some(&error as &dyn std::error::Error), |it| it.source());
        Self::connection(causes.last().map(ToString::to_string).unwrap_or_default())
    }
}

/// A place in the binlog.
#[derive(Debug, Clone)]
struct Position {
    file: String,
    offset: u64,
    server: String,
}

impl Position {
    fn parse(text: &str) -> Option<Self> {
        let (place, server) = text.rsplit_once(" on server ")?;
        let (file, offset) = place.rsplit_once(':')?;
        Some(Self {
            file: file.to_owned(),
            offset: offset.parse().ok()?,
            server: server.to_owned(),
        })
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{} on server {}", self.file, self.offset, self.server)
    }
}

async fn connect(source: &Source) -> Result<Conn, Error> {
    let address = &source.address;
    let plain = OptsBuilder::default()
        .ip_or_hostname(&address.host)
        .tcp_port(address.port)
        .user(Some(&address.user))
        .pass(password::read(&source.password)?)
        .db_name(Some(&address.database))
        .prefer_socket(false)
        .tcp_keepalive(Some(KEEPALIVE))
        .max_allowed_packet(Some(MESSAGE_BYTES_MAX))
        .init(vec![SETTINGS]);
    let authority = address.authority.iter().map(|path| PathBuf::from(path).into());
    let tls = SslOpts::default()
        .with_root_certs(authority.collect())
        .with_disable_built_in_roots(address.authority.is_some())
        .with_danger_accept_invalid_certs(address.tls != Tls::VerifyFull);
    let tls = Some(tls).filter(|_| address.tls != Tls::Disable);
    let connect = async {
        match Conn::new(plain.clone().ssl_opts(tls)).await {
            Err(mysql_async::Error::Driver(DriverError::NoClientSslFlagFromServer)) => {
                match address.tls == Tls::Prefer {
                    true => Ok(Conn::new(plain).await?),
                    false => Err(Error::connection("the server does not offer TLS")),
                }
            }
            connected => Ok(connected?),
        }
    };
    source.connected(connect).await
}

/// Returns the rows of a small result as text, with an empty text for NULL.
async fn texts<const N: usize>(
    connection: &mut Conn,
    query: &str,
) -> Result<Vec<[String; N]>, Error> {
    let text = |row: &Row, at| row.get_opt(at).and_then(Result::ok).unwrap_or_default();
    let rows: Vec<Row> = connection.query(query).await?;
    Ok(rows.iter().map(|row| std::array::from_fn(|at| text(row, at))).collect())
}

/// Returns what tells this server from its replicas.
async fn server_of(connection: &mut Conn) -> Result<String, Error> {
    let query = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('server_id', 'server_uuid')";
    Ok(texts(connection, query).await?.pop().map(|[_, value]| value).unwrap_or_default())
}

/// Begins a transaction, and returns its position if the server reports one, as MariaDB does.
async fn begin(connection: &mut Conn) -> Result<Option<Position>, Error> {
    connection.query_drop("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    connection.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY").await?;
    let status = texts(connection, "SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
    let value = |wanted: &str| {
        let found = status.iter().find(|[name, _]| name.to_lowercase().ends_with(wanted));
        found.map(|[_, value]| value.clone()).filter(|value| !value.is_empty())
    };
    let place = value("_file").zip(value("_position").and_then(|it| it.parse().ok()));
    let server = server_of(connection).await?;
    Ok(place.map(|(file, offset)| Position { file, offset, server }))
}

/// Returns the binlog's file and offset, the databases that it is limited to, and those it ignores.
async fn log_status(connection: &mut Conn) -> Result<Vec<[String; 4]>, Error> {
    match texts(connection, "SHOW BINARY LOG STATUS").await {
        // Its name before MySQL 8.2.
        Err(Error::Server { .. }) => texts(connection, "SHOW MASTER STATUS").await,
        status => status,
    }
}

async fn end_of_log(connection: &mut Conn) -> Result<Option<Position>, Error> {
    let place = log_status(connection)
        .await?
        .pop()
        .and_then(|[file, offset, ..]| Some((file, offset.parse().ok()?)));
    let server = server_of(connection).await?;
    Ok(place.map(|(file, offset)| Position { file, offset, server }))
}

pub(crate) async fn snapshot(source: &Source, selection: &Selection) -> Result<Snapshot, Error> {
    let mut connection = connect(source).await?;
    let position = match begin(&mut connection).await? {
        Some(position) => Some(position),
        // Only lineage shows it, and reading it takes a privilege.
        None => end_of_log(&mut connection).await.ok().flatten(),
    };
    let (description, statement, kinds) = match selection {
        Selection::Table(table) => {
            let table = Table::read(&mut connection, &source.address.database, table).await?;
            (table.description, table.statement, table.kinds)
        }
        Selection::Query(query) => {
            let statement = connection.prep(query.trim_end().trim_end_matches(';')).await?;
            let (description, kinds) = catalog::describe(&statement)?;
            (description, statement, kinds)
        }
    };
    let (position, rows) =
        (position.map(|it| it.to_string()), Select { connection, statement, kinds });
    Ok(Snapshot { description, position, rows: Box::new(rows) })
}

async fn followed(connection: &mut Conn, source: &Source, table: &str) -> Result<Table, Error> {
    let table = Table::read(connection, &source.address.database, table).await?;
    table.check_replicable(connection).await?;
    Ok(table)
}

pub(crate) async fn describe_followed(source: &Source, table: &str) -> Result<Description, Error> {
    Ok(followed(&mut connect(source).await?, source, table).await?.description)
}

pub(crate) async fn snapshot_to_follow(source: &Source, table: &str) -> Result<Snapshot, Error> {
    let mut connection = connect(source).await?;
    let name = followed(&mut connection, source, table).await?.quoted_name();
    let mut position = begin(&mut connection).await?;
    if position.is_none() {
        // While no transaction writes to the table, the end of the log is the snapshot's position.
        let mut locker = connect(source).await?;
        connection.query_drop("ROLLBACK").await?;
        locker.query_drop(format!("LOCK TABLES {name} READ")).await?;
        begin(&mut connection).await?;
        position = end_of_log(&mut locker).await?;
        locker.disconnect().await?;
    }
    let position = position.ok_or_else(|| Error::cannot_follow("the server has no binlog"))?;
    let Table { description, statement, kinds, .. } =
        followed(&mut connection, source, table).await?;
    let rows = Box::new(Select { connection, statement, kinds });
    Ok(Snapshot { description, position: Some(position.to_string()), rows })
}

pub(crate) async fn check(
    source: &Source,
    table: &str,
    position: &str,
) -> Result<Option<Description>, Error> {
    let mut connection = connect(source).await?;
    let description = followed(&mut connection, source, table).await?.description;
    let server = server_of(&mut connection).await?;
    connection.disconnect().await?;
    // The stream itself reports a purged file.
    Ok(Position::parse(position).filter(|it| it.server == server).map(|_| description))
}

pub(crate) async fn changes(
    source: &Source,
    table: &str,
    (position, serial): (&str, u32),
) -> Result<(Description, Box<dyn ChangeStream>), Error> {
    let mut connection = connect(source).await?;
    let table = followed(&mut connection, source, table).await?;
    let server = server_of(&mut connection).await?;
    let position = Position::parse(position).filter(|position| position.server == server);
    let position = position.ok_or_else(|| Error::connection("another server has responded"))?;
    let description = table.description.clone();
    Ok((description, Box::new(binlog::Binlog::start(connection, table, position, serial).await?)))
}

/// The rows of a prepared query. Unlike the text protocol, its results have every digit of a float.
struct Select {
    connection: Conn,
    statement: Statement,
    kinds: Vec<Kind>,
}

impl RowReader for Select {
    fn read<'a>(&'a mut self, builder: &'a mut RowBuilder, sink: &'a Sink) -> Pending<'a, ()> {
        Box::pin(async move {
            let mut result = self.connection.exec_iter(&self.statement, ()).await?;
            if result.columns_ref().len() != self.kinds.len() {
                return Err(Error::connection(
                    "the columns of the source changed while it was read",
                ));
            }
            let mut buffer = String::new();
            while let Some(row) = result.next().await? {
                for (at, kind) in self.kinds.iter().enumerate() {
                    let value = row.as_ref(at).unwrap_or(&mysql_async::Value::NULL);
                    builder.push(at, values::text_of(value, *kind, &mut buffer)?)?;
                }
                builder.end_row();
                if builder.is_full() && !send(builder, sink).await? {
                    break;
                }
            }
            Ok(())
        })
    }
}
