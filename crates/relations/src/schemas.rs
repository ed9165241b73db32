//! Schemas and the search path: from a name in a statement to the name in the catalog.
//!
//! The catalog has one namespace. A table of schema `s` is stored as `s.table`, and one of `public`
//! under its own name, which may have a dot too if no schema has the part before it (ADR 0061).

use datafusion::sql::sqlparser::ast::Ident;

use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::{Error, unsupported};
use alluvium_sql::syntax::{CATALOG, MAIN, Relation, SYSTEM, is_main, normalized};
use alluvium_state_machine::catalog;
use alluvium_types::TEMPORARY_SCHEMA;

/// Returns whether a schema is one of those that describe the server.
pub fn is_built_in(schema: &str) -> bool {
    [SYSTEM, "pg_catalog", "information_schema"].iter().any(|it| it.eq_ignore_ascii_case(schema))
}

/// Returns the catalog's name of a table in a schema.
pub fn stored(schema: &str, table: &str) -> String {
    if is_main(schema) { table.to_owned() } else { format!("{schema}.{table}") }
}

/// Returns the schema and the table of a name in the catalog.
pub fn split<'a>(name: &'a str, scope: &QueryScope) -> Result<(&'a str, &'a str), Error> {
    match name.split_once('.') {
        Some((schema, table)) if !is_main(schema) && exists(schema, scope)? => Ok((schema, table)),
        Some(_) | None => Ok((MAIN, name)),
    }
}

/// Returns whether a schema of exactly this name can hold the tables of users.
pub fn exists(schema: &str, scope: &QueryScope) -> Result<bool, Error> {
    Ok(is_main(schema)
        || schema == TEMPORARY_SCHEMA
        || catalog::has_namespace(scope.sources.view.as_ref(), schema)?)
}

/// Spells the name of a schema as the catalog does.
pub fn schema_named(name: &Ident, scope: &QueryScope) -> Result<String, Error> {
    for spelled in [name.value.clone(), normalized(name)] {
        if exists(&spelled, scope)? {
            return Ok(if is_main(&spelled) { MAIN.to_owned() } else { spelled });
        }
    }
    match is_built_in(&name.value) {
        true => Err(unsupported(format!("this statement in schema {}", name.value))),
        false => Err(Error::SchemaNotFound { name: normalized(name) }),
    }
}

/// Returns the schemas of the search path that exist, without that of temporary tables.
pub fn search_path(scope: &QueryScope) -> Result<Vec<String>, Error> {
    let Some(path) = &scope.pending.names.search_path else { return Ok(vec![MAIN.to_owned()]) };
    let mut found = Vec::new();
    for schema in path.iter().filter(|schema| *schema != TEMPORARY_SCHEMA) {
        if exists(schema, scope)? {
            found.push(if is_main(schema) { MAIN.to_owned() } else { schema.clone() });
        }
    }
    Ok(found)
}

/// Returns the schema that a name has, if it has one. Its database must be this one.
pub fn schema_of(relation: &Relation, scope: &QueryScope) -> Result<Option<String>, Error> {
    match relation.parts.as_slice() {
        [_] => Ok(None),
        [schema, _] => schema_named(schema, scope).map(Some),
        [database, schema, _] if is_own_database(database, scope) => {
            schema_named(schema, scope).map(Some)
        }
        _ => Err(unsupported(format!("a table of another database than {CATALOG}"))),
    }
}

/// Returns the catalog's name of a table or view that a statement creates.
pub fn new_name(relation: &Relation, scope: &QueryScope) -> Result<String, Error> {
    let schema = match schema_of(relation, scope)? {
        Some(schema) => schema,
        None => search_path(scope)?.into_iter().next().ok_or_else(|| {
            let path = scope.pending.names.search_path.iter().flatten();
            Error::SchemaNotFound { name: path.cloned().collect::<Vec<_>>().join(", ") }
        })?,
    };
    Ok(stored(&schema, &normalized(relation.parts.last().expect("a name has a part"))))
}

/// Returns whether a name in the catalog is that of a temporary table.
pub fn is_temporary(name: &str) -> bool {
    name.split_once('.').is_some_and(|(schema, _)| schema == TEMPORARY_SCHEMA)
}

/// Returns whether a name means the one database.
pub fn is_own_database(database: &Ident, scope: &QueryScope) -> bool {
    let mut names = [CATALOG].into_iter().chain(scope.pending.names.database.as_deref());
    names.any(|name| name == database.value || name == normalized(database))
}
