//! `CREATE INDEX`, `ALTER INDEX`, `DROP INDEX` and `REINDEX`.

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_types::{
    ConstraintKind, DatasetKey, IndexChange, IndexSetting, NewIndex, Recall, TuningChange,
};

use super::ddl::Ddl;
use super::maintenance::duration_ms;
use super::{Change, constraints, exact_name};
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::parse::statement::Statement;
use crate::parse::{Relation, normalized};
use crate::plan::Planner;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;

mod create;
mod lookup;
mod reindex;
pub(crate) mod tuning;

use create::ParsedCreate;
pub use lookup::Missed;
use lookup::{Lookup, Purpose};
use reindex::ParsedReindex;
pub(super) use reindex::copy_of;

/// A statement about an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IndexStatement {
    /// `CREATE INDEX`.
    Create {
        /// The table.
        table: String,
        /// The definition, with columns as the table spells them.
        index: NewIndex,
    },
    /// `ALTER INDEX` and `DROP INDEX`.
    Alter {
        /// The index.
        name: String,
        /// Its table, unless the catalog has no such index.
        table: Option<DatasetKey>,
        /// Where it was not found.
        missed: Missed,
        /// What changes.
        change: IndexChange,
        /// Do nothing if there is no such index.
        if_exists: bool,
    },
}

/// The same, before its table is looked up.
#[derive(Debug)]
pub(crate) enum ParsedIndex {
    Create(Box<ParsedCreate>),
    Reindex(ParsedReindex),
    Evaluation {
        name: Relation,
        if_exists: bool,
        set: Vec<Ident>,
    },
    Alter {
        name: Relation,
        change: IndexChange,
        if_exists: bool,
    },
    /// `DROP INDEX name ON table`.
    DropOn {
        name: String,
        table: Vec<Ident>,
        if_exists: bool,
    },
}

impl ParsedIndex {
    /// Parses a statement if it is one of these.
    pub(crate) fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        let mut words = Cursor::new(&tokens);
        if words.take("REINDEX") {
            return ParsedReindex::read(&mut words).map(|it| Some(Self::Reindex(it)));
        }
        let verb = ["CREATE", "ALTER", "DROP"].into_iter().find(|verb| words.take(verb));
        let is_unique = verb == Some("CREATE") && words.take("UNIQUE");
        let Some(verb) = verb.filter(|_| words.take("INDEX")) else { return Ok(None) };
        // Every index is built in the background.
        words.take("CONCURRENTLY");
        let parsed = if verb == "CREATE" {
            Self::Create(Box::new(ParsedCreate::read(sql, &mut words, is_unique)?))
        } else {
            alter(&mut words, verb)?
        };
        words.end().map(|()| Some(parsed))
    }
}

fn alter(words: &mut Cursor<'_>, verb: &str) -> Result<ParsedIndex, Error> {
    let if_exists = words.take("IF");
    if if_exists {
        words.expect("EXISTS")?;
    }
    let name = Relation { parts: words.name()? };
    let change = if verb == "DROP" {
        if let [own] = &name.parts[..]
            && words.take("ON")
        {
            let (name, table) = (normalized(own), words.name()?);
            return Ok(ParsedIndex::DropOn { name, table, if_exists });
        }
        if words.sign(&Token::Comma) {
            return Err(unsupported("dropping several indexes in one statement"));
        }
        if !words.take("CASCADE") {
            words.take("RESTRICT");
        }
        IndexChange::Drop
    } else if words.take("TUNE") {
        IndexChange::Tuning(tuning::request(words)?)
    } else if words.take_all(&["SET", "EVALUATION"]) {
        return Ok(ParsedIndex::Evaluation { name, if_exists, set: words.name()? });
    } else if words.take_all(&["DROP", "EVALUATION"]) {
        IndexChange::Tuning(TuningChange::Evaluation(None))
    } else if words.take("SET") {
        let settings =
            assignments(words)?.into_iter().map(|(option, value)| setting(&option, &value));
        IndexChange::Set(settings.collect::<Result<_, _>>()?)
    } else if words.take("PROMOTE") {
        words.expect("TRIAL")?;
        let trial = words.next().and_then(|token| token.to_string().parse().ok());
        let trial = trial.ok_or_else(|| words.expected("the number of a trial"))?;
        words.at += 1;
        IndexChange::Promote { trial, if_unchanged: false }
    } else if words.take("ROLLBACK") {
        IndexChange::Rollback
    } else {
        return Err(words.expected("SET, TUNE, DROP EVALUATION, PROMOTE TRIAL or ROLLBACK"));
    };
    Ok(ParsedIndex::Alter { name, change, if_exists })
}

/// Reads `(name = value, ..)`, in lowercase.
fn assignments(words: &mut Cursor<'_>) -> Result<Vec<(String, String)>, Error> {
    words.expect_sign(&Token::LParen, "(")?;
    words.list(|words| {
        let option = words.ident()?.value.to_lowercase();
        words.expect_sign(&Token::Eq, "=")?;
        Ok((option, value(words)?))
    })
}

fn value(words: &mut Cursor<'_>) -> Result<String, Error> {
    words.take("INTERVAL");
    let value = match words.next() {
        Some(Token::SingleQuotedString(text) | Token::Number(text, _)) => {
            text.trim().to_lowercase()
        }
        Some(Token::Word(word)) => word.value.to_lowercase(),
        Some(_) | None => return Err(words.expected("a value")),
    };
    words.at += 1;
    Ok(value)
}

fn setting(option: &str, value: &str) -> Result<IndexSetting, Error> {
    use IndexSetting as S;
    let number = |setting: fn(u32) -> S| (value.parse().ok().map(setting), "a whole number");
    let (setting, expected) = match option {
        "m" => number(S::M),
        "ef_construction" => number(S::EfConstruction),
        "lists" => number(S::Lists),
        "sub_vectors" => number(S::SubVectors),
        "ef_search" => number(S::EfSearch),
        "probes" => number(S::Probes),
        "refine" => number(S::Refine),
        "trials_per_hour" => number(S::TrialsPerHour),
        "autotune" => {
            let is_on = matches!(value, "on" | "true");
            ((is_on || matches!(value, "off" | "false")).then_some(S::Autotune(is_on)), "on or off")
        }
        "recall_floor" => (recall(value).map(S::RecallFloor), "a number from 0 to 1"),
        "cooldown" => (duration_ms(value).map(S::Cooldown), "an interval of at least '1 second'"),
        "language" => {
            return Err(invalid(
                "language is an option of CREATE INDEX .. USING fts, and cannot be changed",
            ));
        }
        _ => return Err(invalid(format!("unrecognized index option {option:?}"))),
    };
    setting.ok_or_else(|| {
        invalid(format!("invalid value {value:?} for index option {option}: expected {expected}"))
    })
}

fn recall(text: &str) -> Option<Recall> {
    let fraction: f64 = text.parse().ok().filter(|it| (0.0..=1.0).contains(it))?;
    (0..=Recall::FULL.0).map(Recall).find(|recall| fraction <= recall.fraction())
}

impl Planner {
    /// Resolves the table and the columns of a statement about an index.
    pub(crate) fn index_change(
        &self,
        parsed: ParsedIndex,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        match parsed {
            ParsedIndex::Create(create) => self.create_index(*create, scope),
            ParsedIndex::Reindex(reindex) => self.reindex(reindex, scope),
            ParsedIndex::Evaluation { name, if_exists, set } => {
                let index = self.find_index(&name, Purpose::Alter, scope)?;
                let change = IndexChange::Tuning(self.evaluation(&index, set, scope)?);
                Ok(index.altered(change, if_exists))
            }
            ParsedIndex::Alter { name, change: IndexChange::Drop, if_exists } => self
                .find_index(&name, Purpose::Drop { if_exists }, scope)?
                .dropped(if_exists, scope),
            ParsedIndex::Alter { name, change, if_exists } => {
                Ok(self.find_index(&name, Purpose::Alter, scope)?.altered(change, if_exists))
            }
            ParsedIndex::DropOn { name, table, if_exists } => {
                let table = self.dataset(&table.into(), scope)?;
                let all = catalog::indexes(scope.sources.view.as_ref(), table.key())?;
                let table = all.iter().any(|it| it.name == name).then_some(table);
                let index = NamedIndex { name, table, missed: Missed::default(), is_unique: false };
                index.dropped(if_exists, scope)
            }
        }
    }

    fn find_index(
        &self,
        written: &Relation,
        purpose: Purpose,
        scope: &QueryScope,
    ) -> Result<NamedIndex, Error> {
        let Lookup { name, found, missed } = lookup::find(written, purpose, scope)?;
        let is_unique = found.as_ref().is_some_and(|it| it.is_unique);
        let table = found.map(|it| self.dataset(&exact_name(&it.table).into(), scope));
        Ok(NamedIndex { name, table: table.transpose()?, missed, is_unique })
    }
}

/// The index that a statement names. A missing one is left for the engine to report.
struct NamedIndex {
    name: String,
    table: Option<DatasetAt>,
    missed: Missed,
    is_unique: bool,
}

impl NamedIndex {
    fn altered(self, change: IndexChange, if_exists: bool) -> Change {
        let Self { name, table, missed, .. } = self;
        let table = table.map(|it| it.key());
        Change::Index(IndexStatement::Alter { name, table, missed, change, if_exists })
    }

    /// A unique index is a constraint, and is dropped as one.
    fn dropped(self, if_exists: bool, scope: &QueryScope) -> Result<Change, Error> {
        let (Some(table), name, true) = (&self.table, &self.name, self.is_unique) else {
            return Ok(self.altered(IndexChange::Drop, if_exists));
        };
        let unique = constraints::of(table, scope)?
            .into_iter()
            .find(|it| it.name == *name && it.kind == ConstraintKind::Unique { is_index: true });
        let Some(unique) = unique else {
            let message = format!(
                "index {name:?} belongs to a constraint; use ALTER TABLE .. DROP CONSTRAINT"
            );
            return Err(Error::refused("2BP01", message));
        };
        let cascades = Statement::from(&*scope.text).mentions("CASCADE");
        let actions = constraints::remove((table, scope), unique, cascades)?;
        Ok(Change::Define(Ddl { statement: "DROP INDEX", actions }))
    }
}
