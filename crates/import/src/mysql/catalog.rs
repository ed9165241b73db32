//! The columns, types and keys of MySQL's tables and queries.

use alluvium_types::{DataType, TimeUnit};
use mysql_async::consts::{ColumnFlags, ColumnType};
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Statement};

use super::values::{Kind, Logged};
use super::{log_status, texts};
use crate::description::decimal;
use crate::{Column, Description, Error};

/// The collation of bytes that are not text.
const BINARY: u16 = 63;

/// A table or view, with the query for all its rows.
pub(super) struct Table {
    pub(super) database: String,
    pub(super) name: String,
    pub(super) description: Description,
    pub(super) statement: Statement,
    pub(super) kinds: Vec<Kind>,
    /// How the binlog has each column; `None` if that cannot be read.
    pub(super) logged: Vec<Option<Logged>>,
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns the condition for the rows about one table in the information schema. Hexadecimal
/// literals mean the same in every SQL mode.
fn condition(schema_column: &str, database: &str, table: &str) -> String {
    let hex = |text: &str| text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>();
    let (database, table) = (hex(database), hex(table));
    format!("{schema_column} = _utf8mb4 x'{database}' AND table_name = _utf8mb4 x'{table}'")
}

impl Table {
    /// Reads `table` or `database.table`.
    pub(super) async fn read(
        connection: &mut Conn,
        database: &str,
        table: &str,
    ) -> Result<Self, Error> {
        let (database, name) = table.split_once('.').unwrap_or((database, table));
        let condition = condition("table_schema", database, name);
        let columns = format!(
            "SELECT table_schema, table_name, column_name, column_type, character_set_name \
             FROM information_schema.columns WHERE {condition} ORDER BY ordinal_position"
        );
        let columns = texts::<5>(connection, &columns).await?;
        let Some([database, name, ..]) = columns.first().cloned() else {
            return Err(Error::NoTable { table: table.to_owned() });
        };
        // By name, because `*` leaves out invisible columns.
        let list =
            columns.iter().map(|[_, _, column, _, _]| identifier(column)).collect::<Vec<_>>();
        let from = format!("{}.{}", identifier(&database), identifier(&name));
        let statement = connection.prep(format!("SELECT {} FROM {from}", list.join(", "))).await?;
        let (mut description, kinds) = describe(&statement)?;
        let mut logged = Vec::new();
        for (column, [.., declared, charset]) in description.columns.iter_mut().zip(columns) {
            logged.push(Logged::of(&declared, &charset));
            column.definition = format!("{declared} {charset}");
            column.source_type = declared;
        }
        let key = format!(
            "SELECT column_name FROM information_schema.statistics \
             WHERE {condition} AND index_name = 'PRIMARY' ORDER BY seq_in_index"
        );
        description.key = texts(connection, &key).await?.into_iter().map(|[name]| name).collect();
        Ok(Self { database, name, description, statement, kinds, logged })
    }

    pub(super) fn quoted_name(&self) -> String {
        format!("{}.{}", identifier(&self.database), identifier(&self.name))
    }

    pub(super) async fn check_replicable(&self, connection: &mut Conn) -> Result<(), Error> {
        self.description.check_keyed()?;
        let mut columns = self.description.columns.iter().zip(&self.logged);
        if let Some((Column { name, definition, .. }, _)) = columns.find(|(_, it)| it.is_none()) {
            let definition = definition.trim_end();
            return Err(Error::cannot_follow(format!(
                "column {name:?} is {definition}, which is not supported"
            )));
        }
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
        self.check_logged(connection).await?;
        let (own, keys) = (
            condition("table_schema", &self.database, &self.name),
            condition("constraint_schema", &self.database, &self.name),
        );
        let obstacles = format!(
            "SELECT 'it is not an ordinary InnoDB table' FROM information_schema.tables \
             WHERE {own} AND NOT (engine = 'InnoDB' AND table_type = 'BASE TABLE') \
             UNION ALL SELECT 'it has a cascading foreign key, whose changes the binlog omits' \
             FROM information_schema.referential_constraints WHERE {keys} \
             AND (update_rule IN ('CASCADE', 'SET NULL') OR delete_rule IN ('CASCADE', 'SET NULL'))"
        );
        let obstacle = texts(connection, &obstacles).await?.pop();
        obstacle.map_or(Ok(()), |[reason]| Err(Error::cannot_follow(reason)))
    }

    /// Refuses a server whose binlog omits changes of the table, as far as the user may see that.
    async fn check_logged(&self, connection: &mut Conn) -> Result<(), Error> {
        for [_, _, only, ignored] in permitted(log_status(connection).await)? {
            let lists = |databases: &str| databases.split(',').any(|it| it == self.database);
            let is_logged = if only.is_empty() { !lists(&ignored) } else { lists(&only) };
            if !is_logged {
                return Err(Error::cannot_follow("binlog_do_db or binlog_ignore_db excludes it"));
            }
        }
        let unlogged = "SHOW GLOBAL VARIABLES WHERE Value = 'OFF' \
            AND Variable_name IN ('log_slave_updates', 'log_replica_updates')";
        let Some([setting]) = texts(connection, unlogged).await?.pop() else { return Ok(()) };
        let running = "SHOW GLOBAL STATUS WHERE Variable_name = 'Slave_running' AND Value = 'ON'";
        let mut sources = permitted(texts::<1>(connection, "SHOW REPLICA STATUS").await)?;
        sources.extend(texts(connection, running).await?);
        match sources.is_empty() {
            true => Ok(()),
            false => {
                Err(Error::cannot_follow(format!("the server is a replica with {setting} = OFF")))
            }
        }
    }
}

/// Returns no rows for a statement that the server has refused.
fn permitted<T>(rows: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    match rows {
        Err(Error::Server { .. }) => Ok(Vec::new()),
        rows => rows,
    }
}

/// Describes the result of a prepared query.
pub(super) fn describe(statement: &Statement) -> Result<(Description, Vec<Kind>), Error> {
    let column = |column: &mysql_async::Column| {
        let ((data_type, loss), name) = (type_of(column), column.name_str().into_owned());
        let kind = match (column.column_type(), &data_type) {
            (ColumnType::MYSQL_TYPE_BIT, _) => Kind::Bits,
            (_, DataType::Binary) => Kind::Bytes,
            (_, DataType::Date32) => Kind::Date,
            _ => Kind::Other,
        };
        let source_type =
            format!("{:?}", column.column_type()).replace("MYSQL_TYPE_", "").to_lowercase();
        (Column { name, definition: source_type.clone(), source_type, data_type, loss }, kind)
    };
    let (columns, kinds): (Vec<_>, Vec<_>) = statement.columns().iter().map(column).unzip();
    match columns.is_empty() {
        true => Err(Error::Columns { reason: "the source has no columns".to_owned() }),
        false => Ok((Description { columns, ..Description::default() }, kinds)),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "all other types are strings or bytes")]
fn type_of(column: &mysql_async::Column) -> (DataType, Option<&'static str>) {
    use ColumnType as T;
    let (length, is_unsigned) =
        (column.column_length(), column.flags().contains(ColumnFlags::UNSIGNED_FLAG));
    let integer = |signed, unsigned| if is_unsigned { unsigned } else { signed };
    let exact = match column.column_type() {
        T::MYSQL_TYPE_TINY | T::MYSQL_TYPE_BIT if length == 1 => DataType::Boolean,
        T::MYSQL_TYPE_TINY => integer(DataType::Int8, DataType::UInt8),
        T::MYSQL_TYPE_SHORT => integer(DataType::Int16, DataType::UInt16),
        T::MYSQL_TYPE_INT24 | T::MYSQL_TYPE_LONG => integer(DataType::Int32, DataType::UInt32),
        T::MYSQL_TYPE_LONGLONG => integer(DataType::Int64, DataType::UInt64),
        T::MYSQL_TYPE_BIT => DataType::UInt64,
        T::MYSQL_TYPE_YEAR => DataType::Int16,
        T::MYSQL_TYPE_FLOAT => DataType::Float32,
        T::MYSQL_TYPE_DOUBLE => DataType::Float64,
        T::MYSQL_TYPE_NEWDECIMAL | T::MYSQL_TYPE_DECIMAL => {
            // The length counts the sign and the point.
            let (length, scale) =
                (i32::try_from(length).unwrap_or(99), i32::from(column.decimals()));
            return decimal(
                (length - i32::from(!is_unsigned) - i32::from(0 < scale)).max(1),
                scale,
            );
        }
        T::MYSQL_TYPE_DATE | T::MYSQL_TYPE_NEWDATE => DataType::Date32,
        // It ranges over 838 hours in both directions.
        T::MYSQL_TYPE_TIME => DataType::Duration(TimeUnit::Microsecond),
        T::MYSQL_TYPE_DATETIME => DataType::Timestamp(TimeUnit::Microsecond, None),
        T::MYSQL_TYPE_TIMESTAMP => {
            DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".to_owned()))
        }
        T::MYSQL_TYPE_JSON | T::MYSQL_TYPE_NULL => DataType::Utf8,
        T::MYSQL_TYPE_GEOMETRY | T::MYSQL_TYPE_VECTOR => {
            return (DataType::Binary, Some("stored as bytes, because there is no such type here"));
        }
        _ if column.character_set() == BINARY => DataType::Binary,
        _ => DataType::Utf8,
    };
    (exact, None)
}
