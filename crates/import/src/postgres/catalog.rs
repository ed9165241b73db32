//! The columns, types and keys of PostgreSQL's tables and queries.

use alluvium_types::{DataType, Field, FieldId, TimeUnit};

use super::connection::Connection;
use super::{identifier, literal, standby};
use crate::description::decimal;
use crate::{Column, Description, Error};

/// A table or view.
pub(super) struct Relation {
    pub(super) oid: u32,
    /// Quoted for SQL.
    pub(super) name: String,
}

/// A table that can be followed.
pub(super) struct Followed {
    pub(super) oid: u32,
    pub(super) description: Description,
    /// The declared type OID and modifier of each column, as `pgoutput` announces them.
    pub(super) types: Vec<(u32, i32)>,
}

/// Returns the fields of a row of a catalog query, with an empty text for NULL.
fn fields<const N: usize>(row: Vec<Option<String>>) -> [String; N] {
    let mut values = row.into_iter();
    std::array::from_fn(|_| values.next().flatten().unwrap_or_default())
}

impl Relation {
    /// Finds a table by its name in SQL, or else by its exact name.
    pub(super) async fn find(connection: &mut Connection, table: &str) -> Result<Self, Error> {
        let is_sql = |it: char| it.is_alphanumeric() || "_$.".contains(it);
        let parts = table.split('.').map(identifier).collect::<Vec<_>>().join(".");
        let plain = if table.chars().all(is_sql) || table.contains('"') { table } else { &parts };
        let (plain, exact) = (literal(plain), literal(&parts));
        let find =
            format!("SELECT r::oid, r FROM coalesce(to_regclass({plain}), to_regclass({exact})) r");
        let [oid, name] = fields(connection.query(&find).await?.rows.pop().unwrap_or_default());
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

    pub(super) async fn followed(&self, connection: &mut Connection) -> Result<Followed, Error> {
        self.check_replicable(connection).await?;
        // `ALTER COLUMN .. USING` and renaming an enum's label change values, and replicate no row.
        let attributes = format!(
            "SELECT attname, attnum, atttypid, atttypmod, attgenerated, concat(a.xmin, ' ', \
               (SELECT sum(hashtext(concat(e.oid, enumlabel))) FROM pg_enum e, pg_type t \
                WHERE t.oid = atttypid AND enumtypid IN (t.oid, typelem, typbasetype))) \
             FROM pg_attribute a \
             WHERE attrelid = {} AND 0 < attnum AND NOT attisdropped ORDER BY attnum",
            self.oid
        );
        let (mut names, mut numbers, mut types, mut losses) = (vec![], vec![], vec![], vec![]);
        for row in connection.query(&attributes).await?.rows {
            let [name, number, oid, modifier, generated, revision] = fields(row);
            if !generated.is_empty() {
                losses.push(format!(
                    "column {name:?} is left out: it is generated, and so not replicated"
                ));
                continue;
            }
            names.push(identifier(&name));
            numbers.push((number, revision));
            types.push((oid.parse().unwrap_or(0), modifier.parse().unwrap_or(-1)));
        }
        let query = format!("SELECT {} FROM {}", names.join(", "), self.name);
        let mut columns = describe(connection, &query).await?.columns;
        for (column, (number, revision)) in columns.iter_mut().zip(numbers) {
            column.definition = format!("{number} {}\n{revision}", column.source_type);
        }
        let description = Description { columns, key: self.key(connection).await?, losses };
        description.check_keyed()?;
        standby::check_unlisted(connection).await?;
        Ok(Followed { oid: self.oid, description, types })
    }

    /// Refuses a table whose changes cannot be streamed, or whose `UPDATE` and `DELETE` would fail
    /// once it is published. PostgreSQL goes by the replica identity of the partition with the row.
    async fn check_replicable(&self, connection: &mut Connection) -> Result<(), Error> {
        let server = "SELECT CASE \
             WHEN current_setting('server_version_num')::int < 130000 THEN 'it needs PostgreSQL 13 or later' \
             WHEN current_setting('wal_level') <> 'logical' THEN 'the server needs wal_level = logical' END";
        if let Some(obstacle) = connection.value(server).await? {
            return Err(Error::cannot_follow(obstacle));
        }
        // Not `pg_partition_tree`, which would wait for a lock on each partition.
        let table = format!(
            "WITH RECURSIVE tree(member) AS (SELECT {oid}::oid UNION \
               SELECT inhrelid FROM pg_inherits, tree WHERE inhparent = member) \
             SELECT CASE WHEN c.oid = {oid} THEN '' ELSE format('partition %s: ', c.oid::regclass) END \
             || CASE \
             WHEN relkind NOT IN ('r', 'p') OR relpersistence <> 'p' THEN 'it is not an ordinary table' \
             WHEN relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid) \
               THEN 'other tables inherit from it' \
             WHEN indexrelid IS NULL OR NOT indisvalid THEN 'it has no primary key' \
             WHEN NOT indimmediate THEN 'its primary key is deferrable' \
             WHEN relreplident <> 'd' AND relreplident <> 'f' AND NOT (relreplident = 'i' AND indisreplident) \
               THEN 'its replica identity is not DEFAULT or FULL' \
             WHEN generated && (indkey::int2[])[0:indnkeyatts - 1] \
               THEN 'its primary key has a generated column' \
             WHEN relkind = 'r' AND relreplident = 'f' AND generated IS NOT NULL \
               AND 180000 <= current_setting('server_version_num')::int \
               THEN 'with a generated column and REPLICA IDENTITY FULL, publishing it would make its \
                 updates and deletes fail; set REPLICA IDENTITY DEFAULT' END \
             FROM tree JOIN pg_class c ON c.oid = member \
             LEFT JOIN pg_index ON indrelid = c.oid AND indisprimary, \
             LATERAL (SELECT array_agg(attnum) AS generated FROM pg_attribute \
               WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped) g \
             WHERE c.oid = {oid} OR relkind <> 'p' ORDER BY c.oid = {oid}, c.oid DESC",
            oid = self.oid
        );
        connection.value(&table).await?.map_or(Ok(()), |it| Err(Error::cannot_follow(it)))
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
    let types = connection.query(&types).await?.rows;
    if types.len() != found.len() {
        return Err(Error::connection("the types of the source changed while they were read"));
    }
    let column = |((name, _, modifier), row)| {
        let [source_type, own, element] = fields(row);
        let (data_type, loss) = match &*element {
            "" => type_of(&own, modifier),
            "vector" => list_of(type_of("text", modifier)),
            _ => list_of(type_of(&element, modifier)),
        };
        Column { name, definition: source_type.clone(), source_type, data_type, loss }
    };
    let columns = found.into_iter().zip(types).map(column).collect();
    Ok(Description { columns, ..Description::default() })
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
