//! The names in a pattern: only those that mean the same whatever the catalog has.

use datafusion::sql::sqlparser::ast::{Expr, Ident, ObjectName, TableFactor, TableWithJoins};

use alluvium_sql::syntax::{Relation, split_version};

/// Without quotes, these and the words that begin with `current_` are not names.
const NOT_NAMES: [&str; 12] = [
    "all",
    "default",
    "distinct",
    "false",
    "localtime",
    "localtimestamp",
    "null",
    "only",
    "session_user",
    "system_user",
    "true",
    "user",
];

/// A name, and the name before its dot.
#[derive(Debug, Clone)]
pub(super) struct Name {
    pub(super) qualifier: Option<String>,
    pub(super) name: String,
}

/// Returns a name that folding does not change.
fn plain(ident: &Ident) -> Option<String> {
    let word = ident.value.as_str();
    let is_lowercase = || {
        word.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
            && !word.starts_with("current_")
            && !NOT_NAMES.contains(&word)
    };
    let is_exact = |quote| quote == '"' && split_version(word).version.is_none();
    ident.quote_style.map_or_else(is_lowercase, is_exact).then(|| word.to_owned())
}

fn qualified(parts: &[Ident]) -> Option<Name> {
    match parts {
        [name] => Some(Name { qualifier: None, name: plain(name)? }),
        [qualifier, name] => Some(Name { qualifier: Some(plain(qualifier)?), name: plain(name)? }),
        _ => None,
    }
}

pub(super) fn column(expr: &Expr) -> Option<Name> {
    match expr {
        Expr::Identifier(name) => qualified(std::slice::from_ref(name)),
        Expr::CompoundIdentifier(parts) => qualified(parts),
        _ => None,
    }
}

/// Returns the only part of a name.
pub(super) fn only(name: &ObjectName) -> Option<&Ident> {
    let [part] = &name.0[..] else { return None };
    part.as_ident()
}

/// Returns the column that an `UPDATE` assigns.
pub(super) fn assigned(name: &ObjectName) -> Option<String> {
    plain(only(name)?)
}

/// Returns a table that has no join and no clause, and its alias.
pub(super) fn table(from: &TableWithJoins) -> Option<(Name, Option<String>)> {
    let TableFactor::Table {
        name,
        alias,
        args: None,
        with_hints,
        version: None,
        with_ordinality: false,
        partitions,
        json_path: None,
        sample: None,
        index_hints,
    } = &from.relation
    else {
        return None;
    };
    let is_whole = from.joins.is_empty()
        && with_hints.is_empty()
        && partitions.is_empty()
        && index_hints.is_empty()
        && alias.as_ref().is_none_or(|it| it.columns.is_empty() && it.at.is_none());
    // `pg_catalog` is searched first.
    let name = qualified(&Relation::of(name)?.parts).filter(|it| !it.name.starts_with("pg_"))?;
    let alias = match alias {
        Some(alias) => Some(plain(&alias.name)?),
        None => None,
    };
    is_whole.then_some((name, alias))
}
