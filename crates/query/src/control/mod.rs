//! Transaction control, settings and cursors: splits a text into statements and classifies them.
//!
//! The connection that holds the session executes them.

use std::ops::Range;

use datafusion::sql::sqlparser::ast::{
    CloseCursor, ContextModifier, Declare, Expr, Ident, Reset, Set, Statement,
    TransactionAccessMode, TransactionIsolationLevel, TransactionMode, Value,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use crate::error::Error;
use crate::parse::backtracking::bounded_dialect;
use crate::parse::cursor::Cursor;
use crate::parse::{first_keyword, is_change, normalized, offsets, syntax, tokens_of};

mod copy;
mod fetch;
mod set_config;

pub use copy::{Copy, CopyColumns, CopyFormat, CopyRows};
use copy::{copy, take_format};
pub use set_config::{Setting, settings_within};

/// What `SHOW ALL` asks.
const ALL_SETTINGS: &str = "SELECT name, setting, short_desc AS description \
                            FROM pg_catalog.pg_settings ORDER BY name";

/// One statement of a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spoken {
    /// It alone, without what ends it.
    pub text: String,
    /// What it is for.
    pub what: Control,
}

/// What a statement is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    /// It has an answer.
    Question,
    /// It changes something.
    Change,
    /// `BEGIN`, with what was said of the transaction.
    Begin(Modes),
    /// `COMMIT`.
    Commit,
    /// `ROLLBACK`.
    Rollback,
    /// `SAVEPOINT`.
    Savepoint(String),
    /// `RELEASE` of a savepoint.
    Release(String),
    /// `ROLLBACK TO` a savepoint.
    RollbackTo(String),
    /// `DECLARE` of a cursor.
    Declare {
        /// Its name.
        name: String,
        /// What it reads.
        question: String,
        /// Whether its values come as bytes.
        is_binary: bool,
        /// Whether it outlives its transaction (`WITH HOLD`).
        is_holdable: bool,
    },
    /// `FETCH` from a cursor; everything without a number.
    Fetch {
        /// The cursor.
        name: String,
        /// How many rows.
        count: Option<u64>,
    },
    /// `MOVE`, which skips the rows that `FETCH` would return.
    Move {
        /// The cursor.
        name: String,
        /// How many rows; all without a number.
        count: Option<u64>,
    },
    /// `CLOSE` of a cursor; of all without a name.
    Close(Option<String>),
    /// `SET` of transactions.
    SetTransaction {
        /// What was said.
        modes: Modes,
        /// Whether it is for all that follow, or for the one that is open.
        is_for_all: bool,
    },
    /// `SET`; the default when there is no value.
    Set {
        /// The setting, in small letters.
        name: String,
        /// Its value.
        value: Option<String>,
        /// Whether it holds to the end of the transaction alone.
        is_local: bool,
    },
    /// `SHOW` of a setting.
    Show {
        /// The setting, in small letters.
        name: String,
    },
    /// `COPY`.
    Copy(Copy),
    /// `DEALLOCATE` of a prepared statement; of all without a name.
    Deallocate(Option<String>),
    /// `DISCARD`; [`discarded`] tells of what.
    Discard,
    /// `RESET ALL`.
    ResetAll,
    /// `UNLISTEN`, of what nobody can listen to.
    Unlisten,
    /// `LOCK .. IN ACCESS SHARE MODE`. A transaction's snapshot already keeps what it reads.
    LockShared,
    /// `SET CONSTRAINTS`. No constraint that is enforced can be deferred, so it changes nothing.
    SetConstraints,
}

/// What a transaction shall be like, where it was said.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Modes {
    /// Whether there must be an order in which transactions could have run one after the other.
    pub is_serializable: Option<bool>,
    /// Whether it changes nothing.
    pub is_read_only: Option<bool>,
}

fn unsupported<T>(what: impl Into<String>) -> Result<T, Error> {
    Err(Error::NotSupported { what: what.into() })
}

/// Says whether a statement that changes something can be a part of a transaction. The others take effect by themselves.
#[must_use]
pub fn is_transactional(sql: &str) -> bool {
    // What cannot be read is refused the same way in either place.
    let Ok(tokens) = crate::parse::cursor::words(sql) else { return true };
    let words = Cursor::new(&tokens);
    let is_any = |at, names: &[&str]| names.iter().any(|name| words.is(at, name));
    if is_any(0, &["INSERT", "UPDATE", "DELETE", "TRUNCATE", "COMMENT", "WITH"]) {
        return true;
    }
    if words.is(0, "ALTER") {
        return tokens.len() < 3
            || words.is(1, "SEQUENCE")
            || is_any(tokens.len() - 3, &["RENAME"]);
    }
    let is_clone = Cursor { tokens: &tokens, at: 2 }.take_clone_target().is_some();
    let objects = ["TABLE", "TEMP", "TEMPORARY", "SCHEMA", "VIEW", "OR", "SEQUENCE", "INDEX"];
    (words.is(0, "MERGE") && !words.is(1, "BRANCH"))
        || (is_any(0, &["CREATE", "DROP"]) && is_any(1, &objects) && !is_clone)
        || (words.is(0, "CREATE") && is_any(1, &["EXTENSION", "UNIQUE"]))
}

/// Returns the word after `DISCARD`, in uppercase.
#[must_use]
pub fn discarded(text: &str) -> Option<String> {
    let words = crate::parse::cursor::words(text).ok()?;
    Some(words.get(1)?.to_string().to_uppercase())
}

/// Cuts a text into its statements.
///
/// # Errors
/// [`Error::Syntax`], and [`Error::NotSupported`] for what a connection cannot have.
pub fn statements(text: &str) -> Result<Vec<Spoken>, Error> {
    let tokens = tokens_of(text)?;
    let ends = tokens.iter().filter(|token| token.token == Token::SemiColon);
    let mut cuts = offsets(text, ends.map(|token| token.span.start));
    cuts.push(text.len());
    let mut found = Vec::new();
    let mut start = 0;
    for (cut, tokens) in cuts.into_iter().zip(tokens.split(|token| token.token == Token::SemiColon))
    {
        let spoken = text.get(start..cut).expect("statements end where a letter begins");
        start = cut + 1;
        if tokens.iter().any(|token| !matches!(token.token, Token::Whitespace(_) | Token::EOF)) {
            let (text, what) = (spoken.trim().to_owned(), control(spoken, tokens)?);
            let is_all = matches!(&what, Control::Show { name } if name == "all");
            found.push(match is_all {
                true => Spoken { text: ALL_SETTINGS.to_owned(), what: Control::Question },
                false => Spoken { text, what },
            });
        }
    }
    Ok(found)
}

fn sets_constraints(tokens: &[TokenWithSpan]) -> bool {
    let all = Vec::from_iter(words(tokens).map(|it| it.to_string().to_uppercase()));
    matches!(&all[..], [_, what, _, .., mode] if what == "CONSTRAINTS" && (mode == "IMMEDIATE" || mode == "DEFERRED"))
}

fn control(text: &str, tokens: &[TokenWithSpan]) -> Result<Control, Error> {
    match first_keyword(tokens) {
        Some(Keyword::ABORT) => Ok(Control::Rollback),
        Some(Keyword::SET) if sets_constraints(tokens) => Ok(Control::SetConstraints),
        Some(Keyword::LOCK) => {
            let text = words(tokens).map(|it| it.to_string().to_uppercase()).collect::<Vec<_>>();
            match text.join(" ").contains(" IN ACCESS SHARE MODE") {
                true => Ok(Control::LockShared),
                false => unsupported("locking a table; use BEGIN ISOLATION LEVEL SERIALIZABLE"),
            }
        }
        Some(Keyword::CALL | Keyword::DO) => unsupported("a stored procedure or DO block"),
        Some(Keyword::FETCH) => fetch::parse(tokens),
        Some(
            Keyword::BEGIN
            | Keyword::START
            | Keyword::COMMIT
            | Keyword::END
            | Keyword::ROLLBACK
            | Keyword::SET
            | Keyword::RESET
            | Keyword::SHOW
            | Keyword::COPY
            | Keyword::DEALLOCATE
            | Keyword::DISCARD
            | Keyword::SAVEPOINT
            | Keyword::RELEASE
            | Keyword::DECLARE
            | Keyword::CLOSE
            | Keyword::UNLISTEN,
        ) => parsed(text, tokens),
        _ if words(tokens).next().is_some_and(fetch::is_move) => fetch::parse(tokens),
        _ if is_change(text) => Ok(Control::Change),
        _ => Ok(Control::Question),
    }
}

fn words(tokens: &[TokenWithSpan]) -> impl Iterator<Item = &Token> {
    let words = tokens.iter().map(|token| &token.token);
    words.filter(|token| !matches!(token, Token::Whitespace(_) | Token::SemiColon))
}

/// Returns the tokens that a [`Cursor`] reads.
fn without_whitespace(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let is_word = |it: &&TokenWithSpan| !matches!(it.token, Token::Whitespace(_) | Token::EOF);
    tokens.iter().filter(is_word).cloned().collect()
}

fn parsed(text: &str, tokens: &[TokenWithSpan]) -> Result<Control, Error> {
    let end = tokens.last().map_or(Location::new(1, 1), |token| token.span.end);
    let (mut tokens, mut query) = (tokens.to_vec(), "");
    // Only the planner reads all of our syntax, so it gets the query as it was written.
    if let Some(range) = embedded_query(&tokens) {
        // The locations in `tokens` count from the first statement of the request.
        let local = tokens_of(text)?;
        let bounds =
            offsets(text, [range.start, range.end].map(|at| local[at - 1].span.end).into_iter());
        query = text.get(bounds[0]..bounds[1]).expect("tokens end between characters").trim();
        tokens.splice(range, tokens_of("SELECT 1")?);
    }
    let is_copy = first_keyword(&tokens) == Some(Keyword::COPY);
    let format = if is_copy { take_format(&mut tokens)? } else { None };
    let parsed = Parser::new(bounded_dialect(tokens.len()))
        .with_tokens_with_locations(tokens)
        .parse_statement();
    let statement = parsed.map_err(|error| syntax(error.into(), end))?;
    if let Statement::Copy { source, to, target, .. } = statement {
        return copy(source, query, to, &target, format);
    }
    of_statement(text, statement, query)
}

/// Returns the positions of the query's tokens in `DECLARE .. FOR query` or `COPY (query)`.
fn embedded_query(tokens: &[TokenWithSpan]) -> Option<Range<usize>> {
    let keyword = first_keyword(tokens)?;
    if keyword == Keyword::DECLARE {
        let is_for = |it: &Token| matches!(it, Token::Word(word) if word.keyword == Keyword::FOR);
        return Some(tokens.iter().position(|it| is_for(&it.token))? + 1..tokens.len());
    }
    if keyword != Keyword::COPY || words(tokens).nth(1) != Some(&Token::LParen) {
        return None;
    }
    let start = tokens.iter().position(|it| it.token == Token::LParen)? + 1;
    let mut depth = 1;
    let length = tokens[start..].iter().position(|it| {
        depth += i32::from(it.token == Token::LParen) - i32::from(it.token == Token::RParen);
        depth == 0
    })?;
    Some(start..start + length)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows more than connections need")]
fn of_statement(text: &str, statement: Statement, query: &str) -> Result<Control, Error> {
    match statement {
        Statement::StartTransaction { modes: said, .. } => Ok(Control::Begin(modes(&said))),
        Statement::Commit { chain: false, .. } => Ok(Control::Commit),
        Statement::Rollback { chain: false, savepoint: None } => Ok(Control::Rollback),
        Statement::Rollback { chain: false, savepoint: Some(name) } => {
            Ok(Control::RollbackTo(name.value))
        }
        Statement::Savepoint { name } => Ok(Control::Savepoint(name.value)),
        Statement::ReleaseSavepoint { name } => Ok(Control::Release(name.value)),
        Statement::Declare { stmts } => declare(stmts, query),
        Statement::Close { cursor: CloseCursor::All } => Ok(Control::Close(None)),
        Statement::Close { cursor: CloseCursor::Specific { name } } => {
            Ok(Control::Close(Some(normalized(&name))))
        }
        Statement::Set(set) => of_set(set),
        Statement::Reset(reset) => match reset.reset {
            Reset::ALL => Ok(Control::ResetAll),
            Reset::ConfigurationParameter(name) => {
                // The parser reads only the first word of `TIME ZONE`.
                let name = name.to_string().to_lowercase();
                let name = if name == "time" { "timezone".to_owned() } else { name };
                Ok(Control::Set { name, value: None, is_local: false })
            }
        },
        Statement::ShowVariable { variable } => {
            // The parser drops the dot in the name of a setting.
            let words = joined(&variable, " ").to_lowercase();
            let is_phrase = matches!(
                words.as_str(),
                "session authorization" | "time zone" | "transaction isolation level"
            );
            Ok(Control::Show { name: if is_phrase { words } else { words.replace(' ', ".") } })
        }
        Statement::Deallocate { name, .. } => {
            let is_all = name.quote_style.is_none() && name.value.eq_ignore_ascii_case("all");
            Ok(Control::Deallocate((!is_all).then_some(name.value)))
        }
        Statement::Discard { .. } => Ok(Control::Discard),
        Statement::UNLISTEN { .. } => Ok(Control::Unlisten),
        // SHOW TABLES and the like have rows.
        other if other.to_string().starts_with("SHOW") => Ok(Control::Question),
        _ => unsupported(text.split_whitespace().take(3).collect::<Vec<_>>().join(" ")),
    }
}

fn declare(mut said: Vec<Declare>, query: &str) -> Result<Control, Error> {
    let only = said.pop().filter(|_| said.is_empty());
    let Some(Declare { mut names, for_query: Some(_), scroll, hold, binary, .. }) = only else {
        return unsupported("DECLARE of anything other than one cursor");
    };
    if scroll == Some(true) {
        return unsupported("a SCROLL cursor");
    }
    Ok(Control::Declare {
        name: names.pop().as_ref().map(normalized).unwrap_or_default(),
        question: query.to_owned(),
        is_binary: binary == Some(true),
        is_holdable: hold == Some(true),
    })
}

fn joined(words: &[Ident], between: &str) -> String {
    words.iter().map(|word| word.value.as_str()).collect::<Vec<_>>().join(between)
}

fn modes(said: &[TransactionMode]) -> Modes {
    let mut modes = Modes::default();
    for mode in said {
        match mode {
            TransactionMode::AccessMode(access) => {
                modes.is_read_only = Some(*access == TransactionAccessMode::ReadOnly);
            }
            // Every transaction reads at one index, which is more than the weaker levels ask for.
            TransactionMode::IsolationLevel(level) => {
                modes.is_serializable = Some(*level == TransactionIsolationLevel::Serializable);
            }
        }
    }
    modes
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other databases set other things")]
fn of_set(set: Set) -> Result<Control, Error> {
    match set {
        Set::SingleAssignment { scope, variable, values, .. } => {
            let is_local = scope == Some(ContextModifier::Local);
            let name = variable.to_string().to_lowercase();
            let is_default = matches!(values.as_slice(), [only] if is_keyword(only, "default"));
            let values = values.iter().map(value).collect::<Result<Vec<_>, _>>()?;
            Ok(Control::Set { name, value: (!is_default).then(|| values.join(", ")), is_local })
        }
        Set::SetTimeZone { value: zone, local: is_local } => {
            let is_default = is_keyword(&zone, "default") || is_keyword(&zone, "local");
            let value = Some(value(&zone)?).filter(|_| !is_default);
            Ok(Control::Set { name: "timezone".to_owned(), value, is_local })
        }
        Set::SetNames { charset_name, .. } => {
            let (name, value) = ("client_encoding".to_owned(), Some(charset_name.value));
            Ok(Control::Set { name, value, is_local: false })
        }
        Set::SetTransaction { modes: said, snapshot: None, session } => {
            Ok(Control::SetTransaction { modes: modes(&said), is_for_all: session })
        }
        other => unsupported(other.to_string()),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a setting is a word or a literal")]
fn value(value: &Expr) -> Result<String, Error> {
    match value {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) => Ok(text.clone()),
            other => Ok(other.to_string()),
        },
        Expr::Identifier(word) => Ok(word.value.clone()),
        Expr::UnaryOp { .. } | Expr::Interval(_) => Ok(value.to_string()),
        other => unsupported(format!("the expression {other} as the value of a setting")),
    }
}

fn is_keyword(value: &Expr, keyword: &str) -> bool {
    matches!(value, Expr::Identifier(word)
        if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
}
