//! The statements for clones, branches and dropped tables.

use sqlparser::ast::Ident;

use super::history::{take_as_of, version};
use crate::parser::cursor::Cursor;
use crate::parser::error::Error;
use crate::syntax::{Version, normalized};

/// Such a statement before its names are resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedCatalog {
    Clone { name: Vec<Ident>, if_absent: bool, source: Vec<Ident>, at: Option<Version> },
    Materialize(Vec<Ident>),
    Undrop(Vec<Ident>),
    Purge(Vec<Ident>),
    CreateBranch(String),
    MergeBranch(String),
    DropBranch { name: String, if_exists: bool },
}

pub(crate) fn branch(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedCatalog, Error> {
    words.expect("BRANCH")?;
    let if_exists = verb == "DROP" && words.take_all(&["IF", "EXISTS"]);
    let name = normalized(&words.ident()?);
    Ok(match verb {
        "CREATE" => ParsedCatalog::CreateBranch(name),
        "MERGE" => ParsedCatalog::MergeBranch(name),
        _ => ParsedCatalog::DropBranch { name, if_exists },
    })
}

/// Reads what follows `UNDROP` or `PURGE`.
pub(crate) fn dropped_table(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedCatalog, Error> {
    words.expect("TABLE")?;
    words.name().map(if verb == "UNDROP" { ParsedCatalog::Undrop } else { ParsedCatalog::Purge })
}

/// Reads what follows `CREATE TABLE` to the end, if that is a clone.
pub(super) fn clone(mut words: Cursor<'_>) -> Result<Option<ParsedCatalog>, Error> {
    let if_absent = words.take_all(&["IF", "NOT", "EXISTS"]);
    let Some(name) = words.name().ok().filter(|_| words.take("CLONE")) else { return Ok(None) };
    let source = words.name()?;
    let at = take_as_of(&mut words)?.then(|| version(&mut words)).transpose()?;
    words.end().map(|()| Some(ParsedCatalog::Clone { name, if_absent, source, at }))
}
