//! An `INSERT` with one row of slots in place of its rows of constants (ADR 0096).
//!
//! Its template is found without parsing it, so statements that differ only in those can share what
//! was made of one tree. A slot stands only where any expression may.

use std::hash::{Hash, Hasher};
use std::ops::Range;

use sqlparser::ast::{Expr, Value};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::error::Error;
use super::limits::with_stack;
use super::parameters::{Literal, number_at};
use super::sql::Sql;
use super::standard;
use super::statement::Statement;

mod constants;

pub use constants::Constant;
use constants::constant;

/// Begins the placeholder of a slot. The tokenizer makes no such placeholder.
const SLOT: &str = "?slot";

/// A statement as its slots and their constants. Its `Hash` writes all of it but the constants.
#[derive(Debug)]
pub struct Template<'a> {
    sql: &'a Sql,
    /// The tokens that each slot replaces.
    slots: Vec<Range<usize>>,
    /// The tokens of the rows after the first, which the template omits.
    further_rows: Range<usize>,
    /// One for each slot, and as many again for each further row.
    pub constants: Vec<Constant>,
}

impl Sql {
    /// Returns the template of an `INSERT` of constants.
    #[must_use]
    pub fn template(&self) -> Option<Template<'_>> {
        Cursor::new(self.words()).is(0, "INSERT").then_some(())?;
        Template { sql: self, slots: Vec::new(), further_rows: 0..0, constants: Vec::new() }
            .with_rows()
    }

    /// Returns the number of its tokens, which bounds the depth of its tree.
    #[must_use]
    pub fn length(&self) -> usize {
        self.words().len()
    }

    /// Writes all that it consists of, except for whatever stands in the place of some strings, as
    /// a literal or as a parameter.
    pub fn hash_without_strings(&self, strings: &[&str], state: &mut impl Hasher) {
        let is_omitted = |text: &String| strings.contains(&text.as_str());
        let tokens = self.words().iter().map(|it| match &it.token {
            Token::SingleQuotedString(text) if is_omitted(text) => None,
            _ => Some(it),
        });
        let is_kept = |value: &Literal| !matches!(value, Literal::Text(text) | Literal::Of { text, .. } if is_omitted(text));
        self.hash_tokens(tokens, is_kept, state);
    }

    /// Writes tokens, and each parameter among them with its value if that is kept.
    fn hash_tokens<'t>(
        &self,
        tokens: impl Iterator<Item = Option<&'t TokenWithSpan>>,
        is_kept: impl Fn(&Literal) -> bool,
        state: &mut impl Hasher,
    ) {
        let mut parameters = Vec::new();
        for token in tokens {
            token.map(|it| &it.token).hash(state);
            if let Some(number) = token.and_then(number_at).filter(|it| !parameters.contains(it)) {
                parameters.push(number);
                self.value(number).map(|it| is_kept(it).then_some(it)).hash(state);
            }
        }
    }
}

impl Template<'_> {
    /// Returns the number of the slot that an expression is.
    #[must_use]
    pub fn slot(expr: &Expr) -> Option<usize> {
        let Expr::Value(node) = expr else { return None };
        let Value::Placeholder(name) = &node.value else { return None };
        name.strip_prefix(SLOT)?.parse().ok()
    }

    /// Calls `read` with its tree, on a stack that suffices for that.
    ///
    /// # Errors
    /// As [`Sql::parse`].
    pub fn parse<T>(&self, read: impl FnOnce(Statement) -> T) -> Result<T, Error> {
        let mut numbers = 0_usize..;
        let tokens = self.without(self.slots.iter()).map(|token| {
            let mut slot = || Token::Placeholder(format!("{SLOT}{}", numbers.next().unwrap_or(0)));
            token.map_or_else(|| TokenWithSpan::wrap(slot()), Clone::clone)
        });
        let tokens = Vec::from_iter(tokens);
        with_stack(tokens.len(), || standard::statement(tokens).map(read))
    }

    /// Returns the tokens, with one `None` for each of some slots, and without the further rows.
    fn without<'s>(
        &'s self,
        slots: impl Iterator<Item = &'s Range<usize>>,
    ) -> impl Iterator<Item = Option<&'s TokenWithSpan>> {
        let (words, mut slots, mut at) = (self.sql.words(), slots.peekable(), 0);
        std::iter::from_fn(move || {
            if at == self.further_rows.start {
                at = self.further_rows.end;
            }
            let (token, slot) = (words.get(at)?, slots.next_if(|slot| slot.start == at));
            at = slot.map_or(at + 1, |slot| slot.end);
            Some(slot.is_none().then_some(token))
        })
    }

    /// Reads the first `VALUES` list, if all its rows have the same number of constants.
    fn with_rows(mut self) -> Option<Self> {
        let words = &mut Cursor::new(self.sql.words());
        words.at = (0..words.tokens.len()).find(|at| words.is(*at, "VALUES"))? + 1;
        let width = self.row(words, true)?;
        let first_end = words.at;
        while words.sign(&Token::Comma) {
            self.row(words, false).filter(|it| *it == width)?;
        }
        Some(Self { further_rows: first_end..words.at, ..self })
    }

    /// Reads a row, and returns the number of its constants.
    fn row(&mut self, words: &mut Cursor<'_>, is_first: bool) -> Option<usize> {
        words.sign(&Token::LParen).then_some(())?;
        let before = self.constants.len();
        loop {
            let (start, is_default) = (words.at, words.take("DEFAULT"));
            let value = if is_default { Constant::Default } else { constant(words, self.sql)? };
            self.constants.push(value);
            self.slots.extend(is_first.then_some(start..words.at));
            if !words.sign(&Token::Comma) {
                return words.sign(&Token::RParen).then_some(self.constants.len() - before);
            }
        }
    }
}

impl Hash for Template<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.without(self.slots.iter()).for_each(|token| token.map(|it| &it.token).hash(state));
    }
}
