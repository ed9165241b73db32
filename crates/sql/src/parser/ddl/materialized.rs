//! `CREATE`, `REFRESH` and `DROP MATERIALIZED VIEW`, and the settings that `ALTER` changes.

use sqlparser::ast::{Ident, Query};
use sqlparser::tokenizer::Token;

use alluvium_types::PolicySetting;

use super::maintenance::{self, duration_ms};
use super::{table, view};
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid, unsupported};

/// A statement about a materialized view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedMaterialized {
    Create(Box<CreateMaterialized>),
    Refresh { name: Vec<Ident>, has_rows: bool },
    Set { name: Vec<Ident>, if_exists: bool, settings: ViewSettings },
    Drop { names: Vec<Vec<Ident>>, if_exists: bool, cascade: bool },
}

/// `CREATE MATERIALIZED VIEW`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateMaterialized {
    pub name: Vec<Ident>,
    pub if_absent: bool,
    pub columns: Vec<Ident>,
    pub settings: ViewSettings,
    pub bucket: Option<String>,
    pub query: Query,
    /// False for `WITH NO DATA`.
    pub has_rows: bool,
}

/// The settings that a statement names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ViewSettings {
    /// `refresh`, in milliseconds unless it is off.
    pub refresh_ms: Option<Option<u64>>,
    /// Those that a table has too.
    pub policy: Vec<PolicySetting>,
}

impl ViewSettings {
    /// Reads `refresh = value`, or without `has_value` that name. Returns whether it was next.
    fn read_refresh(&mut self, words: &mut Cursor<'_>, has_value: bool) -> Result<bool, Error> {
        if !words.take("refresh") {
            return Ok(false);
        }
        let read = |text: &str| match text {
            "off" | "false" => Some(None),
            interval => duration_ms(interval).map(Some),
        };
        let expected = "off, or an interval from '1 second' to '1 year'";
        let value = if has_value { super::streams::value(words, expected, read)? } else { None };
        match self.refresh_ms.replace(value) {
            Some(_) => Err(invalid("refresh is specified more than once")),
            None => Ok(true),
        }
    }

    /// Reads `SET (..)` or `RESET (..)`.
    pub(super) fn read_action(words: &mut Cursor<'_>) -> Result<Self, Error> {
        let (is_set, mut all) = (words.take("SET"), Self::default());
        if !(is_set || words.take("RESET")) || !words.sign(&Token::LParen) {
            return Err(words.expected("RENAME TO, SET SCHEMA, CLUSTER BY, SET (..) or RESET (..)"));
        }
        let other = if is_set { maintenance::assignment } else { maintenance::default };
        let policy = words.list(|words| match all.read_refresh(words, is_set)? {
            true => Ok(None),
            false => other(words).map(Some),
        })?;
        Ok(Self { policy: policy.into_iter().flatten().collect(), ..all })
    }
}

/// Reads what follows `CREATE`, `REFRESH` or `DROP`.
pub(crate) fn read(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedMaterialized, Error> {
    if verb == "CREATE" && !words.is(words.at, "MATERIALIZED") {
        return Err(unsupported("OR REPLACE, TEMPORARY or UNLOGGED for a materialized view"));
    }
    words.expect("MATERIALIZED").and_then(|()| words.expect("VIEW"))?;
    Ok(match verb {
        "CREATE" => ParsedMaterialized::Create(Box::new(create(words)?)),
        "REFRESH" => {
            // No refresh blocks a reader.
            let is_concurrent = words.take("CONCURRENTLY");
            let (name, has_rows) = (words.name()?, has_rows(words));
            if is_concurrent && !has_rows {
                return Err(invalid("CONCURRENTLY and WITH NO DATA cannot be used together"));
            }
            ParsedMaterialized::Refresh { name, has_rows }
        }
        _ => {
            let if_exists = words.take_all(&["IF", "EXISTS"]);
            let names = words.separated(Cursor::name)?;
            let cascade = !words.take("RESTRICT") && words.take("CASCADE");
            ParsedMaterialized::Drop { names, if_exists, cascade }
        }
    })
}

fn has_rows(words: &mut Cursor<'_>) -> bool {
    words.take_all(&["WITH", "DATA"]) || !words.take_all(&["WITH", "NO", "DATA"])
}

fn create(words: &mut Cursor<'_>) -> Result<CreateMaterialized, Error> {
    let if_absent = words.take_all(&["IF", "NOT", "EXISTS"]);
    let name = words.name()?;
    let columns = if words.sign(&Token::LParen) { words.list(Cursor::ident)? } else { Vec::new() };
    let (mut settings, mut bucket) = (ViewSettings::default(), None);
    if words.take("WITH") {
        words.expect_sign(&Token::LParen, "(")?;
        let policy = words.list(|words| match settings.read_refresh(words, true)? {
            true => Ok(None),
            false => table::setting(words, &mut bucket),
        })?;
        settings.policy = policy.into_iter().flatten().collect();
    }
    words.expect("AS")?;
    let (tokens, start) = (words.tokens, words.at);
    let is_clause = |at: &usize| {
        let rest = &mut Cursor { tokens, at: *at };
        has_rows(rest);
        rest.next().is_none()
    };
    words.at = (start..tokens.len()).find(is_clause).unwrap_or(tokens.len());
    let query = view::query(tokens[start..words.at].to_vec())?;
    let has_rows = has_rows(words);
    Ok(CreateMaterialized { name, if_absent, columns, settings, bucket, query, has_rows })
}
