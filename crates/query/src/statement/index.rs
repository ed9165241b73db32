//! `CREATE INDEX`, `ALTER INDEX`, `DROP INDEX` and `REINDEX`.

use datafusion::sql::sqlparser::ast::Ident;
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_types::{
    Constraint, ConstraintKind, IndexChange, IndexSetting, NewIndex, Recall, TEMPORARY_SCHEMA,
    TuningChange,
};

use super::ddl::Ddl;
use super::maintenance::duration_ms;
use super::{Change, constraints, exact_name};
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::parse::statement::Statement;
use crate::parse::{Relation, normalized};
use crate::plan::Planner;
use crate::schemas;
use crate::scope::QueryScope;

mod create;
mod reindex;
pub(crate) mod tuning;

use create::ParsedCreate;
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
    Evaluation { name: String, if_exists: bool, table: Vec<Ident> },
    Alter { schema: Option<Ident>, statement: IndexStatement },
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
    let relation = Relation { parts: words.name()? };
    let name = relation.parts.last().map(normalized).unwrap_or_default();
    let change = if verb == "DROP" {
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
        return Ok(ParsedIndex::Evaluation { name, if_exists, table: words.name()? });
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
    let schema = relation.parts.into_iter().nth_back(1);
    Ok(ParsedIndex::Alter { schema, statement: IndexStatement::Alter { name, change, if_exists } })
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
            ParsedIndex::Alter { schema, statement } => self.alter_index(schema, statement, scope),
            ParsedIndex::Create(create) => self.create_index(*create, scope),
            ParsedIndex::Reindex(reindex) => self.reindex(reindex, scope),
            ParsedIndex::Evaluation { name, if_exists, table } => {
                let change = IndexChange::Tuning(self.evaluation(&name, table, scope)?);
                Ok(Change::Index(IndexStatement::Alter { name, change, if_exists }))
            }
        }
    }

    /// A unique index is a constraint, and is dropped as one.
    fn alter_index(
        &self,
        schema: Option<Ident>,
        statement: IndexStatement,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let IndexStatement::Alter { name, change: IndexChange::Drop, .. } = &statement else {
            return Ok(Change::Index(statement));
        };
        let path = match schema {
            Some(schema) => vec![normalized(&schema)],
            None => [vec![TEMPORARY_SCHEMA.to_owned()], schemas::search_path(scope)?].concat(),
        };
        let is_meant = |it: &Constraint| it.is_unique() && it.name == *name;
        let mut found = catalog::find_constraints(scope.sources.view.as_ref(), is_meant)?;
        let place = |table: &str| {
            let own = schemas::split(table, scope).ok()?.0;
            path.iter().position(|schema| schema == own)
        };
        found.retain(|(table, _)| {
            scope.can_read(table.dataset) && place(table.name.as_str()).is_some()
        });
        let Some((table, unique)) = found.into_iter().min_by_key(|it| place(it.0.name.as_str()))
        else {
            return Ok(Change::Index(statement));
        };
        if unique.kind != (ConstraintKind::Unique { is_index: true }) {
            let message = format!(
                "index {name:?} belongs to a constraint; use ALTER TABLE .. DROP CONSTRAINT"
            );
            return Err(Error::refused("2BP01", message));
        }
        let table = self.dataset(&exact_name(table.name.as_str()).into(), scope)?;
        let cascades = Statement::from(&*scope.text).mentions("CASCADE");
        let actions = constraints::remove((&table, scope), unique, cascades)?;
        Ok(Change::Define(Ddl { statement: "DROP INDEX", actions }))
    }
}
