//! Chooses the production of a statement by its verb and the type of its object.

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::ddl::{
    ParsedView, access, catalog, history, index, maintenance, materialized, objects, sequence,
    table, view,
};
use super::error::{Error, unsupported};
use super::statement::Statement;
use super::tokens::unterminated;
use super::{session, standard};

const WRITES: [&str; 4] = ["INSERT", "UPDATE", "DELETE", "MERGE"];
const DEFINITIONS: [&str; 16] = [
    "CREATE", "ALTER", "DROP", "GRANT", "REVOKE", "TRUNCATE", "COMMENT", "ANALYZE", "VACUUM",
    "REINDEX", "RESTORE", "UNDROP", "PURGE", "PIN", "UNPIN", "REFRESH",
];
const SESSION: [&str; 23] = [
    "BEGIN",
    "START",
    "COMMIT",
    "END",
    "ROLLBACK",
    "ABORT",
    "SAVEPOINT",
    "RELEASE",
    "SET",
    "RESET",
    "DISCARD",
    "PREPARE",
    "EXECUTE",
    "DEALLOCATE",
    "DECLARE",
    "FETCH",
    "MOVE",
    "CLOSE",
    "COPY",
    "LOCK",
    "UNLISTEN",
    "CALL",
    "DO",
];
/// What can stand between a verb and the type of its object.
const MODIFIERS: [&str; 10] = [
    "OR",
    "REPLACE",
    "GLOBAL",
    "LOCAL",
    "TEMP",
    "TEMPORARY",
    "UNLOGGED",
    "UNIQUE",
    "CONSTRAINT",
    "UNBOUNDED",
];
const OBJECTS: [&str; 14] = [
    "MATERIALIZED",
    "CONSUMER",
    "TABLE",
    "VIEW",
    "INDEX",
    "SCHEMA",
    "SEQUENCE",
    "SYSTEM",
    "USER",
    "ROLE",
    "TAG",
    "BRANCH",
    "EXTENSION",
    "EXTERNAL",
];
/// Objects that cannot be created, altered or dropped, and what to use instead.
const REFUSED: [(&str, &str); 5] = [
    ("TRIGGER", "a trigger; follow the table's change feed instead"),
    ("TYPE", "an enum or other user-defined type; use TEXT"),
    ("DOMAIN", "a domain; use its base type"),
    ("PROCEDURE", "a stored procedure"),
    ("FUNCTION", "a user-defined function"),
];

/// The part of the grammar that a statement belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Grammar {
    /// Also a write that begins with `WITH`, and whatever has no known verb.
    Query,
    Write,
    /// With its verb.
    Definition(&'static str),
    Session,
}

impl Grammar {
    pub(super) fn of(tokens: &[TokenWithSpan]) -> Self {
        let words = Cursor::new(tokens);
        if words.is(0, "SELECT") || (words.is(0, "WITH") && write_verb(tokens).is_none()) {
            let is_clause = |at| {
                words.is(at, "INTO")
                    && words.which(at - 1, &["AS", "INSERT", "MERGE"]).is_none()
                    && tokens[at - 1].token != Token::Period
            };
            return if (1..tokens.len()).any(is_clause) {
                Self::Definition("SELECT")
            } else {
                Self::Query
            };
        }
        match words.which(0, &WRITES) {
            Some("MERGE") if words.is(1, "BRANCH") => Self::Definition("MERGE"),
            Some(_) => Self::Write,
            None if words.which(0, &SESSION).is_some() => Self::Session,
            None => words.which(0, &DEFINITIONS).map_or(Self::Query, Self::Definition),
        }
    }
}

/// Returns the first verb of a write among the tokens.
pub(super) fn write_verb(tokens: &[TokenWithSpan]) -> Option<&'static str> {
    (0..tokens.len()).find_map(|at| Cursor::new(tokens).which(at, &WRITES))
}

/// Parses the tokens of `text`, which have no whitespace.
pub(super) fn statement(text: &str, tokens: &[TokenWithSpan]) -> Result<Statement, Error> {
    let own = match Grammar::of(tokens) {
        Grammar::Query | Grammar::Write => None,
        Grammar::Definition(verb) => definition(verb, unterminated(tokens))?,
        Grammar::Session => Some(Statement::Session(session::read(text, unterminated(tokens))?)),
    };
    own.map_or_else(|| standard::statement(tokens.to_vec()), Ok)
}

/// Parses DDL, unless the standard grammar has all of it.
pub(super) fn definition(
    verb: &'static str,
    tokens: &[TokenWithSpan],
) -> Result<Option<Statement>, Error> {
    use Statement::{Access, Catalog, Ddl, History, Index, Maintenance, View};
    let words = &mut Cursor { tokens, at: 1 };
    let position = (1..).find(|at| words.which(*at, &MODIFIERS).is_none()).unwrap_or(1);
    if let "CREATE" | "ALTER" | "DROP" = verb
        && let Some((_, what)) = REFUSED.into_iter().find(|(word, _)| words.is(position, word))
    {
        return Err(unsupported(what));
    }
    // A production begins after the verb, and reads the modifiers that it supports.
    let parsed = match (verb, words.which(position, &OBJECTS).unwrap_or_default()) {
        ("GRANT" | "REVOKE", _) => Some(Access(access::privileges(words, verb == "GRANT")?)),
        ("COMMENT", _) => Some(Ddl(objects::comment(words)?)),
        ("TRUNCATE", _) => Some(Ddl(objects::truncate(words)?)),
        ("ANALYZE" | "VACUUM", _) => Some(Ddl(objects::upkeep(words, verb)?)),
        ("REINDEX", _) => Some(Index(index::reindex(words)?)),
        ("RESTORE", _) => Some(History(history::restore(words)?)),
        ("UNDROP" | "PURGE", _) => Some(Catalog(catalog::dropped_table(words, verb)?)),
        ("PIN" | "UNPIN", _) => Some(Maintenance(maintenance::pin(words, verb == "PIN")?)),
        ("REFRESH", _) | ("CREATE" | "DROP", "MATERIALIZED") => {
            Some(View(ParsedView::Materialized(materialized::read(words, verb)?)))
        }
        (_, "INDEX") => index::read(words, verb)?.map(Index),
        ("CREATE" | "DROP", "SEQUENCE") => sequence::read(words, verb)?.map(Ddl),
        ("CREATE", "VIEW") => view::create(words)?.map(View),
        ("CREATE", "TABLE") => return table::create(tokens, position),
        ("CREATE", "EXTERNAL") => {
            return Err(Error::NotAQuery { statement: "CREATE EXTERNAL TABLE".to_owned() });
        }
        _ if 1 < position => None,
        (_, "USER" | "ROLE") => Some(Access(access::user(words, verb)?)),
        ("CREATE" | "DROP", "SCHEMA") => Some(Ddl(objects::schema(words, verb)?)),
        ("CREATE" | "DROP", "TAG") => Some(History(history::tag(words, verb)?)),
        ("CREATE" | "DROP" | "MERGE", "BRANCH") => Some(Catalog(catalog::branch(words, verb)?)),
        ("CREATE" | "ALTER" | "DROP", "CONSUMER") => {
            let (name, change) = super::ddl::streams::consumer(words, verb)?;
            Some(Ddl(super::ddl::ParsedDdl::Consumer { name, change }))
        }
        ("CREATE", "EXTENSION") => Some(objects::extension(words)?),
        ("ALTER", "SYSTEM") => Some(objects::alter_system(words)?),
        ("ALTER", "TABLE" | "VIEW" | "SEQUENCE" | "SCHEMA" | "MATERIALIZED") => {
            objects::alter(words)?
        }
        _ => None,
    };
    parsed.map(|parsed| words.end().map(|()| parsed)).transpose()
}
