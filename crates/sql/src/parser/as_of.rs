//! `name AS OF version`. sqlparser has no such clause, but passes a [`VersionedName`] through.

use std::ops::RangeInclusive;

use arrow::compute::kernels::cast_utils::string_to_datetime;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use alluvium_types::{LogIndex, is_tag_name};

use super::cursor::Cursor;
use super::error::Error;
use super::parameters::{Literal, number_at};
use super::tokens::keyword;
use crate::syntax::version::MARKER;
use crate::syntax::{Version, VersionedName, normalized};

impl Version {
    /// Parses the tokens after `AS OF`, and returns how many of them it took.
    pub(crate) fn read(tokens: &[TokenWithSpan]) -> Option<(Self, usize)> {
        let words = Cursor::new(tokens);
        let is_time = words.is(0, "TIMESTAMP") || words.is(0, "TIMESTAMPTZ");
        let tag = |name: String| is_tag_name(&name).then_some((Self::Tag(name), 2));
        match (&tokens.first()?.token, tokens.get(1).map(|it| &it.token)) {
            (Token::Number(digits, false), _) => {
                Some((Self::Index(LogIndex(digits.parse().ok()?)), 1))
            }
            (Token::SingleQuotedString(text), _) => Some((Self::of_time(text, chrono::Utc)?, 1)),
            (_, Some(Token::SingleQuotedString(text))) if is_time => {
                Some((Self::of_time(text, chrono::Utc)?, 2))
            }
            (_, Some(Token::SingleQuotedString(name))) if words.is(0, "TAG") => tag(name.clone()),
            (_, Some(Token::Word(word))) if words.is(0, "TAG") => {
                tag(normalized(&word.clone().into_ident(tokens[1].span)))
            }
            _ => None,
        }
    }

    /// A time without an offset is in `zone`, and may omit the seconds.
    fn of_time(text: &str, zone: impl chrono::TimeZone) -> Option<Self> {
        let parse = |text: &str| string_to_datetime(&zone, text).ok();
        let time = parse(text).or_else(|| parse(&format!("{text}:00")))?;
        Some(Self::Time(time.timestamp_millis()))
    }
}

/// What a parameter after `AS OF` stands for, unless its value has another type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PointKind {
    /// `AS OF $1`.
    Index,
    /// `AS OF TIMESTAMP $1`, or `FOR SYSTEM_TIME AS OF $1`.
    Time,
    /// `AS OF TAG $1`.
    Tag,
}

/// A parameter after `AS OF`.
pub(super) struct Point {
    pub(super) number: usize,
    pub(super) kind: PointKind,
    /// Its tokens, with the keyword before it.
    pub(super) tokens: RangeInclusive<usize>,
}

/// Returns the parameters after `AS OF`, from the last to the first.
pub(super) fn points(tokens: &[TokenWithSpan]) -> impl Iterator<Item = Point> {
    let words = Cursor::new(tokens);
    (3..tokens.len()).rev().filter_map(move |at| {
        let number = number_at(&tokens[at])?;
        let (first, kind) = match words.which(at - 1, &["TAG", "TIMESTAMP", "TIMESTAMPTZ"]) {
            Some(_) if words.is(at - 1, "TAG") => (at - 1, PointKind::Tag),
            Some(_) => (at - 1, PointKind::Time),
            None if words.is(at - 3, "SYSTEM_TIME") || words.is(at - 3, "TIMESTAMP") => {
                (at, PointKind::Time)
            }
            None => (at, PointKind::Index),
        };
        let is_clause = words.is(first - 2, "AS") && words.is(first - 1, "OF");
        is_clause.then_some(Point { number, kind, tokens: first..=at })
    })
}

impl Point {
    /// Returns the literal for a value, if one can stand here.
    pub(super) fn token(&self, value: &Literal) -> Option<Token> {
        let text = match value {
            Literal::Integer(number) => number.to_string(),
            Literal::Text(text) | Literal::Of { text, .. } => text.clone(),
            Literal::Null
            | Literal::NullOf { .. }
            | Literal::Boolean(_)
            | Literal::Bytes(_)
            | Literal::List(_)
            | Literal::Parameter { .. } => return None,
        };
        Some(match self.kind != PointKind::Tag && text.parse::<u64>().is_ok() {
            true => Token::Number(text, false),
            false => Token::SingleQuotedString(text),
        })
    }
}

/// Refuses a point in time without an offset. It is read in UTC, which a session of another zone
/// would not expect.
pub(crate) fn require_offsets(tokens: &[TokenWithSpan]) -> Result<(), Error> {
    let (words, east) =
        (Cursor::new(tokens), chrono::FixedOffset::east_opt(3_600).expect("an hour"));
    for at in (2..tokens.len())
        .filter(|at| words.is(0, "RESTORE") || (words.is(at - 2, "AS") && words.is(at - 1, "OF")))
    {
        if let Some((time @ Version::Time(_), length)) = Version::read(&tokens[at..])
            && let Token::SingleQuotedString(text) = &tokens[at + length - 1].token
            && Version::of_time(text, east) != Some(time)
        {
            return Err(crate::parser::error::unsupported(format!(
                "the local time '{text}' in AS OF; add its offset"
            )));
        }
    }
    Ok(())
}

/// Moves every `AS OF` clause into the name before it. Spaces and comments go, places stay.
pub(crate) fn mark(mut tokens: Vec<TokenWithSpan>) -> Result<Vec<TokenWithSpan>, Error> {
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    let mut marked: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut rest = tokens.into_iter();
    while let Some(token) = rest.next() {
        refuse_marker(&token)?;
        let after = rest.as_slice();
        let is_clause = keyword(&token) == Some(Keyword::AS)
            && after.first().is_some_and(|next| keyword(next) == Some(Keyword::OF))
            && follows_name(&marked)
            && begins_version(&after[1..]);
        if !is_clause {
            marked.push(token);
            continue;
        }
        let Location { line, column } = token.span.start;
        let (version, length) =
            Version::read(&after[1..]).ok_or(Error::InvalidVersion { line, column })?;
        rest.nth(length);
        drop_long_form(&mut marked);
        append_version(&mut marked, version);
    }
    Ok(marked)
}

/// An alias that happens to be called `of` is followed by none of these.
fn begins_version(tokens: &[TokenWithSpan]) -> bool {
    let words = Cursor::new(tokens);
    let is_value = matches!(
        words.next(),
        Some(Token::Number(..) | Token::SingleQuotedString(_) | Token::Placeholder(_))
    );
    let is_word = |word: &&str| words.is(0, word);
    is_value || ["TIMESTAMP", "TIMESTAMPTZ", "TAG", "NOW", "CURRENT_TIMESTAMP"].iter().any(is_word)
}

fn refuse_marker(token: &TokenWithSpan) -> Result<(), Error> {
    let start = token.span.start;
    let message = "identifier contains a control character".to_owned();
    if let Token::Word(word) = &token.token
        && word.value.contains(MARKER)
    {
        return Err(Error::Syntax { message, line: start.line, column: start.column });
    }
    Ok(())
}

fn follows_name(before: &[TokenWithSpan]) -> bool {
    matches!(before.last().map(|token| &token.token), Some(Token::Word(_)))
}

/// `FOR SYSTEM_VERSION`, `FOR SYSTEM_TIME`, `VERSION` and `TIMESTAMP` before `AS OF` change
/// nothing.
fn drop_long_form(marked: &mut Vec<TokenWithSpan>) {
    let word = |from_end: usize| {
        let token = marked.len().checked_sub(from_end).and_then(|at| marked.get(at))?;
        let Token::Word(word) = &token.token else { return None };
        Some(word)
    };
    let is = |from_end: usize, expected: &str| {
        let found = word(from_end);
        found.is_some_and(|w| w.quote_style.is_none() && w.value.eq_ignore_ascii_case(expected))
    };
    // After FROM or JOIN it is a table that happens to be called `version`.
    let names_before = word(2).is_some() && !is(2, "FROM") && !is(2, "JOIN");
    let is_long = (is(1, "SYSTEM_VERSION") || is(1, "SYSTEM_TIME")) && is(2, "FOR");
    let extra = match (is_long, (is(1, "VERSION") || is(1, "TIMESTAMP")) && names_before) {
        (true, _) => 2,
        (false, true) => 1,
        (false, false) => 0,
    };
    marked.truncate(marked.len() - extra);
}

fn append_version(marked: &mut [TokenWithSpan], version: Version) {
    if let Some(TokenWithSpan { token: Token::Word(word), .. }) = marked.last_mut() {
        let name = std::mem::take(&mut word.value);
        word.value = VersionedName { name, version: Some(version) }.join();
        // A keyword may be a name too (`date AS OF 5`); with a version it is nothing else.
        word.keyword = Keyword::NoKeyword;
    }
}
