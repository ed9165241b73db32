//! Index name lookup. An index is in the schema of its table, and is found by the search path.

use alluvium_relations::schemas;
use alluvium_scan::scope::QueryScope;
use alluvium_semantics::error::Error;
use alluvium_sql::syntax::{Relation, normalized};
use alluvium_system_tables::catalog::postgres::relations::{IndexEntry, index_entries};
use alluvium_types::TEMPORARY_SCHEMA;

/// What a statement does with the index that it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Alter,
    Drop { if_exists: bool },
    Reindex,
}

/// The result of a lookup.
#[derive(Debug)]
pub(super) struct Lookup {
    /// The name within its schema.
    pub(super) name: String,
    pub(super) found: Option<IndexEntry>,
    pub(super) missed: Missed,
}

/// Where a lookup did not find an index. A transaction may have created it in such a place, which
/// the catalog does not show.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Missed {
    /// The schemas that were searched in vain, in order.
    pub schemas: Vec<String>,
    /// Whether all other schemas were searched after those.
    pub is_everywhere: bool,
    /// What to tell the user if the statement does nothing: that another schema has the name.
    pub notice: Option<String>,
}

impl Purpose {
    fn accepts(self, index: &IndexEntry) -> bool {
        match self {
            Self::Alter => !index.is_primary && !index.is_unique,
            Self::Drop { .. } => !index.is_primary,
            Self::Reindex => true,
        }
    }

    /// Returns whether a name that is not on the search path may mean an index of any schema.
    /// Released versions had one namespace for indexes, so their clients do not qualify names.
    fn searches_everywhere(self, scope: &QueryScope) -> bool {
        scope.pending.names.search_path.is_none()
            && match self {
                Self::Drop { if_exists } => !if_exists && !scope.mode.is_postgresql(),
                Self::Alter | Self::Reindex => true,
            }
    }
}

/// Finds the index that a name means.
pub(super) fn find(
    written: &Relation,
    purpose: Purpose,
    scope: &QueryScope,
) -> Result<Lookup, Error> {
    let name = written.parts.last().map(normalized).unwrap_or_default();
    let mut missed = match schemas::schema_of(written, scope) {
        Ok(Some(schema)) => vec![schema],
        Ok(None) => [vec![TEMPORARY_SCHEMA.to_owned()], schemas::search_path(scope)?].concat(),
        // An index of a missing schema is missing.
        Err(Error::SchemaNotFound { .. }) => Vec::new(),
        Err(error) => return Err(error),
    };
    let mut all = index_entries(scope)?;
    all.retain(|it| purpose.accepts(it));
    let within = |schema: &str, name: &str| {
        all.iter().filter(|it| it.schema == schema && it.name == name).max_by_key(|it| it.is_unique)
    };
    let on_path = missed.iter().enumerate().find_map(|(nth, it)| Some((nth, within(it, &name)?)));
    let mut found = on_path.map(|(_, index)| index);
    missed.truncate(on_path.map_or(usize::MAX, |(nth, _)| nth));
    let mut missed = Missed { schemas: missed, ..Missed::default() };
    if found.is_none() && written.parts.len() == 1 {
        // As for a table, `"s.i"` is another name of `s.i`. Released versions generate such names.
        let dotted = name.split_once('.');
        found = dotted.and_then(|(schema, own)| within(schema, &name).or(within(schema, own)));
        if found.is_none() && purpose.searches_everywhere(scope) {
            // Released versions too drop a unique index only if it is on the search path.
            found = only(&all, &name)?.filter(|it| !it.is_unique || purpose == Purpose::Reindex);
            missed.is_everywhere = true;
        }
        missed.notice = all.iter().find(|it| found.is_none() && it.name == name).map(|it| {
            format!("index {name:?} is not on the search path; did you mean {}.{name}?", it.schema)
        });
    }
    let name = found.map_or(name, |it| it.name.clone());
    Ok(Lookup { name, found: found.cloned(), missed })
}

/// Returns the index of a name, unless several schemas have one.
fn only<'a>(all: &'a [IndexEntry], name: &str) -> Result<Option<&'a IndexEntry>, Error> {
    let mut named = all.iter().filter(|it| it.name == name);
    match (named.next(), named.next()) {
        (Some(one), Some(other)) => Err(Error::refused(
            "42P09",
            format!(
                "index name {name:?} is ambiguous; write {}.{name} or {}.{name}",
                one.schema, other.schema
            ),
        )),
        (found, _) => Ok(found),
    }
}
