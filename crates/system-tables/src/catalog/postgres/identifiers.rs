//! Identifiers as PostgreSQL's catalog functions parse and quote them.

use alluvium_semantics::error::Error;
use alluvium_sql::syntax::Relation;
pub(super) use alluvium_sql::syntax::quoted_if_needed as quoted;

/// Reads the name of a table: `t`, `public.t`, `"T"`.
pub fn named(text: &str) -> Result<Relation, Error> {
    Ok(alluvium_sql::parser::parse_name(text)?)
}
