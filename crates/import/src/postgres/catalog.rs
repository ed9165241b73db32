//! The columns, types and keys of PostgreSQL's tables and queries.

use alluvium_types::{DataType, Field, FieldId, TimeUnit};

use super::connection::Connection;
use super::{identifier, literal};
use crate::description::decimal;
use crate::{Column, Description, Error};

/// A table or view.
pub(super) struct Relation {
    pub(super) oid: u32,
    /// Quoted for SQL.
    pub(super) name: String,
}

/// Returns the expression that finds a table by its name in SQL, or else by its exact name.
pub(super) fn regclass(table: &str) -> String {
    let is_sql = |it: char| it.is_alphanumeric() || "_$.".contains(it);
    let parts = table.split('.').map(identifier).collect::<Vec<_>>().join(".");
    let plain = if table.chars().all(is_sql) || table.contains('"') { table } else { &parts };
    format!("coalesce(to_regclass({}), to_regclass({}))", literal(plain), literal(&parts))
}

impl Relation {
    pub(super) async fn find(connection: &mut Connection, table: &str) -> Result<Self, Error> {
        let find = format!("SELECT r::oid, r FROM {} r", regclass(table));
        let [oid, name] = connection.texts(&find).await?.pop().unwrap_or_default();
        let oid = oid.parse().ok().ok_or_else(|| Error::NoTable { table: table.to_owned() })?;
        Ok(Self { oid, name })
    }

    pub(super) async fn key(&self, connection: &mut Connection) -> Result<Vec<String>, Error> {
        let key = format!(
            "SELECT attname FROM pg_constraint, unnest(conkey) WITH ORDINALITY k(number, place), \
             pg_attribute WHERE conrelid = {} AND contype = 'p' AND attrelid = conrelid \
             AND attnum = number ORDER BY place",
            self.oid
        );
        connection.values(&key).await
    }
}

/// Describes the result of a query without running it.
pub(super) async fn describe(
    connection: &mut Connection,
    query: &str,
) -> Result<Description, Error> {
    let found =
        connection.query(&format!("SELECT * FROM ({query}) AS source LIMIT 0")).await?.columns;
    if found.is_empty() {
        return Err(Error::Columns { reason: "the source has no columns".to_owned() });
    }
    Ok(Description { columns: typed(connection, found).await?, ..Description::default() })
}

/// Returns the columns with these names, type OIDs and type modifiers. No type is a domain.
pub(super) async fn typed(
    connection: &mut Connection,
    found: Vec<(String, u32, i32)>,
) -> Result<Vec<Column>, Error> {
    if found.is_empty() {
        return Ok(Vec::new());
    }
    let list = found
        .iter()
        .enumerate()
        .map(|(at, (_, oid, modifier))| format!("({at}, {oid}::oid, {modifier})"));
    let types = format!(
        "SELECT format_type(t.oid, modifier), CASE WHEN t.typtype <> 'e' THEN t.typname ELSE 'text' END, \
         CASE WHEN e.typtype <> 'e' THEN e.typname WHEN e.typtype = 'e' THEN 'text' END \
         FROM (VALUES {}) c(place, type, modifier) JOIN pg_type t ON t.oid = c.type \
         LEFT JOIN pg_type e ON e.typarray = t.oid AND e.typdelim = ',' ORDER BY place",
        list.collect::<Vec<_>>().join(", ")
    );
    let types = connection.texts(&types).await?;
    if types.len() != found.len() {
        return Err(Error::connection("the types of the source changed while they were read"));
    }
    let column = |((name, _, modifier), row)| {
        let [source_type, own, element]: [String; 3] = row;
        let stored = match &*element {
            "" => type_of(&own, modifier),
            "vector" => list_of(type_of("text", modifier)),
            _ => list_of(type_of(&element, modifier)),
        };
        Column::new(name, source_type, stored)
    };
    Ok(found.into_iter().zip(types).map(column).collect())
}

fn list_of((data_type, loss): (DataType, Option<&str>)) -> (DataType, Option<&str>) {
    let item = Field { id: FieldId(0), name: "item".to_owned(), data_type, nullable: true };
    (DataType::List(Box::new(item)), loss)
}

fn type_of(name: &str, modifier: i32) -> (DataType, Option<&'static str>) {
    let text = |loss| (DataType::Utf8, Some(loss));
    let exact = match name {
        "bool" => DataType::Boolean,
        "int2" => DataType::Int16,
        "int4" => DataType::Int32,
        "int8" => DataType::Int64,
        "oid" => DataType::UInt32,
        "float4" => DataType::Float32,
        "float8" => DataType::Float64,
        "numeric" if modifier < 0 => {
            return text(
                "stored as text, because it has no declared precision; --column can make it a decimal",
            );
        }
        // The scale is the signed low 11 bits.
        "numeric" => return decimal((modifier - 4) >> 16, ((modifier - 4) << 21) >> 21),
        "text" | "varchar" | "bpchar" | "name" | "char" | "citext" => DataType::Utf8,
        "uuid" | "json" | "jsonb" | "xml" | "inet" | "cidr" | "macaddr" => DataType::Utf8,
        "bytea" => DataType::Binary,
        "date" => DataType::Date32,
        "time" => DataType::Time64Microsecond,
        "timestamp" => DataType::Timestamp(TimeUnit::Microsecond, None),
        "timestamptz" => DataType::Timestamp(TimeUnit::Microsecond, Some("UTC".to_owned())),
        "interval" => {
            return text(
                "stored as ISO 8601 text, because it may have months; --column can make it a duration",
            );
        }
        "vector" => u16::try_from(modifier).map_or(DataType::Utf8, DataType::Vector),
        _ => return text("stored as text, because there is no such type here"),
    };
    (exact, None)
}
