//! `name AS OF version`. The version travels inside the name, behind a character that no name may
//! have.
//!
//! sqlparser has no such clause, but passes the marked name through unchanged.

use std::fmt;

use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use alluvium_types::{LogIndex, is_tag_name};

use super::cursor::Cursor;
use super::{keyword, normalized, parse_index};
use crate::error::Error;

/// Separates a name from its version. Dataset names have no control characters.
pub(crate) const MARKER: char = '\u{1}';

/// A point in the history of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Version {
    Index(LogIndex),
    /// Milliseconds since 1970.
    Time(i64),
    Tag(String),
}

/// A table's name and the point at which it is read, if the statement specifies one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionedName {
    /// The name.
    pub name: String,
    /// The point.
    pub version: Option<Version>,
}

impl Version {
    /// Parses the tokens after `AS OF`, and returns how many of them it took.
    pub(crate) fn read(tokens: &[TokenWithSpan]) -> Option<(Self, usize)> {
        let words = Cursor::new(tokens);
        let is_time = words.is(0, "TIMESTAMP") || words.is(0, "TIMESTAMPTZ");
        let tag = |name: String| is_tag_name(&name).then_some((Self::Tag(name), 2));
        match (&tokens.first()?.token, tokens.get(1).map(|it| &it.token)) {
            (Token::Number(digits, false), _) => Some((Self::Index(parse_index(digits)?), 1)),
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

    fn encode(&self) -> String {
        match self {
            Self::Index(index) => index.to_string(),
            Self::Time(time_ms) => format!("@{time_ms}"),
            Self::Tag(name) => format!("#{name}"),
        }
    }

    fn decode(text: &str) -> Option<Self> {
        match text.split_at_checked(1)? {
            ("@", time_ms) => time_ms.parse().ok().map(Self::Time),
            ("#", name) => Some(Self::Tag(name.to_owned())),
            _ => parse_index(text).map(Self::Index),
        }
    }
}

/// As SQL.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Index(index) => write!(f, "{index}"),
            Self::Time(time_ms) => {
                let time = chrono::DateTime::from_timestamp_millis(*time_ms).unwrap_or_default();
                write!(f, "TIMESTAMP '{}'", time.format("%Y-%m-%dT%H:%M:%S%.3fZ"))
            }
            Self::Tag(name) => write!(f, "TAG '{name}'"),
        }
    }
}

impl VersionedName {
    /// Returns the one word that carries both.
    pub(crate) fn join(&self) -> String {
        match &self.version {
            Some(version) => format!("{}{MARKER}{}", self.name, version.encode()),
            None => self.name.clone(),
        }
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
            return Err(crate::error::unsupported(format!(
                "the local time '{text}' in AS OF; add its offset"
            )));
        }
    }
    Ok(())
}

/// Takes a word apart that [`VersionedName::join`] made, or a plain one.
pub(crate) fn split_version(word: &str) -> VersionedName {
    let marked = word.rsplit_once(MARKER);
    match marked.and_then(|(name, version)| Some((name, Version::decode(version)?))) {
        Some((name, version)) => VersionedName { name: name.to_owned(), version: Some(version) },
        None => VersionedName { name: word.to_owned(), version: None },
    }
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
            Version::read(&after[1..]).ok_or(Error::AsOfNotAnIndex { line, column })?;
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

/// `FOR SYSTEM_VERSION`, `FOR SYSTEM_TIME`, `VERSION` and `TIMESTAMP` before `AS OF` change nothing.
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
