//! The definitions of followed tables, and whether they can be followed.
//!
//! A survey takes a few queries for any number of tables. It reads only the catalog, and so waits
//! for no lock on a table.

use std::collections::BTreeMap;

use super::catalog::{regclass, typed};
use super::connection::{Connection, Mode};
use super::{literal, standby};
use crate::position::parse_lsn;
use crate::{Description, Error, Followed, Listed, LogOffset, Source, Survey};

/// The tables `wanted` with their partitions. Not `pg_partition_tree`, which locks each of them.
const TREE: &str = "tree(root, member) AS (SELECT id, id FROM wanted UNION \
    SELECT root, inhrelid FROM pg_inherits, tree WHERE inhparent = member)";

/// Why the changes of a table cannot be streamed, or why its `UPDATE` and `DELETE` would fail once
/// it is published. PostgreSQL goes by the replica identity of the partition with the row.
const OBSTACLES: &str = "SELECT root, \
    CASE WHEN c.oid = root THEN '' ELSE format('partition %s: ', c.oid::regclass) END || CASE \
    WHEN relkind NOT IN ('r', 'p') THEN 'it is not an ordinary table' \
    WHEN relpersistence <> 'p' THEN 'it is unlogged' \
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
    updates and deletes fail; set REPLICA IDENTITY DEFAULT' \
    WHEN c.oid = root AND c.oid IN (SELECT member FROM tree WHERE member <> root) \
    THEN 'it is a partition of another followed table, which gets its changes' END \
    FROM tree JOIN pg_class c ON c.oid = member \
    LEFT JOIN pg_index ON indrelid = c.oid AND indisprimary, \
    LATERAL (SELECT array_agg(attnum) AS generated FROM pg_attribute \
    WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped) g \
    WHERE c.oid = root OR relkind <> 'p' ORDER BY c.oid = root, c.oid DESC";

/// A partition was created as one if a column is still as the command that created it has left it:
/// `ATTACH PARTITION` updates them all. It was never truncated if it has its first file.
const PARTITIONS: &str = "SELECT root, member, concat(member, ' ', relfilenode, ' ', i.xmin, ' ', \
    to_jsonb(i) ->> 'inhdetachpending'), relfilenode IN (0, member) AND EXISTS ( \
    SELECT FROM pg_attribute a, pg_attribute s WHERE a.attrelid = member AND s.attrelid = member \
    AND 0 < a.attnum AND s.attnum = -1 AND a.xmin = s.xmin AND a.cmin = s.cmin) \
    FROM tree JOIN pg_class c ON c.oid = member JOIN pg_inherits i ON inhrelid = member \
    WHERE member <> root ORDER BY member";

/// A domain is read as its base type. Altering an enum or a composite type anywhere within a
/// user-defined type changes values, and replicates no row.
const COLUMNS: &str = "SELECT attrelid, attname, base, modifier, attnum, atttypid, atttypmod, \
    attgenerated, a.xmin, \
    CASE WHEN 16384 <= atttypid THEN (WITH RECURSIVE inside(id) AS (SELECT a.atttypid UNION \
    SELECT part FROM inside JOIN pg_type t ON t.oid = id, LATERAL (VALUES (typbasetype), (typelem) \
    UNION ALL SELECT f.atttypid FROM pg_attribute f WHERE f.attrelid = typrelid) p(part)) \
    SELECT string_agg(item, ' ' ORDER BY item) FROM inside JOIN pg_type t ON t.oid = id, LATERAL ( \
    SELECT concat(e.oid, ':', e.xmin) FROM pg_enum e WHERE enumtypid = id UNION ALL \
    SELECT concat(f.attnum, ':', f.xmin) FROM pg_attribute f WHERE f.attrelid = typrelid) v(item)) END \
    FROM pg_attribute a, LATERAL (WITH RECURSIVE d(base, modifier) AS (SELECT atttypid, atttypmod \
    UNION ALL SELECT typbasetype, typtypmod FROM d, pg_type t WHERE t.oid = base AND typtype = 'd') \
    SELECT base, modifier FROM d, pg_type t WHERE t.oid = base AND typtype <> 'd') b \
    WHERE attrelid IN (SELECT id FROM wanted) AND 0 < attnum AND NOT attisdropped ORDER BY attnum";

const KEYS: &str = "SELECT conrelid, attname FROM pg_constraint, \
    unnest(conkey) WITH ORDINALITY k(number, place), pg_attribute \
    WHERE conrelid IN (SELECT id FROM wanted) AND contype = 'p' AND attrelid = conrelid \
    AND attnum = number ORDER BY place";

/// Whether the row `r` of `pg_publication_rel` has no row filter or column list. They hide changes,
/// and can make the source's fail. Older versions lack the columns.
pub(super) const IS_UNFILTERED: &str =
    "coalesce(to_jsonb(r) ->> 'prqual', to_jsonb(r) ->> 'prattrs') IS NULL";

/// How `pgoutput` announces a table.
#[derive(Debug, Clone, Default)]
pub(crate) struct Encoding {
    pub(super) oid: u32,
    /// Quoted for SQL.
    pub(super) name: String,
    /// The declared type OID and modifier of each column.
    pub(super) types: Vec<(u32, i32)>,
    pub(super) partitions: Vec<u32>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Table {
    pub(super) description: Description,
    pub(super) encoding: Encoding,
    obstacle: String,
}

impl From<Table> for Followed {
    fn from(Table { description, encoding, .. }: Table) -> Self {
        Self {
            description,
            unconfirmed: None,
            encoding: crate::source::Encoding::Postgres(encoding),
        }
    }
}

pub(crate) async fn list(source: &Source, schema: Option<&str>) -> Result<Vec<Listed>, Error> {
    let condition = schema
        .map_or("nspname !~ '^pg_' AND nspname <> 'information_schema'".to_owned(), |name| {
            format!("nspname = {}", literal(name))
        });
    // The tables of an extension belong to its installation.
    let query = format!(
        "SELECT quote_ident(nspname) || '.' || quote_ident(relname), nspname, relname \
         FROM pg_namespace n LEFT JOIN pg_class c ON relnamespace = n.oid \
         AND relkind IN ('r', 'p') AND NOT relispartition AND NOT EXISTS (SELECT FROM pg_depend \
         WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e') \
         WHERE {condition} ORDER BY 2, 3"
    );
    Listed::from_rows(Connection::open(source, Mode::Queries).await?.texts(&query).await?, schema)
}

pub(crate) async fn survey(
    source: &Source,
    names: &[String],
    owner: &str,
) -> Result<Survey, Error> {
    let mut connection = Connection::open(source, Mode::Queries).await?;
    let server = "SELECT CASE \
        WHEN current_setting('server_version_num')::int < 130000 THEN 'it needs PostgreSQL 13 or later' \
        WHEN current_setting('wal_level') <> 'logical' THEN 'the server needs wal_level = logical' END";
    if let Some(obstacle) = connection.value(server).await? {
        return Err(Error::cannot_follow(obstacle));
    }
    let log = format!(
        "SELECT pg_current_wal_flush_lsn(), (SELECT max(pg_current_wal_flush_lsn() - restart_lsn) \
         FROM pg_replication_slots WHERE starts_with(slot_name, '{owner}_'))"
    );
    let [end, retained] = connection.texts(&log).await?.pop().unwrap_or_default();
    let end = parse_lsn(&end).ok_or_else(|| Error::connection("the server has no position"))?;
    let mut found = read_consistently(&mut connection, names, owner).await;
    if matches!(found, Err(Error::Server { is_transient: false, .. })) {
        // One name that the user may not resolve must not stop the other tables.
        let mut each = Vec::new();
        for name in names {
            match read_consistently(&mut connection, std::slice::from_ref(name), owner).await {
                Err(error @ Error::Server { is_transient: false, .. }) => each.push(Err(error)),
                one => each.extend(one?),
            }
        }
        found = Ok(each);
    }
    let tables = names.iter().cloned().zip(found?.into_iter().map(|it| it.map(Followed::from)));
    standby::check_unlisted(&mut connection).await?;
    Ok(Survey {
        end: LogOffset(0, end),
        tables: tables.collect(),
        retained_bytes: retained.parse().unwrap_or(0),
        is_filtered: false,
    })
}

pub(super) async fn read_consistently(
    connection: &mut Connection,
    names: &[String],
    owner: &str,
) -> Result<Vec<Result<Table, Error>>, Error> {
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").await?;
    let tables = read(connection, names, owner).await;
    connection.query("ROLLBACK").await?;
    tables
}

/// Describes tables as of the open transaction's snapshot.
pub(super) async fn read(
    connection: &mut Connection,
    names: &[String],
    owner: &str,
) -> Result<Vec<Result<Table, Error>>, Error> {
    let ids = names.iter().map(|name| regclass(name)).collect::<Vec<_>>().join(", ");
    // A table that is attached to a published one sends its changes under that one's name.
    let relations = format!(
        "SELECT id, id::regclass, relfilenode, (SELECT string_agg(concat(r.oid, ' ', p.xmin, ' ', \
         (SELECT min(i.xmin::text) FROM pg_inherits i WHERE inhrelid = id)), ' ') \
         FROM pg_publication p, pg_publication_rel r WHERE starts_with(pubname, '{owner}_') \
         AND prpubid = p.oid AND prrelid = id AND pubinsert AND pubupdate AND pubdelete \
         AND pubtruncate AND pubviaroot AND {IS_UNFILTERED}) \
         FROM unnest(ARRAY[{ids}]::oid[]) WITH ORDINALITY w(id, place) \
         LEFT JOIN pg_class c ON c.oid = id ORDER BY place"
    );
    let (relations, mut tables) = (connection.texts(&relations).await?, BTreeMap::new());
    for [id, name, storage, identity] in relations.iter().cloned() {
        let Ok(oid) = id.parse() else { continue };
        if storage.is_empty() {
            // Names are resolved in the present, and not in the snapshot.
            return Err(Error::busy(format!("table {name} was replaced while it was read")));
        }
        let description = Description { identity, storage, ..Description::default() };
        tables.insert(
            id,
            Table {
                description,
                encoding: Encoding { oid, name, ..Encoding::default() },
                obstacle: String::new(),
            },
        );
    }
    complete(connection, &mut tables).await?;
    let table = |(name, [id, ..]): (&String, &[String; 4])| match tables.get(id) {
        None => Err(Error::NoTable { table: name.clone() }),
        Some(table) if !table.obstacle.is_empty() => Err(Error::cannot_follow(&table.obstacle)),
        Some(table) => table.description.check_keyed().map(|()| table.clone()),
    };
    Ok(names.iter().zip(&relations).map(table).collect())
}

/// Adds all that takes a row for each column or partition. The map's keys are OIDs.
async fn complete(
    connection: &mut Connection,
    tables: &mut BTreeMap<String, Table>,
) -> Result<(), Error> {
    let ids = tables.keys().map(String::as_str).collect::<Vec<_>>().join(",");
    let query = |select| {
        format!("WITH RECURSIVE wanted(id) AS (SELECT unnest('{{{ids}}}'::oid[])), {TREE} {select}")
    };
    for [id, obstacle] in connection.texts(&query(OBSTACLES)).await? {
        if !obstacle.is_empty() {
            tables.entry(id).or_default().obstacle = obstacle;
        }
    }
    for [id, member, version, is_streamed] in connection.texts(&query(PARTITIONS)).await? {
        let table = tables.entry(id).or_default();
        table.encoding.partitions.extend(member.parse::<u32>());
        table.description.partitions.push((version, is_streamed == "t"));
    }
    for [id, column] in connection.texts(&query(KEYS)).await? {
        tables.entry(id).or_default().description.key.push(column);
    }
    let rows = connection.texts::<10>(&query(COLUMNS)).await?;
    let bases = rows.iter().map(|[_, name, base, modifier, ..]| {
        (name.clone(), base.parse().unwrap_or(0), modifier.parse().unwrap_or(-1))
    });
    for (mut column, row) in typed(connection, bases.collect()).await?.into_iter().zip(rows) {
        let [id, name, _, _, number, oid, modifier, generated, version, labels] = row;
        let Table { description, encoding, .. } = tables.entry(id).or_default();
        if !generated.is_empty() {
            description.losses.push(format!(
                "column {name:?} is left out: it is generated, and so not replicated"
            ));
            continue;
        }
        column.definition = format!("{number} {}", column.source_type);
        (column.identity, column.version) = (number, version);
        column.labels = labels.split_whitespace().map(str::to_owned).collect();
        description.columns.push(column);
        encoding.types.push((oid.parse().unwrap_or(0), modifier.parse().unwrap_or(-1)));
    }
    Ok(())
}
