//! One statement with its parameter values, tokenized and parsed at most once if it is short.

use std::borrow::Borrow;
use std::fmt;
use std::sync::{Arc, OnceLock};

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::as_of::PointKind;
use super::cursor::Cursor;
use super::dispatch::{self, Grammar};
use super::error::Error;
use super::limits::with_stack;
use super::parameters::{self, Literal};
use super::session::{self, Control};
use super::statement::{ParsedQuery, Statement};
use super::tokens::{tokenize, unterminated, without_whitespace};
use super::{as_of, limits, normalized, passwords};
use crate::syntax::{Relation, functions_in, printed, tables_in};

/// The tree of a longer text is not kept: it is mostly a list of values that runs once.
const KEPT_TEXT_BYTES_MAX: usize = 16 * 1024;

/// One SQL statement. Clones share its tokens and its syntax tree.
#[derive(Clone)]
pub struct Sql {
    source: Arc<Source>,
    values: Arc<[Option<Literal>]>,
}

struct Source {
    text: Arc<str>,
    /// Whether `text` is the statement. Otherwise it is only shown, and there are no tokens.
    is_text: bool,
    /// Without whitespace.
    tokens: OnceLock<Result<Vec<TokenWithSpan>, Error>>,
    /// Without parameter values. It is behind `dyn` so that the compiler need not prove every type
    /// of node `Send` for each future that holds a statement.
    tree: OnceLock<Box<dyn Borrow<Statement> + Send + Sync>>,
    normalized: OnceLock<String>,
}

/// What runs a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Class {
    /// The query engine: it returns rows and changes none.
    Query,
    /// The log: it is a write or DDL.
    Change,
    /// The connection that holds the session.
    Session(Control),
}

impl Sql {
    fn new(text: Arc<str>, tokens: Option<Vec<TokenWithSpan>>, tree: Option<Statement>) -> Self {
        let source = Source {
            text,
            is_text: tree.is_none(),
            tokens: tokens.map_or_else(OnceLock::new, |it| Ok(it).into()),
            tree: tree.map_or_else(OnceLock::new, |it| OnceLock::from(Box::new(it) as Box<_>)),
            normalized: OnceLock::new(),
        };
        Self { source: Arc::new(source), values: Arc::default() }
    }

    /// Returns a statement that was built as a tree. `label` is shown as its text.
    pub fn of_tree(label: Arc<str>, tree: impl Into<Statement>) -> Self {
        Self::new(label, Some(Vec::new()), Some(tree.into()))
    }

    /// Takes tokens without whitespace, within the limits of a statement.
    pub(super) fn of_tokens(text: Arc<str>, tokens: Vec<TokenWithSpan>) -> Self {
        Self::new(text, Some(tokens), None)
    }

    /// Returns the statement with these values for `$1`, `$2` and so on. `None` leaves one open.
    #[must_use]
    pub fn with_values(&self, values: impl Into<Arc<[Option<Literal>]>>) -> Self {
        let bound = Self { source: Arc::clone(&self.source), values: values.into() };
        // A version is part of a table's name in the tree, so it must be known before the parse.
        let mut words = None;
        for point in as_of::points(self.words()) {
            if let Some(token) = bound.value(point.number).and_then(|it| point.token(it)) {
                words.get_or_insert_with(|| self.words().to_vec())[*point.tokens.end()].token =
                    token;
            }
        }
        let Some(words) = words else { return bound };
        Self { values: bound.values, ..Self::of_tokens(Arc::clone(self.text()), words) }
    }

    /// Returns the statement with `index` for each open parameter after `AS OF`, and those
    /// parameters, if it has any. It can then be described.
    #[must_use]
    pub fn with_open_points(&self, index: u64) -> Option<(Self, Vec<(usize, PointKind)>)> {
        let points = Vec::from_iter(as_of::points(self.words()));
        let mut words = (!points.is_empty()).then(|| self.words().to_vec())?;
        for point in &points {
            let span = words[*point.tokens.start()].span;
            let token = TokenWithSpan::new(Token::Number(index.to_string(), false), span);
            words.splice(point.tokens.clone(), [token]);
        }
        let sql = Self::of_tokens(Arc::clone(self.text()), words);
        let points = points.iter().map(|it| (it.number, it.kind)).collect();
        Some((Self { values: Arc::clone(&self.values), ..sql }, points))
    }

    /// Returns its text, without parameter values.
    #[must_use]
    pub fn text(&self) -> &Arc<str> {
        &self.source.text
    }

    /// Returns whether [`Self::text`] is the statement, and not a label.
    #[must_use]
    pub fn is_text(&self) -> bool {
        self.source.is_text
    }

    #[must_use]
    pub fn values(&self) -> &Arc<[Option<Literal>]> {
        &self.values
    }

    #[must_use]
    pub fn value(&self, number: usize) -> Option<&Literal> {
        self.values.get(number.checked_sub(1)?)?.as_ref()
    }

    /// Returns its text in lowercase and without constants, by which statistics are grouped.
    #[must_use]
    pub fn normalized(&self) -> &str {
        self.source.normalized.get_or_init(|| normalized::normalize(self))
    }

    /// Returns its tree, with a node for each parameter that has a value.
    ///
    /// # Errors
    /// If it is not one supported statement, or exceeds a limit.
    pub fn parse(&self) -> Result<Statement, Error> {
        let tokens = self.tokens()?;
        with_stack(tokens.len(), || {
            if let (Grammar::Definition(verb), [_, ..]) = (Grammar::of(tokens), &self.values[..]) {
                let literal = parameters::as_literals(self.words(), &self.values)?;
                if let Some(statement) = dispatch::definition(verb, &literal)? {
                    return Ok(statement);
                }
            }
            let mut statement = match self.is_kept() {
                true => self.inspect(Statement::clone)?,
                false => dispatch::statement(self.text(), tokens)?,
            };
            if let Some(built) = statement.body().filter(|_| !self.is_text()) {
                limits::check(built)?;
            }
            statement.substitute(&self.values).map(|()| statement)
        })
    }

    /// As [`Self::parse`], for a place where only a query may stand.
    ///
    /// # Errors
    /// Also [`Error::NotAQuery`].
    pub fn query(&self) -> Result<ParsedQuery, Error> {
        let is_query = Grammar::of(self.words()) == Grammar::Query;
        let statement = match self.parse() {
            Ok(Statement::Query(query)) => return Ok(*query),
            Ok(Statement::Write(_)) => dispatch::write_verb(self.words()).map(str::to_owned),
            Err(error @ (Error::StatementCount { .. } | Error::NotAQuery { .. })) => {
                return Err(error);
            }
            Err(error) if is_query => return Err(error),
            Ok(_) | Err(_) => None,
        };
        passwords::check(self.words())?;
        Err(Error::NotAQuery { statement: statement.unwrap_or_else(|| self.verb()) })
    }

    /// Returns its first word, in uppercase.
    #[must_use]
    pub fn verb(&self) -> String {
        let first = self.words().iter().find(|it| matches!(it.token, Token::Word(_)));
        first.map(|it| it.to_string().to_uppercase()).unwrap_or_default()
    }

    /// Calls `read` with its tree, in which the parameters have no values.
    ///
    /// # Errors
    /// As [`Self::parse`].
    pub fn inspect<T>(&self, read: impl FnOnce(&Statement) -> T) -> Result<T, Error> {
        if let Some(kept) = self.source.tree.get() {
            return Ok(read((**kept).borrow()));
        }
        let tokens = self.tokens()?;
        with_stack(tokens.len(), || {
            let statement = dispatch::statement(self.text(), tokens)?;
            let result = read(&statement);
            if self.is_kept() {
                self.source.tree.get_or_init(|| Box::new(statement));
            }
            Ok(result)
        })
    }

    /// Returns what runs it. An invalid query or change has its class, and fails when it runs.
    ///
    /// # Errors
    /// For an invalid statement of a session.
    pub fn class(&self) -> Result<Class, Error> {
        let control = match Grammar::of(self.words()) {
            Grammar::Session => Some(session::read(self.text(), self.words())?),
            // Without a session, `SHOW` of a setting is a query too.
            _ if Cursor::new(self.words()).is(0, "SHOW") => session::show(self.words())?,
            _ => None,
        };
        let other = || if self.is_change() { Class::Change } else { Class::Query };
        Ok(control.map_or_else(other, Class::Session))
    }

    /// Returns whether it is a write or DDL.
    #[must_use]
    pub fn is_change(&self) -> bool {
        let (words, is_change) = (self.words(), || self.inspect(Statement::is_change) == Ok(true));
        match Grammar::of(words) {
            _ if !self.is_text() => is_change(),
            Grammar::Write | Grammar::Definition(_) => true,
            Grammar::Query if Cursor::new(words).is(0, "WITH") => {
                dispatch::write_verb(words).is_some() && is_change()
            }
            Grammar::Query | Grammar::Session => false,
        }
    }

    /// Returns whether it is DDL, or another change that is no write.
    #[must_use]
    pub fn is_definition(&self) -> bool {
        matches!(Grammar::of(self.words()), Grammar::Definition(_))
    }

    /// See [`Statement::is_transactional`]. An invalid change fails the same way in either place.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        !self.is_definition() || self.parse().map_or(true, |it| it.is_transactional())
    }

    /// Returns whether it is `EXPLAIN`.
    #[must_use]
    pub fn is_explain(&self) -> bool {
        Cursor::new(self.words()).is(0, "EXPLAIN")
    }

    /// Returns whether its text is a query or a write that calls one of some functions, whose names
    /// are in lowercase.
    #[must_use]
    pub fn calls(&self, functions: &[&str]) -> bool {
        self.has_word(functions)
            && self
                .finds(|tree| functions_in(tree).iter().any(|it| functions.contains(&it.as_str())))
    }

    /// Returns whether its text is a query or a write that names a table with these consecutive
    /// parts in its name: a schema, a table, or both.
    #[must_use]
    pub fn reads(&self, parts: &[&str]) -> bool {
        let is_named = |table: &Relation| {
            let mut own = Vec::from_iter(table.parts.iter().map(|it| it.value.clone()));
            *own.last_mut().expect("a name has a part") = table.name().name;
            let is_same = |(own, part): (&String, &&str)| own.eq_ignore_ascii_case(part);
            own.windows(parts.len()).any(|own| own.iter().zip(parts).all(is_same))
        };
        parts.chunks(1).all(|part| self.has_word(part))
            && self.finds(|tree| tables_in(tree).iter().any(is_named))
    }

    fn finds(&self, test: impl FnOnce(&sqlparser::ast::Statement) -> bool) -> bool {
        self.inspect(|it| it.body().is_some_and(test)) == Ok(true)
    }

    /// A tree has no name that the tokens lack, so this spares most statements a parse.
    #[must_use]
    pub fn has_word(&self, names: &[&str]) -> bool {
        self.words().iter().any(|it| {
            matches!(&it.token, Token::Word(word)
                if names.iter().any(|name| word.value.eq_ignore_ascii_case(name)))
        })
    }

    /// Refuses a point in time without an offset, which would be read in UTC.
    ///
    /// # Errors
    /// [`Error::NotSupported`].
    pub fn require_offsets(&self) -> Result<(), Error> {
        as_of::require_offsets(self.words())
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

    /// Returns a text and values from which another node gets the same tree, if there are any.
    #[must_use]
    pub fn portable(&self) -> Option<(String, Vec<Option<Literal>>)> {
        if self.is_text() {
            return Some((self.text().to_string(), self.values.to_vec()));
        }
        let tree = self.parse().ok()?;
        let text = printed(tree.body()?);
        (Self::from(text.as_str()).parse().ok()? == tree).then_some((text, Vec::new()))
    }

    fn is_kept(&self) -> bool {
        !self.is_text() || self.text().len() <= KEPT_TEXT_BYTES_MAX
    }

    fn tokens(&self) -> Result<&[TokenWithSpan], Error> {
        let tokens =
            self.source.tokens.get_or_init(|| tokenize(self.text()).map(without_whitespace));
        tokens.as_deref().map_err(Error::clone)
    }

    /// Returns its tokens without the semicolons at the end. An invalid text has none.
    pub(super) fn words(&self) -> &[TokenWithSpan] {
        unterminated(self.tokens().unwrap_or_default())
    }
}

impl From<&str> for Sql {
    fn from(text: &str) -> Self {
        Self::new(text.into(), None, None)
    }
}

impl fmt::Debug for Sql {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sql").field(self.text()).finish()
    }
}

/// Two trees are equal only if one is a clone of the other.
impl PartialEq for Sql {
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values
            && (Arc::ptr_eq(&self.source, &other.source)
                || (self.is_text() && other.is_text() && self.text() == other.text()))
    }
}

impl Eq for Sql {}
