//! DDL of schemas, names, owners and comments, `TRUNCATE`, upkeep and `ALTER SYSTEM`.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use alluvium_types::Dialect;

use super::catalog::ParsedCatalog;
use super::layout::LayoutClause;
use super::maintenance::{self, ParsedMaintenance};
use super::sequence::{ParsedSequence, SequenceClauses};
use super::view::ParsedView;
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid, unsupported};
use crate::parser::statement::Statement;
use crate::syntax::{is_main, normalized};

/// What `ALTER` names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    /// A table, or a view as in PostgreSQL.
    Table,
    View,
    MaterializedView,
    Sequence,
}

impl ObjectKind {
    pub fn statement(self) -> &'static str {
        match self {
            Self::Table => "ALTER TABLE",
            Self::View => "ALTER VIEW",
            Self::MaterializedView => "ALTER MATERIALIZED VIEW",
            Self::Sequence => "ALTER SEQUENCE",
        }
    }
}

/// `TRUNCATE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Truncate {
    pub names: Vec<Vec<Ident>>,
    pub restarts: bool,
    pub cascades: bool,
}

/// What `COMMENT ON` names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Commented {
    Schema(Ident),
    Relation(Vec<Ident>),
    Column(Vec<Ident>, Ident),
}

/// A statement before its names are looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedDdl {
    CreateSchema {
        name: Ident,
        if_absent: bool,
    },
    DropSchemas {
        names: Vec<Ident>,
        if_exists: bool,
        cascade: bool,
    },
    Rename {
        kind: ObjectKind,
        name: Vec<Ident>,
        if_exists: bool,
        to: (Option<Ident>, Option<Ident>),
    },
    Comment {
        on: Commented,
        text: Option<String>,
    },
    Truncate(Truncate),
    Sequence(ParsedSequence),
    Owner {
        statement: &'static str,
        name: Vec<Ident>,
        if_exists: bool,
    },
    Upkeep {
        statement: &'static str,
        tables: Vec<Vec<Ident>>,
    },
    EnforceKeys(bool),
    Dialect(Dialect),
    Layout {
        name: Vec<Ident>,
        if_exists: bool,
        clause: LayoutClause,
    },
    Stream {
        name: Vec<Ident>,
        if_exists: bool,
        settings: super::StreamSettings,
    },
    Consumer {
        name: Ident,
        change: super::ParsedConsumer,
    },
}

/// Reads `CREATE SCHEMA` or `DROP SCHEMA`.
pub(crate) fn schema(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedDdl, Error> {
    words.expect("SCHEMA")?;
    if verb == "CREATE" {
        let if_absent = words.take_all(&["IF", "NOT", "EXISTS"]);
        return Ok(ParsedDdl::CreateSchema { name: words.ident()?, if_absent });
    }
    let if_exists = words.take_all(&["IF", "EXISTS"]);
    let names = words.separated(Cursor::ident)?;
    let cascade = !words.take("RESTRICT") && words.take("CASCADE");
    Ok(ParsedDdl::DropSchemas { names, if_exists, cascade })
}

/// Reads `CREATE EXTENSION vector`, which clients of pgvector run. Any other extension is an error.
pub(crate) fn extension(words: &mut Cursor<'_>) -> Result<Statement, Error> {
    words.expect("EXTENSION")?;
    if words.take("IF") {
        words.expect("NOT")?;
        words.expect("EXISTS")?;
    }
    let name = normalized(&words.ident()?);
    if name != "vector" {
        return Err(unsupported(format!("extension {name:?}; the only extension is vector")));
    }
    words.take("WITH");
    if words.take("SCHEMA") {
        let schema = normalized(&words.ident()?);
        if !is_main(&schema) {
            return Err(unsupported(format!("creating an extension in schema {schema}")));
        }
    }
    if words.take("VERSION") {
        return Err(unsupported("choosing the version of an extension"));
    }
    words.take("CASCADE");
    Ok(Statement::CreateExtension)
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

pub(crate) fn alter_system(words: &mut Cursor<'_>) -> Result<Statement, Error> {
    words.expect("SYSTEM")?;
    let is_set = words.take("SET");
    if !is_set && !words.take("RESET") {
        return maintenance::system(words).map(Statement::Maintenance);
    }
    let switch = |word: &str| {
        ["off", "false", "on", "true"].iter().position(|it| *it == word).map(|nth| 2 <= nth)
    };
    Ok(Statement::Ddl(if words.take("enforce_keys") {
        ParsedDdl::EnforceKeys(is_set && setting(words, "on or off", switch)?)
    } else if words.take("dialect") {
        let named = is_set.then(|| setting(words, "'postgresql' or 'alluvium'", Dialect::named));
        ParsedDdl::Dialect(named.transpose()?.unwrap_or_default())
    } else {
        return Err(invalid(format!(
            "ALTER SYSTEM SET supports only dialect and enforce_keys, not {:?}; \
             use SET for a session, or a flag of `alluvium serve` for a node",
            words.ident()?.value
        )));
    }))
}

/// Reads `ALTER` of a schema, table, view or sequence, unless the standard grammar has the action.
pub(crate) fn alter(words: &mut Cursor<'_>) -> Result<Option<Statement>, Error> {
    if words.is(words.at + 2, "OWNER") && words.take("SCHEMA") {
        let name = vec![words.ident()?];
        return owner(words, "ALTER SCHEMA", false, name).map(|it| Some(Statement::Ddl(it)));
    }
    let kinds = [
        (&["TABLE"][..], ObjectKind::Table),
        (&["VIEW"], ObjectKind::View),
        (&["MATERIALIZED", "VIEW"], ObjectKind::MaterializedView),
        (&["SEQUENCE"], ObjectKind::Sequence),
    ];
    let Some((_, kind)) = kinds.into_iter().find(|(name, _)| words.take_all(name)) else {
        return Ok(None);
    };
    let if_exists = words.take_all(&["IF", "EXISTS"]);
    let is_only =
        (words.is(words.at + 2, "OWNER") || words.is(words.at + 4, "OWNER")) && words.take("ONLY");
    let Ok(name) = words.name() else { return Ok(None) };
    let ddl = if words.is(words.at, "OWNER") {
        owner(words, kind.statement(), if_exists, name)?
    } else if matches!(kind, ObjectKind::Table | ObjectKind::MaterializedView)
        && let Some(clause) = LayoutClause::read_action(words)?
    {
        ParsedDdl::Layout { name, if_exists, clause }
    } else if kind == ObjectKind::Table
        && let Some(settings) = super::StreamSettings::read_action(words)?
    {
        ParsedDdl::Stream { name, if_exists, settings }
    } else if words.take_all(&["RENAME", "TO"]) {
        ParsedDdl::Rename { kind, name, if_exists, to: (None, Some(words.ident()?)) }
    } else if words.take_all(&["SET", "SCHEMA"]) {
        ParsedDdl::Rename { kind, name, if_exists, to: (Some(words.ident()?), None) }
    } else if kind == ObjectKind::Sequence {
        let clauses = SequenceClauses::read(words)?;
        ParsedDdl::Sequence(ParsedSequence::Alter { name, if_exists, clauses })
    } else if kind == ObjectKind::MaterializedView {
        let settings = super::ViewSettings::read_action(words)?;
        let set = super::ParsedMaterialized::Set { name, if_exists, settings };
        return Ok(Some(Statement::View(ParsedView::Materialized(set))));
    } else if kind == ObjectKind::View {
        words.expect("ROTATE").and_then(|()| words.expect("KEY"))?;
        return match if_exists || is_only {
            true => Err(unsupported("ROTATE KEY with IF EXISTS or ONLY")),
            false => Ok(Some(Statement::View(ParsedView::Rotate { name }))),
        };
    } else if if_exists || is_only {
        return Ok(None);
    } else if words.take("MATERIALIZE") {
        return Ok(Some(Statement::Catalog(ParsedCatalog::Materialize(name))));
    } else {
        let policy = |settings| ParsedMaintenance::Policy { table: name, settings };
        return Ok(maintenance::policy(words)?.map(policy).map(Statement::Maintenance));
    };
    Ok(Some(Statement::Ddl(ddl)))
}

fn owner(
    words: &mut Cursor<'_>,
    statement: &'static str,
    if_exists: bool,
    name: Vec<Ident>,
) -> Result<ParsedDdl, Error> {
    words.expect("OWNER").and_then(|()| words.expect("TO")).and_then(|()| words.ident())?;
    Ok(ParsedDdl::Owner { statement, name, if_exists })
}

pub(crate) fn comment(words: &mut Cursor<'_>) -> Result<ParsedDdl, Error> {
    words.expect("ON")?;
    let on = if words.take("SCHEMA") {
        Commented::Schema(words.ident()?)
    } else if words.take("TABLE") || words.take("VIEW") || words.take_all(&["MATERIALIZED", "VIEW"])
    {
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

pub(crate) fn truncate(words: &mut Cursor<'_>) -> Result<ParsedDdl, Error> {
    words.take("TABLE");
    let names = words.separated(|words| {
        words.take("ONLY");
        words.name()
    })?;
    let restarts =
        !words.take_all(&["CONTINUE", "IDENTITY"]) && words.take_all(&["RESTART", "IDENTITY"]);
    let cascades = !words.take("RESTRICT") && words.take("CASCADE");
    Ok(ParsedDdl::Truncate(Truncate { names, restarts, cascades }))
}

pub(crate) fn upkeep(words: &mut Cursor<'_>, statement: &'static str) -> Result<ParsedDdl, Error> {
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
    let tables = if words.next().is_none() { Vec::new() } else { words.separated(table)? };
    Ok(ParsedDdl::Upkeep { statement, tables })
}
