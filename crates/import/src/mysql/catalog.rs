//! The columns, types and keys of MySQL's tables and queries.

use alluvium_types::{DataType, TimeUnit};
use mysql_async::consts::{ColumnFlags, ColumnType};
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Statement};
use xxhash_rust::xxh3::xxh3_64;

use super::texts;
use super::values::{Kind, Logged};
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

pub(super) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns the database and the name of `table` or `database.table`.
pub(super) fn split<'a>(database: &'a str, table: &'a str) -> (&'a str, &'a str) {
    table.split_once('.').unwrap_or((database, table))
}

pub(super) fn quoted(database: &str, table: &str) -> String {
    let (database, name) = split(database, table);
    format!("{}.{}", identifier(database), identifier(name))
}

/// A hexadecimal literal means the same in every SQL mode.
pub(super) fn literal(text: &str) -> String {
    format!("_utf8mb4 x'{}'", text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>())
}

/// Returns the condition for the rows about one table in the information schema.
pub(super) fn condition((database, name): (&str, &str)) -> String {
    format!("table_schema = {} AND table_name = {}", literal(database), literal(name))
}

impl Table {
    /// Reads `table` or `database.table`.
    pub(super) async fn read(
        connection: &mut Conn,
        database: &str,
        table: &str,
    ) -> Result<Self, Error> {
        let condition = condition(split(database, table));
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
            if let Some(Some(Logged::Enum(labels) | Logged::Set(labels))) = logged.last() {
                column.labels.clone_from(labels);
            }
            (column.identity, column.version, column.source_type) =
                (charset, format!("{:x}", xxh3_64(declared.as_bytes())), declared);
        }
        let key = format!(
            "SELECT column_name FROM information_schema.statistics \
             WHERE {condition} AND index_name = 'PRIMARY' ORDER BY seq_in_index"
        );
        description.key = texts(connection, &key).await?.into_iter().map(|[name]| name).collect();
        Ok(Self { database, name, description, statement, kinds, logged })
    }
}

/// Describes the result of a prepared query.
pub(super) fn describe(statement: &Statement) -> Result<(Description, Vec<Kind>), Error> {
    let column = |column: &mysql_async::Column| {
        let (stored, name) = (type_of(column), column.name_str().into_owned());
        let kind = match (column.column_type(), &stored.0) {
            (ColumnType::MYSQL_TYPE_BIT, _) => Kind::Bits,
            (_, DataType::Binary) => Kind::Bytes,
            (_, DataType::Date32) => Kind::Date,
            _ => Kind::Other,
        };
        let source_type =
            format!("{:?}", column.column_type()).replace("MYSQL_TYPE_", "").to_lowercase();
        (Column::new(name, source_type, stored), kind)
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
