//! Keeps passwords out of error messages and `system.queries`.
//!
//! Only `ddl::access` parses a statement with a password. Other productions quote what they
//! reject.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::tokens::{keyword, tokens_of};
use crate::parser::error::Error;

/// Refuses such a statement where another one is expected, or beside or within another one.
pub(super) fn check(tokens: &[TokenWithSpan]) -> Result<(), Error> {
    let solid = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    let words: Vec<Option<Keyword>> = solid.map(keyword).collect();
    let has_password = |pair: &&[Option<Keyword>]| {
        matches!(
            pair,
            [
                Some(Keyword::CREATE | Keyword::REPLACE | Keyword::ALTER),
                Some(Keyword::USER | Keyword::ROLE)
            ]
        )
    };
    match words.windows(2).find(has_password) {
        Some([Some(verb), Some(object)]) => {
            Err(Error::NotAQuery { statement: format!("{verb:?} {object:?}") })
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns whether a text, or the beginning of one, may be such a statement.
#[must_use]
pub fn may_contain_password(text: &str) -> bool {
    let is_word = |bytes: &[u8]| bytes.eq_ignore_ascii_case(b"password");
    text.as_bytes().windows("password".len()).any(is_word)
        && tokens_of(text).and_then(|tokens| check(&tokens)).is_err()
}

/// Takes what was found from an error that says what was expected in its place: it may be the
/// password.
pub(crate) fn without_found(mut error: Error) -> Error {
    if let Error::Syntax { message, .. } = &mut error
        && let Some(end) = message.find(", found: ")
    {
        message.truncate(end);
    }
    error
}
