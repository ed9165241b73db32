//! The syntax that `tsvector` and `tsquery` share: lexemes, numbers and weights.

use std::fmt;

use crate::tokens::TOKEN_BYTES_MAX;
use crate::{Error, excerpt};

/// The labels of the weights, from the lowest.
pub(crate) const LABELS: [char; 4] = ['D', 'C', 'B', 'A'];

pub(crate) struct Scanner<'a> {
    type_name: &'static str,
    whole: &'a str,
    pub(crate) rest: &'a str,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(type_name: &'static str, text: &'a str) -> Self {
        Self { type_name, whole: text, rest: text }
    }

    pub(crate) fn error(&self) -> Error {
        Error::Syntax(self.type_name, excerpt(self.whole))
    }

    pub(crate) fn skip_spaces(&mut self) -> &mut Self {
        self.rest = self.rest.trim_start();
        self
    }

    pub(crate) fn take(&mut self, expected: char) -> bool {
        self.next_if(|it| it.eq_ignore_ascii_case(&expected)).is_some()
    }

    fn next_if(&mut self, accepts: impl FnOnce(&char) -> bool) -> Option<char> {
        let next = self.rest.chars().next().filter(accepts)?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    pub(crate) fn take_until(&mut self, ends: impl FnMut(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    pub(crate) fn number(&mut self) -> Result<usize, Error> {
        self.take_until(|it| !it.is_ascii_digit()).parse().ok().ok_or_else(|| self.error())
    }

    pub(crate) fn weight(&mut self) -> Option<u8> {
        (0..).zip(LABELS).find(|(_, label)| self.take(*label)).map(|it| it.0)
    }

    /// Reads a lexeme. Without quotes, it ends at a space, a colon or one of `operators`.
    pub(crate) fn lexeme(&mut self, operators: &str) -> Result<String, Error> {
        let (is_quoted, mut lexeme) = (self.take('\''), String::new());
        loop {
            let ends = |it: char| {
                it.is_whitespace() || operators.contains(it) || (it == ':' && !lexeme.is_empty())
            };
            match self.next_if(|it| is_quoted || !ends(*it)) {
                None if is_quoted => return Err(self.error()),
                None => break,
                Some('\'') if is_quoted && !self.take('\'') => break,
                Some('\\') => lexeme.push(self.next_if(|_| true).ok_or_else(|| self.error())?),
                Some(character) => lexeme.push(character),
            }
        }
        if (1..=2 * TOKEN_BYTES_MAX).contains(&lexeme.len()) {
            Ok(lexeme)
        } else {
            Err(self.error())
        }
    }
}

pub(crate) fn write_lexeme(f: &mut fmt::Formatter<'_>, lexeme: &str) -> fmt::Result {
    match lexeme.contains(['\\', '\'']) {
        true => write!(f, "'{}'", lexeme.replace('\\', r"\\").replace('\'', "''")),
        false => write!(f, "'{lexeme}'"),
    }
}
