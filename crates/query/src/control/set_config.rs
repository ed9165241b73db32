//! The `set_config` calls in a query. Drivers use them because `SET` takes no parameters.
//!
//! The connection applies them before the query runs, so their arguments must be constants. Only
//! tokens are read: a connection's stack is too small for the parser.

use datafusion::sql::sqlparser::tokenizer::Token;

use crate::error::Error;
use crate::parse::tokens_of;

/// A setting that a question changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// Its name, in small letters.
    pub name: String,
    /// Its value; the default when there is none.
    pub value: Option<String>,
    /// Whether it holds to the end of the transaction alone.
    pub is_local: bool,
}

/// Returns the settings that a question changes, in their order.
///
/// # Errors
/// [`Error::NotSupported`] where their names or values are not in the text; [`Error::Syntax`].
pub fn settings_within(sql: &str) -> Result<Vec<Setting>, Error> {
    let tokens = tokens_of(sql)?;
    let tokens = tokens.iter().map(|token| &token.token);
    let tokens: Vec<&Token> =
        tokens.filter(|token| !matches!(token, Token::Whitespace(_))).collect();
    let is_call = |pair: &&[&Token]| {
        let [Token::Word(word), Token::LParen] = pair else { return false };
        word.value.eq_ignore_ascii_case("set_config")
    };
    let calls = tokens.windows(2).enumerate().filter(|(_, pair)| is_call(pair));
    let calls = calls.filter(|(place, _)| !is_for_each_setting(&tokens[place + 2..]));
    let what = "set_config with arguments other than three constants";
    let refused = || Error::NotSupported { what: what.to_owned() };
    calls.map(|(place, _)| setting(&tokens[place + 2..]).ok_or_else(refused)).collect()
}

/// Returns whether a call is `set_config(name, ..) FROM pg_settings`, with which a client changes a
/// setting only if it exists. The function itself refuses that, if the query finds a row.
fn is_for_each_setting(tokens: &[&Token]) -> bool {
    let [name, Token::Comma, _, Token::Comma, _, Token::RParen, from, table, ..] = tokens else {
        return false;
    };
    format!("{name} {from} {table}").eq_ignore_ascii_case("name FROM pg_settings")
}

/// Reads what stands behind the bracket of a call.
fn setting(tokens: &[&Token]) -> Option<Setting> {
    let (mut rest, mut values) = (tokens, Vec::new());
    loop {
        let (value, end) = argument(rest)?;
        values.push(value);
        let is_last = *rest.get(end)? == &Token::RParen;
        rest = &rest[end + 1..];
        if is_last {
            break;
        }
    }
    let [Some(name), value, Some(is_local)] = values.as_slice() else { return None };
    let is_local = is_local.to_lowercase().parse().ok()?;
    Some(Setting { name: name.to_lowercase(), value: value.clone(), is_local })
}

/// Returns a literal, whatever it is cast to, with the place of what ends it; nothing for NULL.
#[expect(clippy::wildcard_enum_match_arm, reason = "few tokens are literals")]
fn argument(tokens: &[&Token]) -> Option<(Option<String>, usize)> {
    let mut level = 0_usize;
    let end = tokens.iter().position(|token| {
        let is_end = level == 0 && matches!(token, Token::Comma | Token::RParen);
        if matches!(token, Token::LParen) {
            level += 1;
        } else if matches!(token, Token::RParen) && !is_end {
            level -= 1;
        }
        is_end
    })?;
    let is_around = |token: &&Token| {
        matches!(token, Token::LParen)
            || matches!(token, Token::Word(word) if word.value.eq_ignore_ascii_case("cast"))
    };
    let start = tokens[..end].iter().position(|token| !is_around(token))?;
    // What is behind the value names its type.
    let is_type = |token: &&Token| {
        matches!(
            token,
            Token::Word(_) | Token::Number(..) | Token::DoubleColon | Token::LParen | Token::RParen
        )
    };
    if !tokens[start + 1..end].iter().all(is_type) {
        return None;
    }
    let value = match tokens[start] {
        Token::SingleQuotedString(text) => Some(text.clone()),
        Token::Number(digits, _) => Some(digits.clone()),
        Token::Word(word) if word.value.eq_ignore_ascii_case("null") => None,
        Token::Word(word) if ["true", "false"].contains(&word.value.to_lowercase().as_str()) => {
            Some(word.value.to_lowercase())
        }
        _ => return None,
    };
    Some((value, end))
}
