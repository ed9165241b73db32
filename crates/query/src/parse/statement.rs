//! A statement as it passes between layers: tokenized and parsed once, with its parameter values.
//!
//! Tokens can be read on any thread. A tree is built and copied only on a planning thread.

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::sql::parser::Statement as Tree;
use datafusion::sql::sqlparser::ast::{Expr, Query, Statement as SqlStatement};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::parameters::{self, Literal};
use super::{
    is_explained, kind, limits, parse_predicate, parse_tree, sql_statement, sql_statement_mut,
    tokenize,
};
use crate::error::Error;
use crate::mode::SqlMode;

/// The tree of a longer text is not kept: it is mostly a list of values that runs once.
const KEPT_TEXT_BYTES_MAX: usize = 16 * 1024;

/// One SQL statement, or one condition. Clones share its tokens and its syntax tree.
#[derive(Clone)]
pub struct Statement {
    source: Arc<Source>,
    values: Arc<[Option<Literal>]>,
}

struct Source {
    /// A derived statement has the text of the one that it is a part of.
    text: Arc<str>,
    tokens: OnceLock<Vec<TokenWithSpan>>,
    /// A [`Tree`], or a bound query. It is behind `dyn` so that the compiler need not prove every
    /// type of node `Send` for each future that holds a statement.
    tree: OnceLock<Arc<dyn Any + Send + Sync>>,
    /// The write that begins with this bound query.
    first_of: Option<Statement>,
    derived: Option<Derived>,
    normalized: OnceLock<String>,
}

/// What tokens would tell of a statement that was built as a tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Derived {
    Change,
    Explain,
    StreamingQuery,
    Query,
}

impl Statement {
    /// Returns a part of the statement with this text.
    pub(crate) fn derived(text: &Arc<str>, tree: Tree) -> Self {
        let kind = match is_explained(&tree) {
            true => Derived::Explain,
            false => sql_statement(&tree).map_or(Derived::Query, kind::of_tree),
        };
        Self::of_tree(Arc::clone(text), Arc::new(tree), kind, None)
    }

    /// Returns a bound query as a part of this write. `is_first` says that the write begins with it.
    pub(crate) fn part(
        &self,
        query: Arc<dyn Any + Send + Sync>,
        kind: Derived,
        is_first: bool,
    ) -> Self {
        Self::of_tree(self.shared_text(), query, kind, is_first.then(|| self.clone()))
    }

    /// Returns the bound query that it is, if it is a [part](Self::part) of a write.
    pub(crate) fn bound<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        Arc::clone(self.source.tree.get()?).downcast().ok()
    }

    pub(crate) fn of_query(text: &Arc<str>, query: Query) -> Self {
        Self::derived(text, Tree::Statement(Box::new(SqlStatement::Query(Box::new(query)))))
    }

    fn of_tree(
        text: Arc<str>,
        tree: Arc<dyn Any + Send + Sync>,
        kind: Derived,
        first_of: Option<Self>,
    ) -> Self {
        let source = Source {
            text,
            tokens: Vec::new().into(),
            tree: tree.into(),
            first_of,
            derived: Some(kind),
            normalized: OnceLock::new(),
        };
        Self { source: Arc::new(source), values: Arc::default() }
    }

    /// Returns the statement with these values for `$1`, `$2` and so on. `None` leaves one open.
    #[must_use]
    pub fn with_values(&self, values: Vec<Option<Literal>>) -> Self {
        Self { source: Arc::clone(&self.source), values: values.into() }
    }

    /// Returns another statement with the same parameter values, such as the query of a `DECLARE`.
    #[must_use]
    pub fn with_text(&self, text: &str) -> Self {
        Self { values: Arc::clone(&self.values), ..text.into() }
    }

    /// Returns the statement with other tokens, which its text does not show.
    pub(crate) fn with_tokens(&self, tokens: Vec<TokenWithSpan>) -> Self {
        let source = Source {
            text: self.shared_text(),
            tokens: tokens.into(),
            tree: OnceLock::new(),
            first_of: None,
            derived: None,
            normalized: OnceLock::new(),
        };
        Self { source: Arc::new(source), values: Arc::clone(&self.values) }
    }

    /// Returns its text, without parameter values.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.source.text
    }

    pub(crate) fn normalized(&self) -> &str {
        self.source.normalized.get_or_init(|| super::normalized::normalize(self))
    }

    pub(crate) fn shared_text(&self) -> Arc<str> {
        Arc::clone(&self.source.text)
    }

    /// Returns its text with the values as literals, for the statements that have no syntax tree.
    ///
    /// # Errors
    /// As [`parameters::bind`].
    pub fn text_with_values(&self) -> Result<Cow<'_, str>, Error> {
        match self.values.is_empty() {
            true => Ok(self.text().into()),
            false => parameters::bind(self.text(), &self.values).map(Cow::Owned),
        }
    }

    /// Returns whether it is a write or DDL, and not a query.
    #[must_use]
    pub fn is_change(&self) -> bool {
        self.source.derived == Some(Derived::Change) || kind::begins_change(self.words())
    }

    pub(crate) fn is_explain(&self) -> bool {
        self.source.derived == Some(Derived::Explain) || Cursor::new(self.words()).is(0, "EXPLAIN")
    }

    /// Returns whether any of its keywords and names is this one, in any case.
    #[must_use]
    pub fn mentions(&self, name: &str) -> bool {
        self.words().iter().any(
            |it| matches!(&it.token, Token::Word(word) if word.value.eq_ignore_ascii_case(name)),
        )
    }

    /// Returns whether it names a function that takes an advisory lock.
    #[must_use]
    pub fn takes_advisory_lock(&self) -> bool {
        let begins = |word: &str, start: &str| {
            word.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start))
        };
        let is_one = |word: &str| {
            ["pg_advisory_lock", "pg_advisory_xact", "pg_try_advisory"]
                .iter()
                .any(|it| begins(word, it))
        };
        self.words().iter().any(|it| matches!(&it.token, Token::Word(word) if is_one(&word.value)))
    }

    /// Returns the highest number of a parameter that has no value.
    ///
    /// # Errors
    /// If the text has no valid tokens, or too many parameters.
    pub fn open_parameters(&self) -> Result<usize, Error> {
        let is_open =
            |number: &usize| matches!(self.value(*number), None | Some(Literal::Parameter { .. }));
        parameters::highest(self.tokens()?.iter().filter_map(parameters::number_at).filter(is_open))
    }

    pub(crate) fn value(&self, number: usize) -> Option<&Literal> {
        self.values.get(number.checked_sub(1)?)?.as_ref()
    }

    pub(crate) fn derivation(&self) -> Option<Derived> {
        self.source.derived
    }

    /// Returns what tells its result from that of any other statement over the same tables.
    pub(crate) fn cache_key(&self, mode: &SqlMode) -> Option<Cow<'_, str>> {
        self.source.derived.is_none().then(|| {
            match self.values.is_empty() && *mode == SqlMode::default() {
                true => self.text().into(),
                false => format!("\0{mode:?}{:?}{}", self.values, self.text()).into(),
            }
        })
    }

    fn tokens(&self) -> Result<&[TokenWithSpan], Error> {
        if let Some(tokens) = self.source.tokens.get() {
            return Ok(tokens);
        }
        let mut tokens = tokenize(self.text())?;
        tokens.retain(|it| !matches!(it.token, Token::Whitespace(_)));
        Ok(self.source.tokens.get_or_init(|| tokens))
    }

    /// Returns its tokens without the semicolons at the end. An invalid or derived one has none.
    pub(crate) fn words(&self) -> &[TokenWithSpan] {
        let tokens = self.tokens().unwrap_or_default();
        &tokens[..tokens
            .iter()
            .rposition(|it| it.token != Token::SemiColon)
            .map_or(0, |last| last + 1)]
    }

    /// Returns its tree, with a node for each value.
    pub(crate) fn tree(&self) -> Result<Tree, Error> {
        let mut tree = match self.source.tree.get().and_then(|it| it.downcast_ref::<Tree>()) {
            Some(kept) => kept.clone(),
            None => parse_tree(self.tokens()?.to_vec())?,
        };
        if self.source.derived.is_some() {
            limits::check(sql_statement(&tree)?)?;
        } else if self.text().len() <= KEPT_TEXT_BYTES_MAX {
            self.source.tree.get_or_init(|| Arc::new(tree.clone()));
        }
        super::substitution::apply(sql_statement_mut(&mut tree)?, &self.values)?;
        Ok(tree)
    }

    /// Returns a text and values from which another node gets the same tree, if there are any.
    pub(crate) fn portable(&self) -> Option<(String, Vec<Option<Literal>>)> {
        if let Some(write) = &self.source.first_of {
            return write.portable();
        }
        if self.source.derived.is_none() {
            return Some((self.text().to_owned(), self.values.to_vec()));
        }
        let tree = self.tree().ok()?;
        let text = super::printing::printed(sql_statement(&tree).ok()?);
        (Self::from(&text).tree().ok()? == tree).then_some((text, Vec::new()))
    }

    /// Reads it as a condition.
    pub(crate) fn condition(&self) -> Result<Expr, Error> {
        Ok(parse_predicate(self.text())?.expr)
    }
}

impl<T: AsRef<str> + ?Sized> From<&T> for Statement {
    fn from(text: &T) -> Self {
        let source = Source {
            text: text.as_ref().into(),
            tokens: OnceLock::new(),
            tree: OnceLock::new(),
            first_of: None,
            derived: None,
            normalized: OnceLock::new(),
        };
        Self { source: Arc::new(source), values: Arc::default() }
    }
}

impl From<&Self> for Statement {
    fn from(statement: &Self) -> Self {
        statement.clone()
    }
}

impl Default for Statement {
    fn default() -> Self {
        "".into()
    }
}

impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Statement").field(&self.text()).finish()
    }
}

/// Two derived statements are equal only if one is a clone of the other.
impl PartialEq for Statement {
    fn eq(&self, other: &Self) -> bool {
        let are_written = self.source.derived.or(other.source.derived).is_none();
        self.values == other.values
            && (Arc::ptr_eq(&self.source, &other.source)
                || (are_written && self.text() == other.text()))
    }
}

impl Eq for Statement {}
