//! Detection of streaming queries: those without a sort, a join or a large aggregation.
//!
//! They need little memory and have their own admission queue. Only tokens are read, because
//! parsing needs the planning thread. When in doubt, a query is not streaming.

use crate::parse::statement::{Derived, Statement};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

/// Bytes of a text that is looked at: a longer one is not worth it.
pub const TEXT_BYTES_MAX: usize = 4 * 1024;
/// Words behind which rows are kept.
const KEEPING: [&str; 12] = [
    "join",
    "group",
    "having",
    "order",
    "distinct",
    "over",
    "window",
    "qualify",
    "union",
    "intersect",
    "except",
    "with",
];
/// Aggregates that keep a value or two.
const SHORT: [&str; 8] = ["count", "sum", "min", "max", "avg", "mean", "bool_and", "bool_or"];

/// Says whether a statement only hands on rows of one table, or makes one row of them all.
pub fn is_streaming(sql: &Statement, is_aggregate: impl Fn(&str) -> bool) -> bool {
    if sql.derivation().is_some() || TEXT_BYTES_MAX < sql.text().len() {
        return sql.derivation() == Some(Derived::StreamingQuery);
    }
    let tokens = sql.words();
    let is_select = |word: &Option<String>| word.as_deref() == Some("select");
    let found: Vec<Option<String>> = tokens.iter().map(word).collect();
    let keeps = |(at, word): (usize, &Option<String>)| {
        let Some(word) = word else { return false };
        let is_call = tokens.get(at + 1).is_some_and(|next| next.token == Token::LParen);
        KEEPING.contains(&word.as_str())
            || (is_call && is_aggregate(word) && !SHORT.contains(&word.as_str()))
    };
    found.first().is_some_and(is_select)
        && found.iter().filter(|word| is_select(word)).count() == 1
        && !found.iter().enumerate().any(keeps)
        && !has_tables(tokens, &found)
}

/// Returns a word in small letters. One in quotes may name a function.
fn word(token: &TokenWithSpan) -> Option<String> {
    let Token::Word(word) = &token.token else { return None };
    Some(word.value.to_lowercase())
}

/// Says whether a statement reads more than one table.
fn has_tables(tokens: &[TokenWithSpan], words: &[Option<String>]) -> bool {
    let (mut depth, mut is_from) = (0_usize, false);
    for (token, word) in tokens.iter().zip(words) {
        if token.token == Token::LParen {
            depth += 1;
        } else if token.token == Token::RParen {
            depth = depth.saturating_sub(1);
        } else if depth == 0 && token.token == Token::Comma && is_from {
            return true;
        } else if depth == 0
            && let Some(word) = word
        {
            is_from = word == "from" || (is_from && word != "where" && word != "limit");
        }
    }
    false
}
