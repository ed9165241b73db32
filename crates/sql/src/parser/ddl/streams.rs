//! The settings of a stream table, and `CREATE`, `ALTER` and `DROP CONSUMER`.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use super::maintenance::duration_ms;
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid, unsupported};

const SETTINGS: [&str; 2] = ["stream", "first_version"];

/// The settings that a statement names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StreamSettings {
    /// `stream`.
    pub is_on: Option<bool>,
    /// Whether `first_version` is `any`.
    pub is_start_free: Option<bool>,
}

/// What a statement does to a consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedConsumer {
    Create { if_absent: bool, tables: Vec<Vec<Ident>>, has_snapshot: bool, hold_ms: Option<u64> },
    Advance { from: String, to: String },
    SetHold(u64),
    Drop { if_exists: bool },
}

/// Reads `= value`.
pub(super) fn value<T>(
    words: &mut Cursor<'_>,
    expected: &str,
    read: fn(&str) -> Option<T>,
) -> Result<T, Error> {
    words.expect_sign(&Token::Eq, "=")?;
    words.take("INTERVAL");
    let text = words.next().map(|it| it.to_string().trim_matches('\'').trim().to_lowercase());
    let value = text.and_then(|it| read(&it)).ok_or_else(|| words.expected(expected))?;
    words.at += 1;
    Ok(value)
}

fn switch(words: &mut Cursor<'_>) -> Result<bool, Error> {
    value(words, "on or off", |text| {
        ["off", "false", "on", "true"].iter().position(|it| *it == text).map(|nth| 2 <= nth)
    })
}

fn hold(words: &mut Cursor<'_>) -> Result<u64, Error> {
    value(words, "an interval from '1 second' to '10 years'", duration_ms)
}

fn set_once<T>(setting: &mut Option<T>, name: &str, value: T) -> Result<(), Error> {
    match setting.replace(value) {
        Some(_) => Err(invalid(format!("{name} is specified more than once"))),
        None => Ok(()),
    }
}

impl StreamSettings {
    /// Reads `name = value`, or without `has_value` a name to reset. Returns whether one was next.
    pub(super) fn read(&mut self, words: &mut Cursor<'_>, has_value: bool) -> Result<bool, Error> {
        if words.take("stream") {
            set_once(&mut self.is_on, "stream", has_value && switch(words)?)?;
        } else if words.take("first_version") {
            let read = |text: &str| ["1", "any"].iter().position(|it| *it == text);
            let is_free = has_value && value(words, "1 or 'any'", read)? == 1;
            set_once(&mut self.is_start_free, "first_version", is_free)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Reads `SET (..)` or `RESET (..)` of `ALTER TABLE`, if one is next and has such a setting.
    pub(super) fn read_action(words: &mut Cursor<'_>) -> Result<Option<Self>, Error> {
        let Some(verb) = words.which(words.at, &["SET", "RESET"]) else { return Ok(None) };
        let is_list = words.tokens.get(words.at + 1).is_some_and(|it| it.token == Token::LParen);
        let is_own = |at: usize| {
            words.which(at, &SETTINGS).is_some()
                && matches!(words.tokens[at - 1].token, Token::LParen | Token::Comma)
        };
        if !is_list || !(words.at + 2..words.tokens.len()).any(is_own) {
            return Ok(None);
        }
        words.at += 2;
        let mut settings = Self::default();
        words.list(|words| match settings.read(words, verb == "SET")? {
            true => Ok(()),
            false => Err(unsupported("combining stream or first_version with other settings")),
        })?;
        Ok(Some(settings))
    }
}

/// Reads what follows the verb, and returns the consumer's name too.
pub(crate) fn consumer(
    words: &mut Cursor<'_>,
    verb: &str,
) -> Result<(Ident, ParsedConsumer), Error> {
    words.expect("CONSUMER")?;
    if verb == "DROP" {
        let if_exists = words.take_all(&["IF", "EXISTS"]);
        return Ok((words.ident()?, ParsedConsumer::Drop { if_exists }));
    }
    let if_absent = verb == "CREATE" && words.take_all(&["IF", "NOT", "EXISTS"]);
    let name = words.ident()?;
    let parsed = if verb == "CREATE" {
        create(words, if_absent)?
    } else if words.take_all(&["ADVANCE", "FROM"]) {
        let from = cursor(words)?;
        words.expect("TO")?;
        ParsedConsumer::Advance { from, to: cursor(words)? }
    } else if words.take("SET") {
        words.expect_sign(&Token::LParen, "(")?;
        words.expect("hold")?;
        let hold_ms = hold(words)?;
        words.expect_sign(&Token::RParen, ")")?;
        ParsedConsumer::SetHold(hold_ms)
    } else {
        return Err(words.expected("ADVANCE FROM or SET"));
    };
    Ok((name, parsed))
}

fn create(words: &mut Cursor<'_>, if_absent: bool) -> Result<ParsedConsumer, Error> {
    words.expect("FOR")?;
    let (tables, mut snapshot, mut hold_ms) = (words.separated(Cursor::name)?, None, None);
    if words.take("WITH") {
        words.expect_sign(&Token::LParen, "(")?;
        words.list(|words| {
            if words.take("snapshot") {
                set_once(&mut snapshot, "snapshot", switch(words)?)
            } else if words.take("hold") {
                set_once(&mut hold_ms, "hold", hold(words)?)
            } else {
                Err(words.expected("snapshot or hold"))
            }
        })?;
    }
    Ok(ParsedConsumer::Create { if_absent, tables, has_snapshot: snapshot == Some(true), hold_ms })
}

fn cursor(words: &mut Cursor<'_>) -> Result<String, Error> {
    let Some(Token::SingleQuotedString(text)) = words.next() else {
        return Err(words.expected("a cursor in single quotes"));
    };
    let text = text.clone();
    words.at += 1;
    Ok(text)
}
