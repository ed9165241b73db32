//! `CREATE SEQUENCE`, `ALTER SEQUENCE` and `DROP SEQUENCE`, and the options of a sequence.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::Token;

use alluvium_types::{SequenceOptions, TEMPORARY_SCHEMA};

use super::objects::ParsedDdl;
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid};

/// A statement before its names are looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedSequence {
    Create { name: Vec<Ident>, if_absent: bool, clauses: SequenceClauses },
    Alter { name: Vec<Ident>, if_exists: bool, clauses: SequenceClauses },
    Drop { names: Vec<Vec<Ident>>, if_exists: bool, cascades: bool },
}

/// The options that a statement gives. The inner `None` stands for the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SequenceClauses {
    pub bits: Option<u8>,
    increment: Option<i64>,
    min: Option<Option<i64>>,
    max: Option<Option<i64>>,
    start: Option<i64>,
    pub restart: Option<Option<i64>>,
    cache: Option<u32>,
    cycles: Option<bool>,
    pub owner: Option<Vec<Ident>>,
    /// The `SEQUENCE NAME` of an identity column.
    pub name: Option<Vec<Ident>>,
}

fn integer(words: &mut Cursor<'_>) -> Result<i64, Error> {
    let sign = if !words.sign(&Token::Plus) && words.sign(&Token::Minus) { "-" } else { "" };
    let number = words.next().and_then(|digits| format!("{sign}{digits}").parse().ok());
    let number = number.ok_or_else(|| words.expected("a 64-bit integer"))?;
    words.at += 1;
    Ok(number)
}

impl SequenceClauses {
    /// Reads one clause, if one is next.
    pub(super) fn take(&mut self, words: &mut Cursor<'_>) -> Result<bool, Error> {
        if words.take("AS") {
            let types = [
                ("smallint", 16),
                ("int2", 16),
                ("integer", 32),
                ("int", 32),
                ("int4", 32),
                ("bigint", 64),
                ("int8", 64),
            ];
            let found = types.into_iter().find(|(name, _)| words.take(name));
            self.bits = Some(found.ok_or_else(|| words.expected("smallint, integer or bigint"))?.1);
        } else if words.take("INCREMENT") {
            words.take("BY");
            self.increment = Some(integer(words)?);
        } else if words.take("MINVALUE") {
            self.min = Some(Some(integer(words)?));
        } else if words.take("MAXVALUE") {
            self.max = Some(Some(integer(words)?));
        } else if words.take_all(&["NO", "MINVALUE"]) {
            self.min = Some(None);
        } else if words.take_all(&["NO", "MAXVALUE"]) {
            self.max = Some(None);
        } else if words.take("START") {
            words.take("WITH");
            self.start = Some(integer(words)?);
        } else if words.take("RESTART") {
            let has_value = words.take("WITH")
                || matches!(words.next(), Some(Token::Number(..) | Token::Minus));
            self.restart = Some(has_value.then(|| integer(words)).transpose()?);
        } else if words.take("CACHE") {
            self.cache = Some(match integer(words)? {
                ..=0 => return Err(invalid("CACHE must be greater than zero")),
                1 => SequenceOptions::ORDERED,
                values => u32::try_from(values).unwrap_or(u32::MAX),
            });
        } else if words.take("CYCLE") {
            self.cycles = Some(true);
        } else if words.take_all(&["NO", "CYCLE"]) {
            self.cycles = Some(false);
        } else if words.take_all(&["OWNED", "BY"]) {
            self.owner = Some(if words.take("NONE") { Vec::new() } else { words.name()? });
        } else if words.take_all(&["SEQUENCE", "NAME"]) {
            self.name = Some(words.name()?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    pub(super) fn read(words: &mut Cursor<'_>) -> Result<Self, Error> {
        let mut clauses = Self::default();
        while clauses.take(words)? {}
        Ok(clauses)
    }

    /// Returns the options of a new sequence, or the next ones of another.
    #[must_use]
    pub fn options(&self, old: Option<SequenceOptions>) -> SequenceOptions {
        let bits = self.bits.or(old.map(|it| it.bits)).unwrap_or(64);
        let increment = self.increment.or(old.map(|it| it.increment)).unwrap_or(1);
        let (low, high) = SequenceOptions::range_of(bits);
        let (min, max) = if increment < 0 { (low, -1) } else { (1, high) };
        let kept = old.map(|old| old.with_bits(bits));
        let min = self.min.unwrap_or(kept.map(|it| it.min)).unwrap_or(min);
        let max = self.max.unwrap_or(kept.map(|it| it.max)).unwrap_or(max);
        let start =
            self.start.or(old.map(|it| it.start)).unwrap_or(if increment < 0 { max } else { min });
        let cache = self.cache.or(old.map(|it| it.cache)).unwrap_or(1);
        let cycles = self.cycles.or(old.map(|it| it.cycles)).unwrap_or(false);
        SequenceOptions { bits, increment, min, max, start, cache, cycles }
    }
}

/// Reads what follows `CREATE` or `DROP`, unless it has a modifier that a sequence lacks.
pub(crate) fn read(words: &mut Cursor<'_>, verb: &str) -> Result<Option<ParsedDdl>, Error> {
    let is_temporary = words.take("TEMP") || words.take("TEMPORARY");
    if !words.take("SEQUENCE") {
        return Ok(None);
    }
    let parsed = if verb == "CREATE" {
        let (if_absent, mut name) = (words.take_all(&["IF", "NOT", "EXISTS"]), words.name()?);
        if is_temporary && name.len() == 1 {
            name.insert(0, Ident::new(TEMPORARY_SCHEMA));
        }
        ParsedSequence::Create { name, if_absent, clauses: SequenceClauses::read(words)? }
    } else {
        let (if_exists, names) =
            (words.take_all(&["IF", "EXISTS"]), words.separated(Cursor::name)?);
        let cascades = !words.take("RESTRICT") && words.take("CASCADE");
        ParsedSequence::Drop { names, if_exists, cascades }
    };
    Ok(Some(ParsedDdl::Sequence(parsed)))
}
