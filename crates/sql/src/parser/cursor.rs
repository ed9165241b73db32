//! A cursor over tokens, for the statements that sqlparser does not know.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::error::Error;

/// The words of a statement, read one after the other.
pub(crate) struct Cursor<'a> {
    pub(crate) tokens: &'a [TokenWithSpan],
    pub(crate) at: usize,
}

impl<'a> Cursor<'a> {
    pub(crate) fn new(tokens: &'a [TokenWithSpan]) -> Self {
        Self { tokens, at: 0 }
    }

    pub(crate) fn next(&self) -> Option<&Token> {
        self.tokens.get(self.at).map(|token| &token.token)
    }

    pub(crate) fn is(&self, at: usize, word: &str) -> bool {
        let token = self.tokens.get(at).map(|token| &token.token);
        matches!(token, Some(Token::Word(found))
            if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word))
    }

    /// Returns which of some keywords is at a position.
    pub(crate) fn which(&self, at: usize, words: &[&'static str]) -> Option<&'static str> {
        words.iter().copied().find(|word| self.is(at, word))
    }

    pub(crate) fn take(&mut self, word: &str) -> bool {
        let is_next = self.is(self.at, word);
        self.at += usize::from(is_next);
        is_next
    }

    /// Takes several words, or none of them.
    pub(crate) fn take_all(&mut self, words: &[&str]) -> bool {
        let are_next = (self.at..).zip(words).all(|(at, word)| self.is(at, word));
        self.at += if are_next { words.len() } else { 0 };
        are_next
    }

    pub(crate) fn sign(&mut self, sign: &Token) -> bool {
        let is_next = self.next() == Some(sign);
        self.at += usize::from(is_next);
        is_next
    }

    pub(crate) fn expect(&mut self, word: &str) -> Result<(), Error> {
        if self.take(word) { Ok(()) } else { Err(self.expected(word)) }
    }

    pub(crate) fn expect_sign(&mut self, sign: &Token, name: &str) -> Result<(), Error> {
        if self.sign(sign) { Ok(()) } else { Err(self.expected(name)) }
    }

    pub(crate) fn end(&self) -> Result<(), Error> {
        if self.next().is_none() { Ok(()) } else { Err(self.expected("end of statement")) }
    }

    pub(crate) fn expected(&self, expected: &str) -> Error {
        let found = self.next().map_or_else(|| "EOF".to_owned(), Token::to_string);
        let place = self.tokens.get(self.at).or(self.tokens.last());
        let place = place.map_or((1, 1), |token| (token.span.start.line, token.span.start.column));
        let message = format!("Expected: {expected}, found: {found}");
        Error::Syntax { message, line: place.0, column: place.1 }
    }

    pub(crate) fn ident(&mut self) -> Result<Ident, Error> {
        let Some(Token::Word(word)) = self.next() else { return Err(self.expected("identifier")) };
        let span = self.tokens[self.at].span;
        let ident = word.clone().into_ident(span);
        self.at += 1;
        Ok(ident)
    }

    pub(crate) fn name(&mut self) -> Result<Vec<Ident>, Error> {
        let mut parts = vec![self.ident()?];
        while self.sign(&Token::Period) {
            parts.push(self.ident()?);
        }
        Ok(parts)
    }

    /// Moves past a pair of parentheses, if one is next.
    pub(crate) fn skip_parentheses(&mut self) -> Result<(), Error> {
        let mut depth = usize::from(self.sign(&Token::LParen));
        while 0 < depth {
            let token = self.next().ok_or_else(|| self.expected(")"))?;
            depth += usize::from(*token == Token::LParen);
            depth -= usize::from(*token == Token::RParen);
            self.at += 1;
        }
        Ok(())
    }

    /// Reads items with commas between them.
    pub(crate) fn separated<T>(
        &mut self,
        mut one: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut all = vec![one(self)?];
        while self.sign(&Token::Comma) {
            all.push(one(self)?);
        }
        Ok(all)
    }

    /// Reads a list and its closing parenthesis.
    pub(crate) fn list<T>(
        &mut self,
        one: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let all = self.separated(one)?;
        self.expect_sign(&Token::RParen, ")").map(|()| all)
    }
}
