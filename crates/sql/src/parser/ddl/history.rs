//! `CREATE TAG`, `DROP TAG` and `RESTORE TABLE`.

use sqlparser::ast::Ident;

use crate::parser::cursor::Cursor;
use crate::parser::error::Error;
use crate::syntax::{Version, normalized};

/// Such a statement before its names are resolved.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedHistory {
    CreateTag { name: String, at: Option<Version> },
    DropTag { name: String, if_exists: bool },
    Restore { name: Vec<Ident>, to: Version },
}

pub(crate) fn tag(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedHistory, Error> {
    words.expect("TAG")?;
    if verb == "DROP" {
        let if_exists = words.take_all(&["IF", "EXISTS"]);
        return Ok(ParsedHistory::DropTag { name: normalized(&words.ident()?), if_exists });
    }
    let name = normalized(&words.ident()?);
    let at = take_as_of(words)?.then(|| version(words)).transpose()?;
    Ok(ParsedHistory::CreateTag { name, at })
}

pub(crate) fn restore(words: &mut Cursor<'_>) -> Result<ParsedHistory, Error> {
    words.expect("TABLE")?;
    let name = words.name()?;
    words.expect("TO")?;
    // Delta Lake's spellings.
    if words.is(words.at + 1, "AS") && !words.take("VERSION") {
        words.take("TIMESTAMP");
    }
    take_as_of(words)?;
    Ok(ParsedHistory::Restore { name, to: version(words)? })
}

pub(super) fn take_as_of(words: &mut Cursor<'_>) -> Result<bool, Error> {
    if words.take("AS") { words.expect("OF").map(|()| true) } else { Ok(false) }
}

pub(super) fn version(words: &mut Cursor<'_>) -> Result<Version, Error> {
    let expected = || words.expected("a log index, TIMESTAMP '2026-03-01 14:04:00' or TAG name");
    let (version, length) = Version::read(&words.tokens[words.at..]).ok_or_else(expected)?;
    words.at += length;
    Ok(version)
}
