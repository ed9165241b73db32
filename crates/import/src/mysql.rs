//! MySQL and MariaDB: snapshots with one `SELECT`, and changes from the row events of the binlog.

use std::collections::BTreeSet;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, DriverError, OptsBuilder, Row, SslOpts, Statement};

use crate::address::Tls;
use crate::layout::RowBuilder;
use crate::limits::{KEEPALIVE, MESSAGE_BYTES_MAX};
use crate::source::{Pending, RowReader, Sink, send};
use crate::{Error, Followed, Position, Selection, Snapshot, Source, password};
use catalog::Table;
use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;
use values::Kind;

mod binlog;
mod catalog;
mod json;
mod statements;
mod survey;
mod tokens;
mod values;
mod witness;

pub(crate) use survey::{Encoding, list, survey};
pub(crate) use witness::{changes, check_privileges, witness};

/// A snapshot can wait for the log, or for the stream, for a long time. Each kind of server skips
/// the comment with the settings of the other.
const SETTINGS: &str = "SET NAMES utf8mb4, time_zone = '+00:00', net_write_timeout = 600, \
    lock_wait_timeout = 10, sql_select_limit = 18446744073709551615, autocommit = 1, \
    completion_type = 0, wait_timeout = 28800, sql_big_selects = 1, \
    sql_mode = REPLACE(@@sql_mode, 'PAD_CHAR_TO_FULL_LENGTH', '') \
    /*!50708 , max_execution_time = 0 */ /*M!100300 , max_statement_time = 0, \
    idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0 */";
/// `mysql_async` ignores a wrong host name only if the error's text has this word. rustls no longer
/// prints it, but does print the expected name, after it has verified the chain.
const ANY_HOST: &str = "NotValidForName.invalid";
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

async fn connect(source: &Source) -> Result<Conn, Error> {
    connect_for(source, MESSAGE_BYTES_MAX).await
}

async fn connect_for(source: &Source, message_bytes: usize) -> Result<Conn, Error> {
    let address = &source.address;
    let plain = OptsBuilder::default()
        .ip_or_hostname(&address.host)
        .tcp_port(address.port)
        .user(Some(&address.user))
        .pass(password::read(&source.password)?)
        .db_name(Some(&address.database))
        .prefer_socket(false)
        .tcp_keepalive(Some(KEEPALIVE))
        .max_allowed_packet(Some(message_bytes))
        // Tokens are sent as they are, so only to a server that is authenticated.
        .enable_cleartext_plugin(Tls::VerifyCa <= address.tls)
        .init(vec![SETTINGS]);
    let trusted = if Tls::VerifyCa <= address.tls { address.trusted()? } else { Vec::new() };
    let is_usable = |it: &CertificateDer<'_>| RootCertStore::empty().add(it.clone()).is_ok();
    let tls = SslOpts::default()
        .with_root_certs(
            trusted.into_iter().filter(is_usable).map(|it| it.to_vec().into()).collect(),
        )
        .with_disable_built_in_roots(address.authority.is_some())
        .with_danger_skip_domain_validation(address.tls == Tls::VerifyCa)
        .with_danger_accept_invalid_certs(address.tls < Tls::VerifyCa);
    let connect = async {
        match Conn::new(plain.clone().ssl_opts((address.tls != Tls::Disable).then(|| tls.clone())))
            .await
        {
            // Only the second time, because a proxy may route by the name.
            Err(mysql_async::Error::Io(_)) if address.tls == Tls::VerifyCa => {
                Ok(Conn::new(plain.ssl_opts(tls.with_danger_tls_hostname_override(Some(ANY_HOST))))
                    .await?)
            }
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
    snapshot_position(connection).await
}

/// Returns the position of the open snapshot, or else of the last commit. It needs no privilege.
async fn snapshot_position(connection: &mut Conn) -> Result<Option<Position>, Error> {
    let status = texts(connection, "SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
    let value = |wanted: &str| {
        let found = status.iter().find(|[name, _]| name.to_lowercase().ends_with(wanted));
        found.map(|[_, value]| value.clone()).filter(|value| !value.is_empty())
    };
    let place = value("_file").zip(value("_position").and_then(|it| it.parse().ok()));
    let origin = server_of(connection).await?;
    Ok(place.map(|(file, byte)| Position { origin, file, byte }))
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
    let origin = server_of(connection).await?;
    Ok(place.map(|(file, byte)| Position { origin, file, byte }))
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
    let (position, rows) = (
        position.map(|it| it.to_string()),
        Select {
            connection,
            database: source.address.database.clone(),
            query: Some((statement, kinds)),
        },
    );
    Ok(Snapshot { description, position, rows: Box::new(rows) })
}

pub(crate) async fn snapshot_in(
    source: &Source,
    tables: &[String],
) -> Result<(Box<dyn RowReader>, Position), Error> {
    let (mut connection, database) = (connect(source).await?, source.address.database.clone());
    let mut position = begin(&mut connection).await?;
    if position.is_none() {
        // While no transaction writes to the tables, the end of the log is the snapshot's position.
        let mut locker = connect(source).await?;
        connection.query_drop("ROLLBACK").await?;
        lock(&mut locker, tables.iter().map(|it| catalog::quoted(&database, it)).collect()).await?;
        begin(&mut connection).await?;
        position = end_of_log(&mut locker).await?;
        locker.disconnect().await?;
    }
    let position = position.ok_or_else(|| Error::cannot_follow("the server has no binlog"))?;
    connection.query_drop("SAVEPOINT unlocked").await?;
    Ok((Box::new(Select { connection, database, query: None }), position))
}

/// A read lock yields to writers, so a busy table never grants one. A write lock does not yield, but
/// stops all other statements on the table while it waits.
async fn lock(connection: &mut Conn, tables: BTreeSet<String>) -> Result<(), Error> {
    let statement = |mode| {
        format!(
            "LOCK TABLES {}",
            tables.iter().map(|it| format!("{it} {mode}")).collect::<Vec<_>>().join(", ")
        )
    };
    connection.query_drop("SET lock_wait_timeout = 1").await?;
    match connection.query_drop(statement("READ")).await.map_err(Error::from) {
        Err(busy @ Error::Server { is_transient: true, .. }) => {
            connection.query_drop(statement("WRITE")).await.or(Err(busy))
        }
        locked => locked,
    }
}

/// The rows of a prepared query. Unlike the text protocol, its results have every digit of a float.
struct Select {
    connection: Conn,
    database: String,
    query: Option<(Statement, Vec<Kind>)>,
}

impl RowReader for Select {
    fn select<'a>(&'a mut self, table: &'a str, _owner: &'a str) -> Pending<'a, Followed> {
        Box::pin(async move {
            let Self { connection, database, query } = self;
            connection.query_drop("ROLLBACK TO unlocked").await?;
            // This keeps the definition from changing. The description has the better errors.
            let locked = connection
                .query_drop(format!("SELECT 1 FROM {} LIMIT 1", catalog::quoted(database, table)))
                .await;
            let (server, table) =
                (server_of(connection).await?, Table::read(connection, database, table).await?);
            locked?;
            *query = Some((table.statement.clone(), table.kinds.clone()));
            survey::followed(connection, table, &server, "").await
        })
    }

    fn read<'a>(&'a mut self, builder: &'a mut RowBuilder, sink: &'a Sink) -> Pending<'a, ()> {
        Box::pin(async move {
            let (statement, kinds) = self.query.as_ref().expect("a table is selected");
            let mut result = self.connection.exec_iter(statement, ()).await?;
            if result.columns_ref().len() != kinds.len() {
                return Err(Error::connection(
                    "the columns of the source changed while it was read",
                ));
            }
            let mut buffer = String::new();
            while let Some(row) = result.next().await? {
                for (at, kind) in kinds.iter().enumerate() {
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
