//! `CREATE INDEX`, `ALTER INDEX` and `DROP INDEX`.

use datafusion::sql::sqlparser::ast::{Ident, ObjectName};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_types::{
    Constraint, ConstraintKind, IndexChange, IndexMethod, IndexOptions, IndexSetting, Metric,
    NewIndex, Recall, TEMPORARY_SCHEMA,
};

use super::ddl::Ddl;
use super::maintenance::duration_ms;
use super::{Change, constraints, exact_name, spelled};
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::parse::statement::Statement;
use crate::parse::{Relation, normalized};
use crate::plan::Planner;
use crate::schemas;
use crate::scope::QueryScope;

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
    Create { table: Vec<Ident>, columns: Vec<Ident>, index: NewIndex, is_unique: bool },
    Alter { schema: Option<Ident>, statement: IndexStatement },
}

impl ParsedIndex {
    /// Parses a statement if it is one of these.
    pub(crate) fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        let mut words = Cursor::new(&tokens);
        let verb = ["CREATE", "ALTER", "DROP"].into_iter().find(|verb| words.take(verb));
        let is_unique = verb == Some("CREATE") && words.take("UNIQUE");
        let Some(verb) = verb.filter(|_| words.take("INDEX")) else { return Ok(None) };
        // Every index is built in the background.
        words.take("CONCURRENTLY");
        let parsed = if verb == "CREATE" {
            create(&mut words, is_unique)?
        } else {
            alter(&mut words, verb)?
        };
        words.end().map(|()| Some(parsed))
    }
}

fn create(words: &mut Cursor<'_>, is_unique: bool) -> Result<ParsedIndex, Error> {
    let if_absent = words.take("IF");
    if if_absent {
        words.expect("NOT")?;
        words.expect("EXISTS")?;
    }
    let has_name = if_absent || !words.is(words.at, "ON");
    let name = has_name.then(|| words.ident()).transpose()?.as_ref().map(normalized);
    words.expect("ON")?;
    let table = words.name()?;
    let using = words.take("USING").then(|| words.ident()).transpose()?;
    let using = using.map_or_else(|| "btree".to_owned(), |word| word.value.to_lowercase());
    words.expect_sign(&Token::LParen, "(")?;
    let (columns, metrics): (Vec<Ident>, Vec<Option<Metric>>) =
        words.list(index_column)?.into_iter().unzip();
    let metric = metrics.into_iter().flatten().next();
    let method = IndexMethod::named(&using, metric.unwrap_or(Metric::L2));
    let method = method.ok_or_else(|| {
        unsupported(format!("index method {using:?}; use btree, hnsw, ivfpq or fts"))
    })?;
    if metric.is_some() && method.metric().is_none() {
        return Err(invalid("a vector operator class needs USING hnsw or USING ivfpq"));
    }
    if is_unique && method != IndexMethod::BTree {
        return Err(invalid("a unique index must be a B-tree"));
    }
    let mut options = IndexOptions::of(method);
    if words.take("WITH") {
        for (option, value) in assignments(words)? {
            match &mut options.params.method {
                IndexMethod::Fts { language } if option == "language" => *language = value,
                IndexMethod::BTree
                | IndexMethod::Hnsw { .. }
                | IndexMethod::IvfPq { .. }
                | IndexMethod::Fts { .. } => {
                    options
                        .set(setting(&option, &value)?)
                        .map_err(|fault| invalid(format!("the index {fault}")))?;
                }
            }
        }
    }
    if let Some(clause) =
        ["WHERE", "INCLUDE", "NULLS"].into_iter().find(|clause| words.take(clause))
    {
        return Err(unsupported(format!("CREATE INDEX with {clause}")));
    }
    Ok(ParsedIndex::Create {
        table,
        columns,
        index: NewIndex { name, columns: Vec::new(), options, if_absent },
        is_unique,
    })
}

/// Reads a column with its operator class. A direction is accepted: no index returns sorted rows.
fn index_column(words: &mut Cursor<'_>) -> Result<(Ident, Option<Metric>), Error> {
    let column = (words.next() != Some(&Token::LParen)).then(|| words.ident()).transpose()?;
    let column = column.filter(|_| words.next() != Some(&Token::LParen));
    let column = column.ok_or_else(|| unsupported("an index on an expression"))?;
    let metric = Metric::ALL.into_iter().find(|metric| words.take(metric.operator_class()));
    // Text is always compared by its bytes, as these classes do.
    _ = ["text_pattern_ops", "varchar_pattern_ops", "bpchar_pattern_ops"]
        .iter()
        .any(|it| words.take(it));
    if !words.take("ASC") {
        words.take("DESC");
    }
    if words.take("NULLS") && !words.take("FIRST") {
        words.expect("LAST")?;
    }
    if let Some(Token::Word(class)) = words.next() {
        return Err(unsupported(format!(
            "operator class {class}; use vector_l2_ops, vector_cosine_ops or vector_ip_ops"
        )));
    }
    Ok((column, metric))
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
        return Err(words.expected("SET, PROMOTE TRIAL or ROLLBACK"));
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
        words.take("INTERVAL");
        let value = match words.next() {
            Some(Token::SingleQuotedString(text) | Token::Number(text, _)) => {
                text.trim().to_lowercase()
            }
            Some(Token::Word(word)) => word.value.to_lowercase(),
            Some(_) | None => return Err(words.expected("a value")),
        };
        words.at += 1;
        Ok((option, value))
    })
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
        let (table, columns, index, is_unique) = match parsed {
            ParsedIndex::Alter { schema, statement } => {
                return self.alter_index(schema, statement, scope);
            }
            ParsedIndex::Create { table, columns, index, is_unique } => {
                (table, columns, index, is_unique)
            }
        };
        let table = self.dataset(&ObjectName::from(table), scope)?;
        let columns =
            columns.iter().map(|name| spelled(&table.arrow, name)).collect::<Result<_, _>>()?;
        if !is_unique {
            let (table, index) = (table.name().to_owned(), NewIndex { columns, ..index });
            return Ok(Change::Index(IndexStatement::Create { table, index }));
        }
        let unique =
            Constraint::new(String::new(), columns, ConstraintKind::Unique { is_index: true });
        let actions = match constraints::adding((&table, scope), unique, index.name) {
            Err(Error::Refused { .. }) if index.if_absent => Vec::new(),
            action => vec![action?],
        };
        Ok(Change::Define(Ddl { statement: "CREATE INDEX", actions }))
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
