//! The catalog queries of `pg_dump`, rewritten for the objects that Alluvium has.
//!
//! `pg_dump` reads some fifty catalogs, with casts and subqueries that DataFusion cannot plan. A
//! query is recognized by its first catalog, and keeps the names of its result columns, which
//! differ between versions. A column that is not listed here is NULL, which `pg_dump` reads as
//! zero, false or empty.

use alluvium_engine::reads_only_catalog;

/// The `application_name` of `pg_dump`.
pub(crate) const APPLICATION: &str = "pg_dump";
/// The server version reported to `pg_dump`, which refuses a server that is newer than itself.
pub(crate) const SERVER_VERSION: &str = "14.0";

/// The replacement for queries on one catalog.
struct Source {
    catalog: &'static str,
    /// The query from `FROM` on. `{oids}` stands for the table OIDs in the original query.
    from: &'static str,
    /// The expression of each column, other than the columns of `x` itself.
    computed: &'static [(&'static str, &'static str)],
    /// The columns of `x`, separated by spaces.
    plain: &'static str,
}

/// The owner has no name, so that the dump restores without a role of that name.
const SOURCES: [Source; 9] = [
    Source {
        catalog: "pg_roles",
        from: "FROM (SELECT 10 AS oid, '' AS rolname) x",
        computed: &[],
        plain: "oid rolname",
    },
    Source {
        catalog: "pg_database",
        from: "FROM (SELECT 16383 AS oid, current_database() AS datname) x",
        computed: &[
            ("tableoid", "1262"),
            ("datdba", "10"),
            ("encoding", "'UTF8'"),
            ("datcollate", "'C'"),
            ("datctype", "'C'"),
            ("datlocprovider", "'c'"),
            ("datconnlimit", "-1"),
        ],
        plain: "oid datname",
    },
    Source {
        catalog: "pg_namespace",
        from: "FROM pg_catalog.pg_namespace x WHERE x.nspname <> 'system'",
        computed: &[("tableoid", "2615")],
        plain: "oid nspname nspowner",
    },
    Source {
        catalog: "pg_class",
        from: "FROM pg_catalog.pg_class x WHERE x.relkind IN ('r', 'v') AND x.oid >= 16384 \
               ORDER BY x.oid",
        computed: &[("tableoid", "1259")],
        plain: "oid relname relnamespace relkind relowner relhasindex relpersistence \
                relispopulated relreplident",
    },
    Source {
        catalog: "pg_attribute",
        from: "FROM pg_catalog.pg_attribute x WHERE x.attrelid IN ({oids}) \
               ORDER BY x.attrelid, x.attnum",
        computed: &[
            // A dump is restored with an empty search path.
            (
                "atttypname",
                "format_type(x.atttypid, x.atttypmod) \
                 || repeat('[]', x.attndims - 1)",
            ),
            ("typstorage", "x.attstorage"),
            ("notnull_name", "CASE WHEN x.attnotnull THEN '' END"),
            ("notnull_islocal", "x.attnotnull"),
        ],
        plain: "attrelid attnum attname atttypmod attstattarget attstorage attnotnull atthasdef \
                attislocal",
    },
    Source {
        catalog: "pg_attrdef",
        from: "FROM pg_catalog.pg_attrdef x WHERE x.adrelid IN ({oids}) ORDER BY x.adrelid, x.adnum",
        computed: &[("tableoid", "2604"), ("adsrc", "x.adbin")],
        plain: "oid adrelid adnum",
    },
    // Vector and full-text indexes are left out: PostgreSQL has no such access methods.
    Source {
        catalog: "pg_index",
        from: "FROM pg_catalog.pg_index x JOIN pg_catalog.pg_class c ON c.oid = x.indexrelid \
               WHERE x.indrelid IN ({oids}) \
               AND (x.indisprimary OR pg_get_indexdef(c.oid) LIKE '% USING btree %') \
               ORDER BY x.indrelid, c.relname",
        computed: &[
            ("tableoid", "1259"),
            ("oid", "c.oid"),
            ("indexname", "c.relname"),
            ("indexdef", "pg_get_indexdef(c.oid)"),
            ("indkey", "array_to_string(x.indkey, ' ')"),
            ("contype", "CASE WHEN x.indisprimary THEN 'p' END"),
            ("conname", "c.relname"),
            ("contableoid", "2606"),
            ("conoid", "c.oid"),
            ("condef", "pg_get_constraintdef(c.oid)"),
        ],
        plain: "indrelid indnkeyatts indnatts",
    },
    // A view depends on its sources directly: its rule, which has the next OID, is not dumped.
    Source {
        catalog: "pg_depend",
        from: "FROM pg_catalog.pg_depend x WHERE x.deptype = 'n' ORDER BY 2",
        computed: &[("classid", "1259"), ("objid", "x.objid - 1")],
        plain: "refclassid refobjid deptype",
    },
    // Without PostgreSQL's comment on `public`, the dump would remove it.
    Source {
        catalog: "pg_description",
        from: "FROM (SELECT description, classoid, objoid, objsubid FROM pg_catalog.pg_description \
               UNION ALL SELECT 'standard public schema', 2615, 2200, 0) x \
               ORDER BY x.classoid, x.objoid, x.objsubid",
        computed: &[],
        plain: "description classoid objoid objsubid",
    },
];

/// Conditions with which `pg_dump` searches those catalogs for features that no table has.
const ABSENT: [&str; 3] = ["'pg_extension'::regclass", "attacl IS NOT NULL", "relkind = 'm'"];
/// A query that returns no rows. `pg_dump` reads no column of an empty result.
const NO_ROWS: &str = "SELECT 1 WHERE false";

/// Returns the replacement for a statement of `pg_dump`, unless it can run as it is.
pub(crate) fn replacement(text: &str) -> Option<String> {
    if !reads_only_catalog(text) {
        return None;
    }
    if ABSENT.iter().any(|condition| text.contains(condition)) {
        return Some(NO_ROWS.to_owned());
    }
    let (columns, from) = split(text.trim_start().strip_prefix("SELECT")?)?;
    let mut words = from.split(|it: char| !it.is_alphanumeric() && it != '_');
    let catalog = words.find(|word| word.starts_with("pg_") && *word != "pg_catalog")?;
    let Some(source) = SOURCES.iter().find(|source| source.catalog == catalog) else {
        return Some(NO_ROWS.to_owned());
    };
    // `--table` and `--schema` look up their patterns.
    if columns == ["oid"] {
        let plain = text.replace("OPERATOR(pg_catalog.=)", "=");
        return Some(
            plain.replace("OPERATOR(pg_catalog.~)", "~").replace("COLLATE pg_catalog.default", ""),
        );
    }
    let column = |name: &&str| {
        let computed = source.computed.iter().find(|(known, _)| known == name);
        match computed {
            Some((_, expression)) => format!("{expression} AS \"{name}\""),
            None if source.plain.split(' ').any(|known| known == *name) => format!("x.{name}"),
            None => format!("NULL AS \"{name}\""),
        }
    };
    let oids = from.split_once("'{").and_then(|(_, rest)| rest.split_once("}'"));
    let oids = oids.map(|(oids, _)| oids).filter(|oids| !oids.is_empty()).unwrap_or("0");
    let columns = Vec::from_iter(columns.iter().map(column)).join(", ");
    Some(format!("SELECT {columns} {}", source.from.replace("{oids}", oids)))
}

/// Returns the column names of a select list, and the text after its `FROM`.
fn split(text: &str) -> Option<(Vec<&str>, &str)> {
    let name = |end: usize| text[..end].trim_end().rsplit([' ', '\n', '.']).next();
    let (mut names, mut depth, mut is_quoted) = (Vec::new(), 0, false);
    for (at, letter) in text.char_indices() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' => depth += 1,
            ')' => depth -= 1,
            ',' if depth == 0 => names.extend(name(at)),
            ' ' | '\n' if depth == 0 && text[at + 1..].starts_with("FROM ") => {
                names.extend(name(at));
                return Some((names, &text[at + " FROM ".len()..]));
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_has_the_columns_of_its_query() {
        let query = "SELECT n.oid, f('a,', (SELECT b FROM pg_am)) AS later\nFROM pg_namespace n";
        let expected = "SELECT x.oid, NULL AS \"later\" FROM pg_catalog.pg_namespace x";
        assert!(replacement(query).is_some_and(|it| it.starts_with(expected)));
        assert_eq!(replacement("SELECT oid FROM pg_operator").as_deref(), Some(NO_ROWS));
    }

    #[test]
    fn a_statement_on_user_data_is_never_replaced() {
        for text in [
            "SELECT id FROM ONLY public.people",
            "SELECT id FROM public.pg_people",
            "SELECT p.id FROM pg_class c, people p WHERE c.relkind = 'm'",
            "INSERT INTO people SELECT oid FROM pg_class WHERE relkind = 'm'",
            "SELECT 1 AS viewdef",
        ] {
            assert_eq!(replacement(text), None, "{text}");
        }
    }
}
