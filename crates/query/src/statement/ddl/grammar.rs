//! The grammar of the DDL that the SQL parser lacks, and the refusal of objects that Alluvium lacks.

use alluvium_types::Dialect;
use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::statement::layout::LayoutClause;
use crate::statement::sequence::ParsedSequence;

/// Objects that cannot be created, altered or dropped, and what to use instead.
const REFUSED: [(&str, &str); 6] = [
    ("TRIGGER", "a trigger; follow the table's change feed instead"),
    ("TYPE", "an enum or other user-defined type; use TEXT"),
    ("DOMAIN", "a domain; use its base type"),
    ("PROCEDURE", "a stored procedure"),
    ("FUNCTION", "a user-defined function"),
    ("MATERIALIZED", "a materialized view; use CREATE TABLE AS"),
];

/// What `ALTER` names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A table, or a view as in PostgreSQL.
    Table,
    View,
    Sequence,
}

impl Kind {
    pub(crate) fn statement(self) -> &'static str {
        match self {
            Self::Table => "ALTER TABLE",
            Self::View => "ALTER VIEW",
            Self::Sequence => "ALTER SEQUENCE",
        }
    }
}

/// `TRUNCATE`.
pub(crate) struct Truncate {
    pub(crate) names: Vec<Vec<Ident>>,
    pub(crate) restarts: bool,
    pub(crate) cascades: bool,
}

/// What `COMMENT ON` names.
pub(crate) enum Commented {
    Schema(Ident),
    Relation(Vec<Ident>),
    Column(Vec<Ident>, Ident),
}

/// A statement before its names are looked up.
pub(crate) enum ParsedDdl {
    CreateSchema { name: Ident, if_absent: bool },
    DropSchemas { names: Vec<Ident>, if_exists: bool, cascade: bool },
    Rename { kind: Kind, name: Vec<Ident>, if_exists: bool, to: (Option<Ident>, Option<Ident>) },
    Comment { on: Commented, text: Option<String> },
    Truncate(Truncate),
    Sequence(ParsedSequence),
    Owner { statement: &'static str, name: Vec<Ident>, if_exists: bool },
    Upkeep { statement: &'static str, tables: Vec<Vec<Ident>> },
    EnforceKeys(bool),
    Dialect(Dialect),
    Layout { name: Vec<Ident>, if_exists: bool, clause: LayoutClause },
}

impl ParsedDdl {
    /// Parses a statement if it is one of these.
    pub(crate) fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        let words = &mut Cursor::new(&tokens);
        let verbs = ["CREATE", "DROP", "ALTER", "COMMENT", "TRUNCATE", "ANALYZE", "VACUUM"];
        let Some(verb) = verbs.into_iter().find(|verb| words.take(verb)) else { return Ok(None) };
        let parsed = match verb {
            "COMMENT" => Some(comment(words)?),
            "TRUNCATE" => Some(truncate(words)?),
            "ANALYZE" | "VACUUM" => Some(upkeep(words, verb)?),
            _ => {
                let mut kinds = (1..4).take_while(|at| *at == 1 || is_modifier(words, at - 1));
                let refused = |at| REFUSED.into_iter().find(|(word, _)| words.is(at, word));
                if let Some((_, what)) = kinds.find_map(refused) {
                    return Err(unsupported(what));
                }
                match verb {
                    "CREATE" if words.take("SCHEMA") => {
                        let if_absent = words.take_all(&["IF", "NOT", "EXISTS"]);
                        Some(Self::CreateSchema { name: words.ident()?, if_absent })
                    }
                    "DROP" if words.take("SCHEMA") => Some(drop_schemas(words)?),
                    "ALTER" => alter(words)?,
                    _ => ParsedSequence::read(words, verb)?.map(Self::Sequence),
                }
            }
        };
        parsed.map(|parsed| words.end().map(|()| parsed)).transpose()
    }
}

fn is_modifier(words: &Cursor<'_>, at: usize) -> bool {
    ["OR", "REPLACE", "TEMP", "TEMPORARY", "CONSTRAINT"].iter().any(|word| words.is(at, word))
}

fn separated<T>(
    words: &mut Cursor<'_>,
    one: impl Fn(&mut Cursor<'_>) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let mut all = vec![one(words)?];
    while words.sign(&Token::Comma) {
        all.push(one(words)?);
    }
    Ok(all)
}

fn drop_schemas(words: &mut Cursor<'_>) -> Result<ParsedDdl, Error> {
    let if_exists = words.take_all(&["IF", "EXISTS"]);
    let names = separated(words, |words| words.ident())?;
    let cascade = !words.take("RESTRICT") && words.take("CASCADE");
    Ok(ParsedDdl::DropSchemas { names, if_exists, cascade })
}

/// Reads `= value` or `TO value`.
fn setting<T: Default>(
    words: &mut Cursor<'_>,
    expected: &str,
    read: fn(&str) -> Option<T>,
) -> Result<T, Error> {
    if !words.sign(&Token::Eq) {
        words.expect("TO")?;
    }
    if words.take("DEFAULT") {
        return Ok(T::default());
    }
    let value = words
        .next()
        .and_then(|it| read(&it.to_string().trim_matches('\'').to_lowercase()))
        .ok_or_else(|| words.expected(expected))?;
    words.at += 1;
    Ok(value)
}

fn alter(words: &mut Cursor<'_>) -> Result<Option<ParsedDdl>, Error> {
    if words.take_all(&["SYSTEM", "RESET", "enforce_keys"]) {
        return Ok(Some(ParsedDdl::EnforceKeys(false)));
    }
    if words.take_all(&["SYSTEM", "SET", "enforce_keys"]) {
        let switch = |word: &str| {
            ["off", "false", "on", "true"].iter().position(|it| *it == word).map(|nth| 2 <= nth)
        };
        return setting(words, "on or off", switch).map(|it| Some(ParsedDdl::EnforceKeys(it)));
    }
    if words.take_all(&["SYSTEM", "RESET", "dialect"]) {
        return Ok(Some(ParsedDdl::Dialect(Dialect::default())));
    }
    if words.take_all(&["SYSTEM", "SET", "dialect"]) {
        return setting(words, "'postgresql' or 'alluvium'", Dialect::named)
            .map(|it| Some(ParsedDdl::Dialect(it)));
    }
    if words.take_all(&["SYSTEM", "SET"]) || words.take_all(&["SYSTEM", "RESET"]) {
        return Err(invalid(format!(
            "ALTER SYSTEM SET supports only dialect and enforce_keys, not {:?}; \
             use SET for a session, or a flag of `alluvium serve` for a node",
            words.ident()?.value
        )));
    }
    if words.is(words.at + 2, "OWNER") && words.take("SCHEMA") {
        let name = vec![words.ident()?];
        return owner(words, ("ALTER SCHEMA", false), name).map(Some);
    }
    let kinds = [("TABLE", Kind::Table), ("VIEW", Kind::View), ("SEQUENCE", Kind::Sequence)];
    let Some((_, kind)) = kinds.into_iter().find(|(word, _)| words.take(word)) else {
        return Ok(None);
    };
    let if_exists = words.take_all(&["IF", "EXISTS"]);
    if words.is(words.at + 2, "OWNER") || words.is(words.at + 4, "OWNER") {
        words.take("ONLY");
    }
    let Ok(name) = words.name() else { return Ok(None) };
    if words.is(words.at, "OWNER") {
        return owner(words, (kind.statement(), if_exists), name).map(Some);
    }
    if kind == Kind::Table
        && let Some(clause) = LayoutClause::read_action(words)?
    {
        return Ok(Some(ParsedDdl::Layout { name, if_exists, clause }));
    }
    let to = if words.take_all(&["RENAME", "TO"]) {
        (None, Some(words.ident()?))
    } else if words.take_all(&["SET", "SCHEMA"]) {
        (Some(words.ident()?), None)
    } else if kind == Kind::Sequence {
        return ParsedSequence::alter(words, name, if_exists)
            .map(|it| Some(ParsedDdl::Sequence(it)));
    } else {
        return Ok(None);
    };
    Ok(Some(ParsedDdl::Rename { kind, name, if_exists, to }))
}

fn owner(
    words: &mut Cursor<'_>,
    (statement, if_exists): (&'static str, bool),
    name: Vec<Ident>,
) -> Result<ParsedDdl, Error> {
    words.expect("OWNER").and_then(|()| words.expect("TO")).and_then(|()| words.ident())?;
    Ok(ParsedDdl::Owner { statement, name, if_exists })
}

fn comment(words: &mut Cursor<'_>) -> Result<ParsedDdl, Error> {
    words.expect("ON")?;
    let on = if words.take("SCHEMA") {
        Commented::Schema(words.ident()?)
    } else if words.take("TABLE") || words.take("VIEW") {
        Commented::Relation(words.name()?)
    } else if words.take("COLUMN") {
        let mut parts = words.name()?;
        match (parts.pop(), parts.is_empty()) {
            (Some(column), false) => Commented::Column(parts, column),
            _ => return Err(words.expected("table.column")),
        }
    } else {
        return Err(unsupported("a comment on anything but a schema, table, view or column"));
    };
    words.expect("IS")?;
    let text = match words.next() {
        Some(Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text)) => text.clone(),
        Some(Token::DollarQuotedString(text)) => text.value.clone(),
        _ if words.is(words.at, "NULL") => String::new(),
        _ => return Err(words.expected("a string or NULL")),
    };
    words.at += 1;
    Ok(ParsedDdl::Comment { on, text: Some(text).filter(|text| !text.is_empty()) })
}

fn truncate(words: &mut Cursor<'_>) -> Result<ParsedDdl, Error> {
    words.take("TABLE");
    let names = separated(words, |words| {
        words.take("ONLY");
        words.name()
    })?;
    let restarts =
        !words.take_all(&["CONTINUE", "IDENTITY"]) && words.take_all(&["RESTART", "IDENTITY"]);
    let cascades = !words.take("RESTRICT") && words.take("CASCADE");
    Ok(ParsedDdl::Truncate(Truncate { names, restarts, cascades }))
}

fn upkeep(words: &mut Cursor<'_>, statement: &'static str) -> Result<ParsedDdl, Error> {
    if words.sign(&Token::LParen) {
        words.list(Cursor::ident)?;
    }
    while ["FULL", "FREEZE", "VERBOSE", "ANALYZE"].iter().any(|option| words.take(option)) {}
    let table = |words: &mut Cursor<'_>| {
        let name = words.name()?;
        if words.sign(&Token::LParen) {
            words.list(Cursor::ident)?;
        }
        Ok(name)
    };
    let tables = if words.next().is_none() { Vec::new() } else { separated(words, table)? };
    Ok(ParsedDdl::Upkeep { statement, tables })
}
