//! The text of a statement without its constants, by which statistics are grouped.

use std::fmt::Write as _;

use sqlparser::tokenizer::Token;

use super::sql::Sql;

const TEXT_BYTES_MAX: usize = 4_096;

/// Returns a statement in lowercase, with one `?` for each constant, parameter, or list of them.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other tokens are told apart by their text")]
pub(crate) fn normalize(sql: &Sql) -> String {
    if sql.words().is_empty() {
        return "(no valid statement)".to_owned();
    }
    // A mistyped password may be any token.
    let hides_password = sql.has_word(&["password"]) && sql.has_word(&["user", "role"]);
    let (mut text, mut word) = (String::new(), String::new());
    for token in sql.words().iter().map(|it| &it.token) {
        word.clear();
        match token {
            Token::Number(..) | Token::Placeholder(_) | Token::SingleQuotedString(_) => {
                word.push('?')
            }
            _ => write!(word, "{token}").expect("a string takes any text"),
        }
        let is_constant = match token {
            Token::Word(it) if it.quote_style.is_some() => false,
            Token::Word(_) => {
                word.make_ascii_lowercase();
                ["null", "true", "false"].contains(&word.as_str())
                    && text.ends_with(['(', ',', '='])
            }
            _ => word.contains(['\'', '"', '$']),
        };
        push_token(&mut text, if is_constant { "?" } else { &word });
        if TEXT_BYTES_MAX < text.len()
            || (hides_password && word == "password")
            || matches!(text.as_str(), "create user" | "alter user" | "create role" | "alter role")
        {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            return text + " ...";
        }
    }
    text
}

fn push_token(text: &mut String, token: &str) {
    if !text.is_empty()
        && !text.ends_with(['(', '[', '.', ':'])
        && !token.starts_with([')', ']', ',', '.', ':'])
    {
        text.push(' ');
    }
    text.push_str(token);
    for (long, short) in
        [("(- ?", "(?"), (", - ?", ", ?"), ("= - ?", "= ?"), ("?, ?", "?"), ("(?), (?)", "(?)")]
    {
        if text.ends_with(long) {
            text.replace_range(text.len() - long.len().., short);
        }
    }
}
