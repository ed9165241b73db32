//! The `CLUSTER BY` and `TTL` clauses of `CREATE TABLE` and `ALTER TABLE`.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use super::maintenance::duration_ms;
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, unsupported};

/// A clause, before its columns are looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LayoutClause {
    ClusterBy(Vec<Ident>),
    /// The column and the age in milliseconds.
    Ttl(Option<(Ident, u64)>),
}

impl LayoutClause {
    /// Reads a clause of `CREATE TABLE`, if one is next.
    pub(super) fn read(words: &mut Cursor<'_>) -> Result<Option<Self>, Error> {
        if words.take_all(&["CLUSTER", "BY"]) {
            if words.take("NONE") {
                return Ok(Some(Self::ClusterBy(Vec::new())));
            }
            words.expect_sign(&Token::LParen, "column names in parentheses, or NONE")?;
            return Ok(Some(Self::ClusterBy(words.list(sort_column)?)));
        }
        if !words.take("TTL") {
            return Ok(None);
        }
        words.take("INTERVAL");
        let units = ["second", "minute", "hour", "day", "month", "year"];
        let unit = units.into_iter().find(|unit| words.is(words.at + 1, unit));
        let age_ms = match words.next() {
            Some(Token::SingleQuotedString(text)) => {
                duration_ms(format!("{} {}", text.to_lowercase(), unit.unwrap_or_default()).trim())
            }
            _ => None,
        };
        let age_ms =
            age_ms.ok_or_else(|| words.expected("an interval from '1 second' to '250 years'"))?;
        words.at += 1 + usize::from(unit.is_some());
        words.expect("ON")?;
        Ok(Some(Self::Ttl(Some((words.ident()?, age_ms)))))
    }

    /// Reads an action of `ALTER TABLE`, if one is next.
    pub(super) fn read_action(words: &mut Cursor<'_>) -> Result<Option<Self>, Error> {
        let combined =
            || unsupported("combining CLUSTER BY or a TTL with another ALTER TABLE action");
        let is_later =
            |at: usize| words.tokens[at].token == Token::Comma && is_action(words, at + 1);
        if (words.at..words.tokens.len()).any(is_later) {
            return Err(combined());
        }
        if !is_action(words, words.at) {
            return Ok(None);
        }
        words.take("SET");
        let action = if words.take_all(&["RESET", "TTL"]) {
            Some(Self::Ttl(None))
        } else {
            Self::read(words)?
        };
        if words.sign(&Token::Comma) { Err(combined()) } else { Ok(action) }
    }
}

fn is_action(words: &Cursor<'_>, at: usize) -> bool {
    [["CLUSTER", "BY"], ["SET", "TTL"], ["RESET", "TTL"]]
        .iter()
        .any(|[first, second]| words.is(at, first) && words.is(at + 1, second))
}

fn sort_column(words: &mut Cursor<'_>) -> Result<Ident, Error> {
    let column = words.ident()?;
    words.take("ASC");
    if words.take("DESC") { Err(unsupported("clustering in descending order")) } else { Ok(column) }
}
