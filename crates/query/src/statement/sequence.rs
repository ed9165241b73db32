//! `CREATE SEQUENCE`, `ALTER SEQUENCE` and `DROP SEQUENCE`, and the options of a sequence.

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_types::{
    DatasetKey, DatasetName, Definition, Object, Property, SequenceChange, SequenceOptions,
    SequencePosition, TEMPORARY_SCHEMA,
};

use super::ddl::{DdlAction, NewSequence};
use super::spelled;
use crate::error::{Error, invalid, unsupported};
use crate::parse::Relation;
use crate::parse::cursor::Cursor;
use crate::plan::Planner;
use crate::schemas::{is_temporary, new_name};
use crate::scope::QueryScope;
use crate::sequences::{self, Found};

/// A statement before its names are looked up.
pub(crate) enum ParsedSequence {
    Create { name: Vec<Ident>, if_absent: bool, clauses: Clauses },
    Alter { name: Vec<Ident>, if_exists: bool, clauses: Clauses },
    Drop { names: Vec<Vec<Ident>>, if_exists: bool, cascades: bool },
}

/// The options that a statement gives. The inner `None` stands for the default.
#[derive(Default)]
pub(crate) struct Clauses {
    pub(super) bits: Option<u8>,
    increment: Option<i64>,
    min: Option<Option<i64>>,
    max: Option<Option<i64>>,
    start: Option<i64>,
    restart: Option<Option<i64>>,
    cache: Option<i64>,
    cycles: Option<bool>,
    owner: Option<Vec<Ident>>,
    /// The `SEQUENCE NAME` of an identity column.
    pub(super) name: Option<Vec<Ident>>,
}

fn integer(words: &mut Cursor<'_>) -> Result<i64, Error> {
    let sign = if !words.sign(&Token::Plus) && words.sign(&Token::Minus) { "-" } else { "" };
    let number = words.next().and_then(|digits| format!("{sign}{digits}").parse().ok());
    let number = number.ok_or_else(|| words.expected("a 64-bit integer"))?;
    words.at += 1;
    Ok(number)
}

impl Clauses {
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
            self.cache = Some(integer(words)?);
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
    pub(super) fn options(&self, old: Option<SequenceOptions>) -> SequenceOptions {
        let bits = self.bits.or(old.map(|it| it.bits)).unwrap_or(64);
        let increment = self.increment.or(old.map(|it| it.increment)).unwrap_or(1);
        let (low, high) = SequenceOptions::range_of(bits);
        let (min, max) = if increment < 0 { (low, -1) } else { (1, high) };
        let kept = old.map(|old| old.with_bits(bits));
        let min = self.min.unwrap_or(kept.map(|it| it.min)).unwrap_or(min);
        let max = self.max.unwrap_or(kept.map(|it| it.max)).unwrap_or(max);
        let start =
            self.start.or(old.map(|it| it.start)).unwrap_or(if increment < 0 { max } else { min });
        let cache = self.cache.map(|it| u32::try_from(it.max(0)).unwrap_or(u32::MAX));
        let cache = cache.or(old.map(|it| it.cache)).unwrap_or(1);
        let cycles = self.cycles.or(old.map(|it| it.cycles)).unwrap_or(false);
        SequenceOptions { bits, increment, min, max, start, cache, cycles }
    }

    /// Returns the change of a sequence's options and position, if there is one.
    pub(super) fn alteration(&self, (id, record): &Found) -> Option<DdlAction> {
        let options = self.options(Some(record.options));
        let at = |value: Option<i64>| SequencePosition {
            value: value.unwrap_or(options.start),
            is_called: false,
        };
        let change = SequenceChange::Alter(options, self.restart.map(at));
        (options != record.options || self.restart.is_some())
            .then_some(DdlAction::Define(Definition::Sequence(*id, change)))
    }
}

impl ParsedSequence {
    /// Parses what follows `CREATE` or `DROP`, if that is a sequence.
    pub(super) fn read(words: &mut Cursor<'_>, verb: &str) -> Result<Option<Self>, Error> {
        let is_temporary = ["TEMP", "TEMPORARY"].iter().any(|it| words.take_all(&[it, "SEQUENCE"]));
        if !is_temporary && !words.take("SEQUENCE") {
            return Ok(None);
        }
        if verb == "CREATE" {
            let (if_absent, mut name) = (words.take_all(&["IF", "NOT", "EXISTS"]), words.name()?);
            if is_temporary && name.len() == 1 {
                name.insert(0, Ident::new(TEMPORARY_SCHEMA));
            }
            return Ok(Some(Self::Create { name, if_absent, clauses: Clauses::read(words)? }));
        }
        let (if_exists, mut names) = (words.take_all(&["IF", "EXISTS"]), vec![words.name()?]);
        while words.sign(&Token::Comma) {
            names.push(words.name()?);
        }
        let cascades = !words.take("RESTRICT") && words.take("CASCADE");
        Ok(Some(Self::Drop { names, if_exists, cascades }))
    }

    /// Parses what follows the name in `ALTER SEQUENCE`.
    pub(super) fn alter(
        words: &mut Cursor<'_>,
        name: Vec<Ident>,
        if_exists: bool,
    ) -> Result<Self, Error> {
        Ok(Self::Alter { name, if_exists, clauses: Clauses::read(words)? })
    }
}

/// Returns the catalog's name of a sequence that a statement creates.
pub(super) fn name_of(parts: Vec<Ident>, scope: &QueryScope) -> Result<DatasetName, Error> {
    let name = new_name(&Relation { parts }, scope)?;
    name.parse().map_err(|error: alluvium_types::Error| invalid(error.to_string()))
}

fn changeable(
    parts: Vec<Ident>,
    if_exists: bool,
    scope: &QueryScope,
) -> Result<Option<Found>, Error> {
    let relation = Relation { parts };
    let found = match sequences::existing(&relation, scope) {
        Err(Error::Refused { .. } | Error::SchemaNotFound { .. }) if if_exists => return Ok(None),
        found => found?,
    };
    sequences::check_main(Some(found.0), scope).map(|()| Some(found))
}

impl Planner {
    pub(super) fn sequence_ddl(
        &self,
        parsed: ParsedSequence,
        scope: &QueryScope,
    ) -> Result<(&'static str, Vec<DdlAction>), Error> {
        let (view, mut actions) = (scope.sources.view.as_ref(), Vec::new());
        let statement = match parsed {
            ParsedSequence::Create { name, if_absent, clauses } => {
                let name = name_of(name, scope)?;
                if !is_temporary(name.as_str()) {
                    sequences::check_main(None, scope)?;
                }
                let owner = self.owner(&name, clauses.owner.clone().unwrap_or_default(), scope)?;
                let is_done = if_absent && catalog::sequence_named(view, name.as_str())?.is_some();
                let new =
                    NewSequence { name, options: clauses.options(None), owner, default: None };
                actions.extend((!is_done).then_some(DdlAction::CreateSequence(new)));
                "CREATE SEQUENCE"
            }
            ParsedSequence::Alter { name, if_exists, clauses } => {
                if let Some(found) = changeable(name, if_exists, scope)? {
                    actions.extend(clauses.alteration(&found));
                    if let Some(column) = clauses.owner {
                        let change =
                            SequenceChange::Own(self.owner(&found.1.name, column, scope)?);
                        actions.push(DdlAction::Define(Definition::Sequence(found.0, change)));
                    }
                }
                "ALTER SEQUENCE"
            }
            ParsedSequence::Drop { names, if_exists, cascades } => {
                for name in names {
                    let Some((id, _)) = changeable(name, if_exists, scope)? else { continue };
                    for (table, column) in catalog::sequence_users(view, id)? {
                        let is_here =
                            !table.dropped && catalog::branch_of(view, table.dataset)?.is_none();
                        let drop = Definition::SetProperty(
                            Object::Dataset(table.dataset),
                            Property::Default(column, None),
                        );
                        actions.extend((cascades && is_here).then_some(DdlAction::Define(drop)));
                    }
                    actions.push(DdlAction::Define(Definition::Sequence(id, SequenceChange::Drop)));
                }
                "DROP SEQUENCE"
            }
        };
        Ok((statement, actions))
    }

    /// Finds the column of `OWNED BY`.
    fn owner(
        &self,
        sequence: &DatasetName,
        mut parts: Vec<Ident>,
        scope: &QueryScope,
    ) -> Result<Option<(DatasetKey, String)>, Error> {
        let Some(column) = parts.pop() else { return Ok(None) };
        if parts.is_empty() {
            return Err(invalid("OWNED BY needs table.column or NONE"));
        }
        let table = self.dataset(&parts.into(), scope)?;
        if is_temporary(table.name()) != is_temporary(sequence.as_str()) {
            return Err(unsupported("OWNED BY between a temporary and a permanent object"));
        }
        Ok(Some((table.key(), spelled(&table.arrow, &column)?)))
    }
}
