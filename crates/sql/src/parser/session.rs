//! Transaction control, settings, cursors and `COPY`. The connection that holds the session runs
//! them.

use std::ops::Range;

use sqlparser::ast::{
    CloseCursor, ContextModifier, Declare, DiscardObject, Expr, Ident, ObjectName, Reset, Set,
    Statement, TransactionAccessMode, TransactionIsolationLevel, TransactionMode, Value,
};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::error::{Error, syntax};
use super::limits::with_stack;
use super::standard::parser;
use super::tokens::{self, end_of, offsets};
use crate::syntax::normalized;

mod copy;
mod fetch;
mod prepared;

pub use copy::{Copy, CopyColumns, CopyFormat, CopyRows, CopyTable};
use copy::{copy, take_format};

/// A statement of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Control {
    /// `BEGIN`, with the modes that it specifies.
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
        /// Its query, as it was written.
        query: String,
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
        /// The modes that it specifies.
        modes: Modes,
        /// Whether it is for all that follow, or for the one that is open.
        is_for_all: bool,
    },
    /// `SET`; the default when there is no value.
    Set {
        /// The setting, in lowercase.
        name: String,
        /// Its value.
        value: Option<String>,
        /// Whether it holds to the end of the transaction alone.
        is_local: bool,
    },
    /// `SHOW` of a setting.
    Show {
        /// The setting, in lowercase.
        name: String,
    },
    /// `COPY`.
    Copy(Copy),
    /// `PREPARE`.
    Prepare {
        /// The statement's name.
        name: String,
        /// The types of its first parameters, by their names in SQL.
        types: Vec<String>,
        /// Its text.
        query: String,
    },
    /// `EXECUTE`.
    Execute {
        /// The statement's name.
        name: String,
        /// The text of each argument that is not NULL.
        values: Vec<Option<String>>,
    },
    /// `DEALLOCATE` of a prepared statement; of all without a name.
    Deallocate(Option<String>),
    /// `DISCARD`.
    Discard(Discard),
    /// `RESET ALL`.
    ResetAll,
    /// `UNLISTEN`, which does nothing: there is no `LISTEN`.
    Unlisten,
    /// `LOCK .. IN ACCESS SHARE MODE`. A transaction's snapshot already keeps what it reads.
    LockShared,
    /// `SET CONSTRAINTS`. No constraint that is enforced can be deferred, so it changes nothing.
    SetConstraints,
}

/// What `DISCARD` names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discard {
    All,
    Plans,
    Sequences,
    Temp,
}

/// The characteristics of a transaction, as far as a statement specifies them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Modes {
    /// Whether it is serializable.
    pub is_serializable: Option<bool>,
    /// Whether it changes nothing.
    pub is_read_only: Option<bool>,
}

fn unsupported<T>(what: impl Into<String>) -> Result<T, Error> {
    Err(Error::NotSupported { what: what.into() })
}

/// Parses the tokens of `text`, which begin with the verb of such a statement.
pub(super) fn read(text: &str, tokens: &[TokenWithSpan]) -> Result<Control, Error> {
    let (words, count) = (Cursor::new(tokens), tokens.len());
    let is_shared = |at| Cursor { tokens, at }.take_all(&["IN", "ACCESS", "SHARE", "MODE"]);
    let sets_constraints = 3 < count
        && words.is(1, "CONSTRAINTS")
        && words.which(count - 1, &["IMMEDIATE", "DEFERRED"]).is_some();
    match words.which(0, &["ABORT", "SET", "LOCK", "CALL", "DO", "FETCH", "MOVE", "PREPARE"]) {
        Some("ABORT") => Ok(Control::Rollback),
        Some("SET") if sets_constraints => Ok(Control::SetConstraints),
        Some("LOCK") if (1..count).any(is_shared) => Ok(Control::LockShared),
        Some("LOCK") => unsupported("locking a table; use BEGIN ISOLATION LEVEL SERIALIZABLE"),
        Some("PREPARE") if words.is(1, "TRANSACTION") => unsupported("PREPARE TRANSACTION"),
        Some("CALL" | "DO") => unsupported("a stored procedure or DO block"),
        Some("FETCH" | "MOVE") => fetch::parse(tokens),
        _ => with_stack(count, || parsed(text, tokens)),
    }
}

/// Parses `SHOW`. Returns `None` unless it names a setting: `SHOW TABLES` and the like are queries.
pub(super) fn show(tokens: &[TokenWithSpan]) -> Result<Option<Control>, Error> {
    let parsed = with_stack(tokens.len(), || match parser(tokens.to_vec()).parse_statement()? {
        Statement::ShowVariable { variable } => Ok(Some(joined(&variable, " ").to_lowercase())),
        _ => Ok(None),
    });
    let Some(words) = parsed.map_err(|error| syntax(error, end_of(tokens)))? else {
        return Ok(None);
    };
    // sqlparser drops the dot in the name of a setting.
    let is_phrase = matches!(
        words.as_str(),
        "session authorization" | "time zone" | "transaction isolation level"
    );
    Ok(Some(Control::Show { name: if is_phrase { words } else { words.replace(' ', ".") } }))
}

fn parsed(text: &str, tokens: &[TokenWithSpan]) -> Result<Control, Error> {
    let (end, is_copy) = (end_of(tokens), Cursor::new(tokens).is(0, "COPY"));
    let (mut tokens, mut query) = (tokens.to_vec(), "");
    // The query is parsed as a statement of its own when it runs.
    if let Some(range) = embedded_query(&tokens).filter(|it| !it.is_empty()) {
        let ends = [tokens[range.start].span.start, tokens[range.end - 1].span.end];
        let bounds = offsets(text, ends.into_iter());
        query = text.get(bounds[0]..bounds[1]).expect("tokens end between characters");
        tokens.splice(range, tokens::words("SELECT 1")?);
    }
    let format = if is_copy { take_format(&mut tokens)? } else { None };
    match parser(tokens).parse_statement().map_err(|error| syntax(error, end))? {
        Statement::Copy { source, to, target, .. } => copy(source, query, to, &target, format),
        statement => of_statement(text, statement, query),
    }
}

/// Returns the positions of the query's tokens in `DECLARE .. FOR`, `PREPARE .. AS` or `COPY (..)`.
fn embedded_query(tokens: &[TokenWithSpan]) -> Option<Range<usize>> {
    let words = Cursor::new(tokens);
    if words.is(0, "DECLARE") {
        return Some((0..tokens.len()).find(|at| words.is(*at, "FOR"))? + 1..tokens.len());
    }
    if words.is(0, "PREPARE") {
        return Some((0..tokens.len()).find(|at| words.is(*at, "AS"))? + 1..tokens.len());
    }
    if !words.is(0, "COPY") || tokens.get(1)?.token != Token::LParen {
        return None;
    }
    let (start, mut depth) = (2, 1);
    let length = tokens[start..].iter().position(|it| {
        depth += i32::from(it.token == Token::LParen) - i32::from(it.token == Token::RParen);
        depth == 0
    })?;
    Some(start..start + length)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the parser knows more than connections need")]
fn of_statement(text: &str, statement: Statement, query: &str) -> Result<Control, Error> {
    match statement {
        Statement::StartTransaction { modes: given, .. } => Ok(Control::Begin(modes(&given))),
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
                let name = setting_name(&name);
                let name = if name == "time" { "timezone".to_owned() } else { name };
                Ok(Control::Set { name, value: None, is_local: false })
            }
        },
        Statement::Prepare { name, data_types, .. } => {
            Ok(prepared::prepare(&name, &data_types, query))
        }
        Statement::Execute { .. } => prepared::execute(&statement),
        Statement::Deallocate { name, .. } => {
            let is_all = name.quote_style.is_none() && name.value.eq_ignore_ascii_case("all");
            Ok(Control::Deallocate((!is_all).then_some(name.value)))
        }
        Statement::Discard { object_type } => Ok(Control::Discard(match object_type {
            DiscardObject::ALL => Discard::All,
            DiscardObject::PLANS => Discard::Plans,
            DiscardObject::SEQUENCES => Discard::Sequences,
            DiscardObject::TEMP => Discard::Temp,
        })),
        Statement::UNLISTEN { .. } => Ok(Control::Unlisten),
        _ => unsupported(text.split_whitespace().take(3).collect::<Vec<_>>().join(" ")),
    }
}

fn declare(mut given: Vec<Declare>, query: &str) -> Result<Control, Error> {
    let only = given.pop().filter(|_| given.is_empty());
    let Some(Declare { mut names, for_query: Some(_), scroll, hold, binary, .. }) = only else {
        return unsupported("DECLARE of anything other than one cursor");
    };
    if scroll == Some(true) {
        return unsupported("a SCROLL cursor");
    }
    Ok(Control::Declare {
        name: names.pop().as_ref().map(normalized).unwrap_or_default(),
        query: query.to_owned(),
        is_binary: binary == Some(true),
        is_holdable: hold == Some(true),
    })
}

fn joined(words: &[Ident], between: &str) -> String {
    words.iter().map(|word| word.value.as_str()).collect::<Vec<_>>().join(between)
}

/// Returns it in lowercase, also if it has quotes, as `app."user"` must.
fn setting_name(name: &ObjectName) -> String {
    let words = Vec::from_iter(name.0.iter().filter_map(|it| it.as_ident().cloned()));
    joined(&words, ".").to_lowercase()
}

fn modes(given: &[TransactionMode]) -> Modes {
    let mut modes = Modes::default();
    for mode in given {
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
            let name = setting_name(&variable);
            let is_default = matches!(values.as_slice(), [only] if is_keyword(only, "default"));
            // The server's own settings read their words in any case.
            let folded = |it: &Expr| match it {
                Expr::Identifier(word) if name.contains('.') => Ok(normalized(word)),
                other => value(other),
            };
            let values = values.iter().map(folded).collect::<Result<Vec<_>, _>>()?;
            Ok(Control::Set { name, value: (!is_default).then(|| values.join(", ")), is_local })
        }
        Set::SetTimeZone { value: zone, local: is_local } => {
            let is_default = is_keyword(&zone, "default") || is_keyword(&zone, "local");
            let value = (!is_default).then_some(value(&zone)?);
            Ok(Control::Set { name: "timezone".to_owned(), value, is_local })
        }
        Set::SetNames { charset_name, .. } => {
            let (name, value) = ("client_encoding".to_owned(), Some(charset_name.value));
            Ok(Control::Set { name, value, is_local: false })
        }
        Set::SetTransaction { modes: given, snapshot: None, session } => {
            Ok(Control::SetTransaction { modes: modes(&given), is_for_all: session })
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
