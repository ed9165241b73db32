//! Distinguishes writes from queries by their first words.

use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::{first_keyword, keyword, tokenize};

/// Returns whether a statement is a write or DDL, and not a query.
#[must_use]
pub fn is_change(sql: &str) -> bool {
    let Ok(tokens) = tokenize(sql) else { return false };
    if is_pin(&tokens) {
        return true;
    }
    matches!(
        first_keyword(&tokens),
        Some(
            Keyword::INSERT
                | Keyword::UPDATE
                | Keyword::DELETE
                | Keyword::CREATE
                | Keyword::ALTER
                | Keyword::DROP
                | Keyword::GRANT
                | Keyword::REVOKE
                | Keyword::MERGE
                | Keyword::TRUNCATE
                | Keyword::COMMENT
                | Keyword::ANALYZE
                | Keyword::VACUUM
        )
    ) || is_of_history(&tokens)
        || is_dml_after_with(&tokens)
}

/// Returns whether a statement is `WITH .. INSERT`, or the like.
fn is_dml_after_with(tokens: &[TokenWithSpan]) -> bool {
    if first_keyword(tokens) != Some(Keyword::WITH) {
        return false;
    }
    let (mut depth, mut follows_query) = (0_usize, false);
    for token in tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))) {
        match keyword(token).filter(|_| depth == 0 && follows_query) {
            Some(Keyword::INSERT | Keyword::UPDATE | Keyword::DELETE | Keyword::MERGE) => {
                return true;
            }
            Some(Keyword::SELECT) => return false,
            Some(_) | None => {}
        }
        follows_query = token.token == Token::RParen;
        depth = (depth + usize::from(token.token == Token::LParen))
            .saturating_sub(usize::from(follows_query));
    }
    false
}

fn is_of_history(tokens: &[TokenWithSpan]) -> bool {
    let solid = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    let first: Vec<TokenWithSpan> = solid.take(2).cloned().collect();
    let words = Cursor::new(&first);
    ["RESTORE", "UNDROP", "PURGE"].iter().any(|verb| words.is(0, verb))
}

/// Returns whether a statement is `PIN` or `UNPIN`.
pub(crate) fn is_pin(tokens: &[TokenWithSpan]) -> bool {
    let first = tokens.iter().position(|token| !matches!(token.token, Token::Whitespace(_)));
    let words = Cursor::new(tokens);
    first.is_some_and(|first| words.is(first, "PIN") || words.is(first, "UNPIN"))
}
