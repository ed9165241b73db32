//! Recognizes the queries that read nothing but `pg_catalog`.
//!
//! Only such a query may be replaced as a whole, as those of `pg_dump` are. It is read by its tokens:
//! the parser does not know all of them, and a connection's stack is too small for it.

use datafusion::sql::sqlparser::tokenizer::Token;

use super::{PG_CATALOG, is_catalog_table};
use crate::parse::cursor::{Cursor, words};
use crate::parse::normalized;

/// Table functions that read no table, besides those that begin with `pg_`.
const FUNCTIONS: [&str; 2] = ["generate_series", "unnest"];
/// Keywords after which a comma no longer separates tables.
const AFTER_FROM: [&str; 6] = ["GROUP", "ORDER", "RECURSIVE", "SELECT", "VALUES", "WHERE"];
/// Keywords with which a query writes, or names a table outside `FROM`.
const OTHER_ACCESS: [&str; 4] = ["DELETE", "INTO", "TABLE", "UPDATE"];

/// Returns whether a text is one query, and every table in it is certainly one of `pg_catalog`.
#[must_use]
#[expect(clippy::wildcard_enum_match_arm, reason = "few tokens delimit a table")]
pub fn reads_only_catalog(sql: &str) -> bool {
    let Ok(tokens) = words(sql) else { return false };
    let mut words = Cursor::new(&tokens);
    if !words.is(0, "SELECT") && !words.is(1, "RECURSIVE") {
        return false;
    }
    // The recursive queries in scope, with their levels. Another `WITH` name may also mean a table.
    let mut recursive: Vec<(usize, String)> = Vec::new();
    // For each level of parentheses, whether it is within a `FROM` clause.
    let (mut in_from, mut is_table) = (vec![false], false);
    while let Some(token) = words.next().cloned() {
        let (at, depth) = (words.at, in_from.len());
        recursive.retain(|(level, _)| *level <= depth);
        let is_any = |keywords: &[&str]| keywords.iter().any(|keyword| words.is(at, keyword));
        let Some(level) = in_from.last_mut() else { return false };
        match token {
            _ if is_any(&OTHER_ACCESS) => return false,
            Token::SemiColon => return false,
            Token::LParen => in_from.push(is_table),
            Token::RParen => drop(in_from.pop()),
            Token::Word(name) if 0 < at && words.is(at - 1, "RECURSIVE") => {
                recursive.push((depth, name.value));
            }
            Token::Comma => is_table = *level,
            _ if is_any(&AFTER_FROM) => (*level, is_table) = (false, false),
            _ if is_any(&["FROM", "JOIN"]) && !words.is(at - 1, "DISTINCT") => {
                (*level, is_table) = (true, true);
            }
            _ if is_table && !is_any(&["LATERAL", "ONLY"]) => {
                if !takes_catalog(&mut words, &recursive) {
                    return false;
                }
                is_table = false;
                continue;
            }
            _ => {}
        }
        words.at += 1;
    }
    true
}

/// Reads the name of an item of `FROM`, and returns whether it holds no user data.
fn takes_catalog(words: &mut Cursor<'_>, recursive: &[(usize, String)]) -> bool {
    let Ok(parts) = words.name() else { return false };
    let is_call = words.next() == Some(&Token::LParen);
    match Vec::from_iter(parts.iter().map(normalized)).as_slice() {
        [.., name] if is_call => name.starts_with("pg_") || FUNCTIONS.contains(&name.as_str()),
        [schema, _] => schema == PG_CATALOG,
        [name] => is_catalog_table(name) || recursive.iter().any(|(_, query)| query == name),
        _ => false,
    }
}
