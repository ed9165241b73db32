//! Replacements for the catalog queries with which asyncpg looks up types and pgcli lists
//! functions.
//!
//! For a type that asyncpg has no codec for, such as `int4[]`, it resolves domains, ranges and
//! composite types with correlated recursive subqueries, which DataFusion cannot plan. No parameter
//! or column here has such a type, so a join of `pg_type` with itself gives the same information.
//!
//! For `set_type_codec`, asyncpg finds a type by name, and needs `typtype` as bytes. That is how it
//! decodes PostgreSQL's `"char"`, but the column is text here.

use alluvium_engine::reads_only_catalog;
use pgwire::api::Type;

const TYPE_LOOKUP: &str = "\
    SELECT t.oid, 'pg_catalog' AS ns, t.typname AS name, t.typtype AS kind, \
           CAST(NULL AS INT) AS basetype, t.typelem AS elemtype, e.typdelim AS elemdelim, \
           CAST(NULL AS INT) AS range_subtype, CAST(NULL AS TEXT) AS attrtypoids, \
           CAST(NULL AS TEXT) AS attrnames, 0 AS depth, CAST(NULL AS TEXT) AS basetype_name, \
           e.typname AS elemtype_name, CAST(NULL AS TEXT) AS range_subtype_name \
    FROM pg_catalog.pg_type AS t LEFT JOIN pg_catalog.pg_type AS e ON e.oid = t.typelem \
    WHERE t.oid = ANY($1)";

/// `typtype` in the lookup by name.
const KIND: &str = "t.typtype     AS kind";

/// Returns the replacement for a lookup of asyncpg, and the type of its first parameter.
///
/// A parameter must stay `oid[]`: asyncpg would have to look up any other array type first.
pub(crate) fn replacement(text: &str) -> Option<(String, Type)> {
    if text.contains(KIND)
        && text.trim_end().ends_with("t.typname = $1 AND ns.nspname = $2")
        && reads_only_catalog(text)
    {
        return Some((text.replace(KIND, "CAST(t.typtype AS BYTEA) AS kind"), Type::TEXT));
    }
    let is_lookup = text.trim_start().starts_with("WITH RECURSIVE typeinfo_tree(")
        && text.contains("ti.oid = any($1::oid[])")
        && reads_only_catalog(text);
    is_lookup.then(|| (TYPE_LOOKUP.to_owned(), Type::OID_ARRAY))
}

/// Returns the replacement for pgcli's query for functions, which casts text columns of `pg_proc`
/// to arrays.
///
/// The result is empty: there are no user-defined functions, and pgcli knows the common built-in
/// ones.
pub(crate) fn without_parameters(text: &str) -> Option<String> {
    let is_list = text.trim_start().starts_with("SELECT n.nspname schema_name,")
        && text.contains("COALESCE(proallargtypes::regtype[], proargtypes::regtype[])")
        && reads_only_catalog(text);
    is_list.then(|| "SELECT 1 WHERE false".to_owned())
}
