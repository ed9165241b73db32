//! Words that can only be names where they stand, although sqlparser takes them for keywords.

use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;

/// Makes each such word a plain one. Takes tokens without whitespace.
pub(super) fn demote(tokens: &mut [TokenWithSpan]) {
    let target_end = target_end(Cursor::new(tokens));
    for at in 1..tokens.len() {
        let is_name = (2..target_end).contains(&at) || is_name(Cursor { tokens, at });
        if let (Token::Word(word), true) = (&mut tokens[at].token, is_name) {
            word.keyword = Keyword::NoKeyword;
        }
    }
}

/// Returns the end of the table and the columns of an `INSERT`, as far as they are certain.
fn target_end(mut words: Cursor<'_>) -> usize {
    if !words.take_all(&["INSERT", "INTO"]) {
        return 0;
    }
    let has_values = words.name().is_ok()
        && (!words.sign(&Token::LParen) || words.list(Cursor::ident).is_ok())
        && words.is(words.at, "VALUES");
    match words.which(2, &["LOCAL", "DIRECTORY"]) {
        _ if has_values => words.at,
        // These name a table here, whatever they mean to other databases.
        Some(_) => 3,
        None => 0,
    }
}

fn is_name(mut words: Cursor<'_>) -> bool {
    let (at, before) = (words.at, &words.tokens[words.at - 1].token);
    let Some(Token::Word(word)) = words.next() else { return false };
    let keyword = word.keyword;
    words.at += 1;
    match keyword {
        _ if at == 1 && words.is(0, "UPDATE") => words.is(2, "SET"),
        Keyword::TRUE | Keyword::FALSE | Keyword::NULL => *before == Token::Period,
        Keyword::EXISTS | Keyword::TRIM => {
            matches!(words.next(), Some(Token::Eq | Token::Plus | Token::Minus))
        }
        // `SET a = interval + 1`.
        Keyword::INTERVAL | Keyword::NOT if *before == Token::Eq && words.is(0, "UPDATE") => {
            let is_sum = words.sign(&Token::Plus) || words.sign(&Token::Minus);
            words.sign(&Token::Minus);
            words.at += 1;
            is_sum && (words.sign(&Token::Comma) || words.take("WHERE"))
        }
        _ => false,
    }
}
