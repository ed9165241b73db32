//! Identifiers as PostgreSQL's catalog functions parse and quote them.

use crate::error::Error;
use crate::parse::Relation;
use crate::parse::cursor::{Cursor, words};
pub(super) use crate::parse::quoted_if_needed as quoted;

/// Reads the name of a table: `t`, `public.t`, `"T"`.
pub fn named(text: &str) -> Result<Relation, Error> {
    let tokens = words(text)?;
    let mut words = Cursor::new(&tokens);
    let parts = words.name()?;
    words.end()?;
    Ok(Relation { parts })
}
