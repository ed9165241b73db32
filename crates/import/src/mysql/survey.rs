//! The definitions of followed tables, and whether the binlog has all their changes.

use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;

use super::catalog::{Table, condition, identifier, literal, split};
use super::tokens::{has_phrase, tokenize};
use super::values::{Kind, Logged};
use super::{connect, end_of_log, log_status, snapshot_position, texts};
use crate::{Column, Error, Followed, Listed, Position, Source, Survey, source};

/// How the binlog has the rows of a table.
#[derive(Debug, Clone)]
pub(crate) struct Encoding {
    pub(super) database: String,
    pub(super) name: String,
    pub(super) columns: Vec<(Logged, Kind)>,
    /// The most columns that can follow those: MariaDB has one for each unique hash index, and
    /// MySQL for each indexed expression.
    pub(super) hidden: usize,
    /// When the table was last created or altered.
    created: String,
}

pub(crate) async fn list(source: &Source, schema: Option<&str>) -> Result<Vec<Listed>, Error> {
    let (mut connection, schema) =
        (connect(source).await?, schema.unwrap_or(&source.address.database));
    let query = format!(
        "SELECT concat(table_schema, '.', table_name), table_schema, table_name \
         FROM information_schema.tables WHERE table_schema = {0} \
         AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') \
         UNION ALL SELECT '', '', '' FROM information_schema.schemata WHERE schema_name = {0} ORDER BY 3",
        literal(schema)
    );
    let rows = texts(&mut connection, &query).await?;
    connection.disconnect().await?;
    Listed::from_rows(rows, Some(schema))
}

pub(crate) async fn survey(
    source: &Source,
    names: &[String],
    earlier: Option<&Survey>,
) -> Result<Survey, Error> {
    let mut connection = connect(source).await?;
    check_settings(&mut connection).await?;
    let end = end(&mut connection).await?;
    let filters = permitted(log_status(&mut connection).await)?.and_then(|mut it| it.pop());
    let is_filtered = filters
        .as_ref()
        .is_some_and(|[_, _, only, ignored]| !only.is_empty() || !ignored.is_empty());
    let mut survey = Survey { end: end.offset(), is_filtered, ..Survey::default() };
    for name in names {
        let known = earlier.and_then(|it| it.tables.get(name)?.as_ref().ok());
        let table = (source.address.database.as_str(), name.as_str());
        let found = inspect(&mut connection, table, (&end.origin, filters.as_ref()), known).await;
        survey.tables.insert(name.clone(), found);
    }
    connection.disconnect().await?;
    Ok(survey)
}

pub(super) async fn end(connection: &mut Conn) -> Result<Position, Error> {
    match snapshot_position(connection).await? {
        Some(end) => Ok(end),
        None => end_of_log(connection)
            .await?
            .ok_or_else(|| Error::cannot_follow("the server has no binlog")),
    }
}

/// Returns `None` for a statement that the server has refused.
fn permitted<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Server { is_transient: false, .. }) => Ok(None),
        result => result.map(Some),
    }
}

async fn check_settings(connection: &mut Conn) -> Result<(), Error> {
    let settings = "SHOW GLOBAL VARIABLES WHERE (Variable_name = 'log_bin' AND Value <> 'ON') \
        OR (Variable_name = 'binlog_format' AND Value <> 'ROW') \
        OR (Variable_name = 'binlog_row_image' AND Value <> 'FULL') \
        OR (Variable_name = 'binlog_row_value_options' AND Value <> '') \
        OR (Variable_name = 'log_bin_compress' AND Value <> 'OFF')";
    if let Some([name, value]) = texts(connection, settings).await?.pop() {
        return Err(Error::cannot_follow(format!(
            "the server has {name} = {value}, but needs an uncompressed binlog with binlog_format = ROW and binlog_row_image = FULL"
        )));
    }
    let unlogged = "SHOW GLOBAL VARIABLES WHERE Value = 'OFF' \
        AND Variable_name IN ('log_slave_updates', 'log_replica_updates')";
    let Some([setting]) = texts(connection, unlogged).await?.pop() else { return Ok(()) };
    // MariaDB shows these to every user.
    let running = "SHOW GLOBAL STATUS WHERE Variable_name IN ('Slave_running', 'Slaves_running')";
    let running = texts(connection, running).await?;
    let sources = match texts::<1>(connection, "SHOW REPLICA STATUS").await {
        sources if running.is_empty() => sources?,
        sources => permitted(sources)?.unwrap_or_default(),
    };
    match sources.is_empty() && running.iter().all(|[_, value]| value == "OFF" || value == "0") {
        true => Ok(()),
        false => Err(Error::cannot_follow(format!("the server is a replica with {setting} = OFF"))),
    }
}

/// Describes a table, unless it is still as `known`. `filters` is the row of [`log_status`].
async fn inspect(
    connection: &mut Conn,
    (database, name): (&str, &str),
    (server, filters): (&str, Option<&[String; 4]>),
    known: Option<&Followed>,
) -> Result<Followed, Error> {
    // The time of an update has whole seconds, so the current second may get another one.
    let status = format!(
        "SELECT table_schema, concat_ws(' ', engine, table_type), create_time, \
         concat(update_time, ' ', update_time < now() - INTERVAL 1 SECOND) \
         FROM information_schema.tables WHERE {}",
        condition(split(database, name))
    );
    let status = texts(connection, &status).await?.pop();
    let [own, kind, created, updated] =
        status.ok_or_else(|| Error::NoTable { table: name.to_owned() })?;
    if kind != "InnoDB BASE TABLE" {
        return Err(Error::cannot_follow(format!(
            "it is not an ordinary InnoDB table, but {kind}"
        )));
    }
    let lists = |databases: &str| databases.split(',').any(|it| it == own);
    if filters.is_some_and(
        |[_, _, only, ignored]| if only.is_empty() { lists(ignored) } else { !lists(only) },
    ) {
        return Err(Error::cannot_follow("binlog_do_db or binlog_ignore_db excludes it"));
    }
    let is_current = |it: &&Followed| {
        it.description.identity == server
            && matches!(&it.encoding, source::Encoding::Mysql(it) if it.created == created)
    };
    let found = match known.filter(is_current) {
        Some(known) => known.clone(),
        None => {
            let table = Table::read(connection, database, name).await?;
            followed(connection, table, server, &created).await?
        }
    };
    Ok(Followed { unconfirmed: filters.is_none().then_some((own, updated)), ..found })
}

/// Refuses a table whose changes the binlog omits, or has in a form that cannot be read.
pub(super) async fn followed(
    connection: &mut Conn,
    table: Table,
    server: &str,
    created: &str,
) -> Result<Followed, Error> {
    let Table { database, name, mut description, kinds, logged, .. } = table;
    description.check_keyed()?;
    let mut columns = description.columns.iter().zip(&logged);
    if let Some((Column { name, definition, .. }, _)) = columns.find(|(_, it)| it.is_none()) {
        let definition = definition.trim_end();
        return Err(Error::cannot_follow(format!(
            "column {name:?} is {definition}, which is not supported"
        )));
    }
    // MariaDB's information schema hides foreign keys from a user who may only read.
    let show = format!("SHOW CREATE TABLE {}.{}", identifier(&database), identifier(&name));
    let shown: Option<(Vec<u8>, Vec<u8>)> = connection
        .query_first::<mysql_async::Row, _>(show)
        .await?
        .and_then(|row| mysql_async::from_row_opt(row).ok());
    let (_, definition) =
        shown.ok_or_else(|| Error::cannot_follow("it is not an ordinary InnoDB table"))?;
    let definition = String::from_utf8_lossy(&definition);
    let tokens = tokenize(&definition);
    if ["on delete cascade", "on update cascade", "on delete set null", "on update set null"]
        .iter()
        .any(|it| has_phrase(&tokens, it))
    {
        return Err(Error::cannot_follow(
            "it has a cascading foreign key, whose changes the binlog omits",
        ));
    }
    let indexes =
        definition.lines().filter(|it| it.starts_with("  KEY ") || it.starts_with("  UNIQUE KEY "));
    let hidden = indexes
        .map(|line| {
            ["USING HASH", " ((", ",("].iter().map(|it| line.matches(it).count()).sum::<usize>()
        })
        .sum();
    server.clone_into(&mut description.identity);
    let (columns, created) =
        (logged.into_iter().flatten().zip(kinds).collect(), created.to_owned());
    let encoding = source::Encoding::Mysql(Encoding { database, name, columns, hidden, created });
    Ok(Followed { description, unconfirmed: None, encoding })
}
