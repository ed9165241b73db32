//! Case folding and quoting of identifiers.

use std::collections::{BTreeMap, BTreeSet};

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::split_version;

/// The names that a statement may mean: columns and tables as the catalog spells them.
#[derive(Debug, Default)]
pub struct Names {
    exact: BTreeSet<String>,
    /// Lower case to the spellings that fold to it.
    folded: BTreeMap<String, BTreeSet<String>>,
    /// Tables that were resolved already, with their schemas, by where the statement names them.
    tables: BTreeMap<(u64, u64), (String, String)>,
}

impl Names {
    /// Adds a name as the catalog spells it.
    pub fn add(&mut self, name: &str) {
        self.exact.insert(name.to_owned());
        self.folded.entry(name.to_lowercase()).or_default().insert(name.to_owned());
    }

    /// Says which table the word at `location` names, version included.
    pub(crate) fn add_table(&mut self, location: Location, schema: &str, name: String) {
        self.tables.insert((location.line, location.column), (schema.to_owned(), name));
    }

    /// Returns the schema of the table that the word at `location` names.
    pub(crate) fn schema_at(&self, location: Location) -> Option<&str> {
        self.tables.get(&(location.line, location.column)).map(|(schema, _)| schema.as_str())
    }

    /// Returns the schema and the name of each table, version included.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &(String, String)> {
        self.tables.values()
    }

    /// Spells every unquoted word as the catalog does, or in lower case when the catalog has no such name.
    ///
    /// Quoted words stay. A word keeps its meaning as a keyword, so the grammar does not change.
    pub(crate) fn fold(&self, mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
        for position in 0..tokens.len() {
            let is_call =
                matches!(tokens.get(position + 1).map(|token| &token.token), Some(Token::LParen));
            let start = tokens[position].span.start;
            let Token::Word(word) = &mut tokens[position].token else { continue };
            if let Some((_, table)) = self.tables.get(&(start.line, start.column)) {
                word.value = table.clone();
                word.quote_style = Some('"');
            } else if word.quote_style.is_none() {
                word.value =
                    if is_call { word.value.to_lowercase() } else { self.spell(&word.value) };
            }
        }
        tokens
    }

    fn spell(&self, word: &str) -> String {
        if self.exact.contains(word) || split_version(word).version.is_some() {
            return word.to_owned();
        }
        let folded = word.to_lowercase();
        match self.folded.get(&folded).map(|spellings| (spellings.len(), spellings.first())) {
            Some((1, Some(only))) => only.clone(),
            // Several spellings: the word stays as written and is reported as not found.
            Some(_) => word.to_owned(),
            None => folded,
        }
    }
}

/// Removes the schema from each call of a built-in function, as in `pg_catalog.unnest(..)`.
///
/// DataFusion knows functions by their bare names, and some have a grammar of their own.
pub(super) fn unqualify_calls(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_built_in = |schema: &str| {
        ["pg_catalog", "information_schema"].iter().any(|it| it.eq_ignore_ascii_case(schema))
    };
    let mut kept: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if token.token == Token::LParen
            && let Some(at) = kept.iter().rposition(|it| !matches!(it.token, Token::Whitespace(_)))
            && let [.., schema, dot, _name] = &kept[..=at]
            && dot.token == Token::Period
            && matches!(&schema.token, Token::Word(word) if is_built_in(&word.value))
        {
            kept.drain(at - 2..at);
        }
        kept.push(token);
    }
    kept
}

/// Returns the name that an identifier gives to a new object: lowercase, unless it is quoted.
pub(crate) fn normalized(name: &Ident) -> String {
    match name.quote_style {
        Some(_) => name.value.clone(),
        None => name.value.to_lowercase(),
    }
}

/// Writes a name as a quoted identifier.
pub(crate) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
