//! The query with which asyncpg looks up a type that it has no codec for, such as `int4[]`.
//!
//! The original resolves domains, ranges and composite types with correlated recursive subqueries,
//! which DataFusion cannot plan. No parameter or column here has such a type, so a join of
//! `pg_type` with itself gives the same information.

use pgwire::api::Type;

const TYPE_LOOKUP: &str = "\
    SELECT t.oid, 'pg_catalog' AS ns, t.typname AS name, t.typtype AS kind, \
           CAST(NULL AS INT) AS basetype, t.typelem AS elemtype, e.typdelim AS elemdelim, \
           CAST(NULL AS INT) AS range_subtype, CAST(NULL AS TEXT) AS attrtypoids, \
           CAST(NULL AS TEXT) AS attrnames, 0 AS depth, CAST(NULL AS TEXT) AS basetype_name, \
           e.typname AS elemtype_name, CAST(NULL AS TEXT) AS range_subtype_name \
    FROM pg_catalog.pg_type AS t LEFT JOIN pg_catalog.pg_type AS e ON e.oid = t.typelem \
    WHERE t.oid = ANY($1)";

/// Returns the replacement for asyncpg's type lookup with its parameter type, if `text` is that.
///
/// The parameter must stay `oid[]`: asyncpg would have to look up any other array type first.
pub(crate) fn replacement(text: &str) -> Option<(&'static str, Type)> {
    let is_lookup = text.trim_start().starts_with("WITH RECURSIVE typeinfo_tree(")
        && text.contains("ti.oid = any($1::oid[])");
    is_lookup.then_some((TYPE_LOOKUP, Type::OID_ARRAY))
}
