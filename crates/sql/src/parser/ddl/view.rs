//! `CREATE VIEW`, with its redactions.

use sqlparser::ast::{self, Ident, Query};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use alluvium_types::{Redaction, TEMPORARY_SCHEMA};

use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid, unsupported};
use crate::parser::standard;
use crate::parser::statement::{ParsedQuery, Statement};
use crate::syntax::{locking, normalized};

/// A statement about a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedView {
    Create(Box<CreateView>),
    Materialized(super::ParsedMaterialized),
    /// `ALTER VIEW .. ROTATE KEY`.
    Rotate {
        name: Vec<Ident>,
    },
}

/// `CREATE VIEW`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateView {
    pub name: Vec<Ident>,
    pub replaces: bool,
    pub columns: Vec<Ident>,
    pub query: Query,
    pub redactions: Vec<(Ident, Redaction)>,
}

/// Reads what follows `CREATE`, unless it has a modifier that a view lacks.
pub(crate) fn create(words: &mut Cursor<'_>) -> Result<Option<ParsedView>, Error> {
    let replaces = words.take("OR") && words.take("REPLACE");
    let is_temporary = words.take("TEMP") || words.take("TEMPORARY");
    if !words.take("VIEW") {
        return Ok(None);
    }
    if words.take("IF") {
        return Err(unsupported("CREATE VIEW IF NOT EXISTS; use CREATE OR REPLACE VIEW"));
    }
    let mut name = words.name()?;
    match name.as_slice() {
        [_] if is_temporary => name.insert(0, Ident::new(TEMPORARY_SCHEMA)),
        [.., schema, _] if is_temporary && normalized(schema) != TEMPORARY_SCHEMA => {
            return Err(invalid("a temporary view cannot be in a permanent schema"));
        }
        _ => {}
    }
    let columns = if words.sign(&Token::LParen) { words.list(Cursor::ident)? } else { Vec::new() };
    words.expect("AS")?;
    let (query, mut redactions) = (query(words.query_tokens())?, Vec::new());
    if words.take_all(&["WITH", "REDACTION"]) {
        words.expect_sign(&Token::LParen, "(")?;
        redactions = words.list(Cursor::redaction)?;
    }
    let view = CreateView { name, replaces, columns, query, redactions };
    Ok(Some(ParsedView::Create(Box::new(view))))
}

/// Parses the query of a view, which will be stored as text.
pub(super) fn query(tokens: Vec<TokenWithSpan>) -> Result<Query, Error> {
    if tokens.iter().any(|it| matches!(&it.token, Token::Word(word) if word.value.contains('"'))) {
        return Err(unsupported("a double quote within an identifier in a view"));
    }
    let parsed = match standard::statement(tokens)? {
        Statement::Query(parsed) => Some(*parsed),
        _ => None,
    };
    let Some(ParsedQuery { explain: None, body: ast::Statement::Query(query) }) = parsed else {
        return Err(invalid("a view must be a query"));
    };
    match locking::modes(&query).is_empty() {
        true => Ok(*query),
        false => Err(unsupported("FOR UPDATE or FOR SHARE in a view")),
    }
}

impl Cursor<'_> {
    fn redaction(&mut self) -> Result<(Ident, Redaction), Error> {
        let column = self.ident()?;
        if self.take("NULL") {
            return Ok((column, Redaction::Null));
        }
        if self.take("HASH") {
            return Ok((column, Redaction::Hash));
        }
        if !self.take("MASK") {
            return Err(self.expected("NULL, HASH or MASK"));
        }
        let shown = match self.sign(&Token::LParen) {
            true => self.list(Self::count)?,
            false => vec![0, 0],
        };
        match shown.as_slice() {
            [prefix, suffix] => Ok((column, Redaction::Mask { prefix: *prefix, suffix: *suffix })),
            _ => Err(self.expected("MASK(prefix length, suffix length)")),
        }
    }

    fn count(&mut self) -> Result<u8, Error> {
        let count = match self.next() {
            Some(Token::Number(digits, _)) => digits.parse().ok(),
            _ => None,
        };
        let count = count.ok_or_else(|| self.expected("an integer from 0 to 255"))?;
        self.at += 1;
        Ok(count)
    }

    /// Takes everything up to `WITH REDACTION`, or to the end.
    fn query_tokens(&mut self) -> Vec<TokenWithSpan> {
        let start = self.at;
        while self.at < self.tokens.len()
            && !(self.is(self.at, "WITH") && self.is(self.at + 1, "REDACTION"))
        {
            self.at += 1;
        }
        self.tokens[start..self.at].to_vec()
    }
}
