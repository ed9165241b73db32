//! Case folding and quoting of identifiers.

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::ast::{Ident, TableAlias, VisitMut, With};
use sqlparser::tokenizer::Location;

use alluvium_types::Field;

use super::folding::Folding;
use super::walk::WalkMut as _;
use super::{Relation, split_version};

/// The names that a statement may mean: columns and tables as the catalog spells them.
#[derive(Debug, Default)]
pub struct Names {
    exact: BTreeSet<String>,
    /// Lower case to the spellings that fold to it.
    folded: BTreeMap<String, BTreeSet<String>>,
    /// Tables that were resolved already, with their schemas, by where the statement names them.
    tables: BTreeMap<(Location, String), (String, String)>,
    /// Likewise, those of the built-in schemas that a statement names in another way.
    built_in: BTreeMap<(Location, String), (String, String)>,
    /// Whether the tables of `public` are qualified too.
    pub names_main: bool,
    /// Whether a name in lowercase is preferred to one that is spelled as the unquoted word.
    pub prefers_lowercase: bool,
    /// Whether the unquoted name of a `WITH` query is lowercase, so that other names agree on it.
    pub lowers_with_queries: bool,
}

impl Names {
    /// Returns the names of some columns alone, with the rules of other names.
    pub fn of_columns<'f>(columns: impl Iterator<Item = &'f Field>, like: &Self) -> Self {
        let mut names = Self { prefers_lowercase: like.prefers_lowercase, ..Self::default() };
        columns.for_each(|it| names.add(&it.name));
        names
    }

    pub fn all(&self) -> impl Iterator<Item = String> {
        self.exact.iter().cloned()
    }

    /// Adds a name as the catalog spells it.
    pub fn add(&mut self, name: &str) {
        self.exact.insert(name.to_owned());
        self.folded.entry(name.to_lowercase()).or_default().insert(name.to_owned());
    }

    /// Records the table that a name means, version included.
    pub fn add_table(&mut self, written: &Relation, schema: &str, name: String) {
        self.tables.insert(key_of(written), (schema.to_owned(), name));
    }

    pub fn add_built_in(&mut self, written: &Relation, schema: String, name: String) {
        self.built_in.insert(key_of(written), (schema, name));
    }

    /// Returns the schema and the table that a name means.
    pub(super) fn table(&self, written: &Relation) -> Option<&(String, String)> {
        let key = key_of(written);
        self.tables.get(&key).or_else(|| self.built_in.get(&key))
    }

    /// Returns the schema and the name of each table, version included.
    pub fn tables(&self) -> impl Iterator<Item = (&str, &str)> {
        self.tables.values().map(|(schema, name)| (schema.as_str(), name.as_str()))
    }

    /// Spells every unquoted name as the catalog does, or else in lowercase.
    pub fn fold(&self, tree: &mut impl VisitMut) {
        tree.walk_all(&mut Folding(self));
    }

    /// As [`Self::fold`], for a `WITH` clause by itself.
    pub fn fold_with(&self, with: &mut Option<With>) {
        for cte in with.iter_mut().flat_map(|it| &mut it.cte_tables) {
            self.fold_with_query(&mut cte.alias);
            self.fold(&mut cte.query);
        }
    }

    /// Folds the name and the column list of a `WITH` query.
    pub fn fold_with_query(&self, alias: &mut TableAlias) {
        Folding(self).with_query(alias);
    }

    pub fn spell(&self, word: &str) -> String {
        let folded = word.to_lowercase();
        if self.prefers_lowercase && self.exact.contains(&folded) {
            return folded;
        }
        if self.exact.contains(word) || split_version(word).version.is_some() {
            return word.to_owned();
        }
        match self.folded.get(&folded).map(|spellings| (spellings.len(), spellings.first())) {
            Some((1, Some(only))) => only.clone(),
            // Several spellings: the word stays as written and is reported as not found.
            Some(_) => word.to_owned(),
            None => folded,
        }
    }
}

/// The names in a tree that was built may have no location.
fn key_of(written: &Relation) -> (Location, String) {
    (written.location(), written.name().name)
}

/// Returns the name that an identifier gives to a new object: lowercase, unless it is quoted.
pub fn normalized(name: &Ident) -> String {
    match name.quote_style {
        Some(_) => name.value.clone(),
        None => name.value.to_lowercase(),
    }
}

/// Returns an identifier that folding does not change.
pub fn exact(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

/// Writes a name as a quoted identifier.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
