//! `CREATE INDEX`, `ALTER INDEX`, `DROP INDEX` and `REINDEX`.

use sqlparser::ast::{Expr, Ident};
use sqlparser::tokenizer::Token;

use alluvium_types::limits::QUEUED_TRIALS_MAX;
use alluvium_types::{
    IndexChange, IndexMethod, IndexOptions, IndexSetting, Metric, POSTGRESQL_METHODS, Recall,
    TrialRequest, TuningChange,
};

use super::maintenance::duration_ms;
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid, unsupported};
use crate::parser::standard;
use crate::syntax::normalized;

/// The operator classes that change nothing. Text is always compared by its bytes.
const PLAIN_CLASSES: [&str; 7] = [
    "array_ops",
    "bpchar_pattern_ops",
    "jsonb_ops",
    "jsonb_path_ops",
    "text_pattern_ops",
    "tsvector_ops",
    "varchar_pattern_ops",
];
/// The options that only tune PostgreSQL's storage.
const STORAGE_OPTIONS: [&str; 7] = [
    "autosummarize",
    "buffering",
    "deduplicate_items",
    "fastupdate",
    "fillfactor",
    "gin_pending_list_limit",
    "pages_per_range",
];

/// A statement about an index, before its table is looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParsedIndex {
    Create(Box<CreateIndex>),
    /// `REINDEX` of an index, or of all those of a table.
    Reindex {
        name: Vec<Ident>,
        is_table: bool,
    },
    /// `ALTER INDEX .. SET EVALUATION`.
    Evaluation {
        name: Vec<Ident>,
        if_exists: bool,
        set: Vec<Ident>,
    },
    Alter {
        name: Vec<Ident>,
        change: IndexChange,
        if_exists: bool,
    },
    /// `DROP INDEX`. With `ON table`, the name has one part.
    Drop {
        name: Vec<Ident>,
        table: Option<Vec<Ident>>,
        if_exists: bool,
        cascades: bool,
    },
}

/// `CREATE INDEX`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateIndex {
    pub name: Option<String>,
    pub if_absent: bool,
    pub is_unique: bool,
    pub table: Vec<Ident>,
    /// The method, in lowercase.
    pub using: String,
    /// Each with its operator class.
    pub keys: Vec<(Expr, Option<&'static str>)>,
    options: Vec<(String, String)>,
    pub predicate: Option<Expr>,
}

/// Reads what follows the verb, unless it has a modifier that an index lacks.
pub(crate) fn read(words: &mut Cursor<'_>, verb: &str) -> Result<Option<ParsedIndex>, Error> {
    let is_unique = verb == "CREATE" && words.take("UNIQUE");
    if !words.take("INDEX") {
        return Ok(None);
    }
    // Every index is built in the background.
    words.take("CONCURRENTLY");
    if verb == "CREATE" {
        return Ok(Some(ParsedIndex::Create(Box::new(CreateIndex::read(words, is_unique)?))));
    }
    let if_exists = words.take("IF");
    if if_exists {
        words.expect("EXISTS")?;
    }
    let name = words.name()?;
    if verb == "ALTER" {
        return alter(words, name, if_exists).map(Some);
    }
    let table = (name.len() == 1 && words.take("ON")).then(|| words.name()).transpose()?;
    if words.sign(&Token::Comma) {
        return Err(unsupported("dropping several indexes in one statement"));
    }
    let cascades = table.is_none() && !words.take("RESTRICT") && words.take("CASCADE");
    Ok(Some(ParsedIndex::Drop { name, table, if_exists, cascades }))
}

/// Reads what follows `REINDEX`.
pub(crate) fn reindex(words: &mut Cursor<'_>) -> Result<ParsedIndex, Error> {
    let is_table = words.take("TABLE");
    if !is_table && !words.take("INDEX") {
        return Err(unsupported("this form of REINDEX; use REINDEX INDEX or REINDEX TABLE"));
    }
    words.take("CONCURRENTLY");
    Ok(ParsedIndex::Reindex { name: words.name()?, is_table })
}

fn alter(words: &mut Cursor<'_>, name: Vec<Ident>, if_exists: bool) -> Result<ParsedIndex, Error> {
    let change = if words.take("TUNE") {
        IndexChange::Tuning(tuning(words)?)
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

/// Reads what follows `TUNE`. A grid becomes a trial for each combination of its values.
fn tuning(words: &mut Cursor<'_>) -> Result<TuningChange, Error> {
    if words.take("CANCEL") {
        return Ok(TuningChange::Cancel);
    }
    let mut trials = vec![TrialRequest::new()];
    let axis = |words: &mut Cursor<'_>| {
        let option = words.ident()?.value.to_lowercase();
        words.expect_sign(&Token::Eq, "=")?;
        let one = |words: &mut Cursor<'_>| setting(&option, &value(words)?);
        let values = if words.sign(&Token::LParen) { words.list(one)? } else { vec![one(words)?] };
        if trials[0].iter().any(|it| it.name() == option) {
            return Err(invalid(format!("option {option} is specified more than once")));
        }
        if QUEUED_TRIALS_MAX < trials.len() * values.len() {
            return Err(invalid(format!(
                "a grid can have at most {QUEUED_TRIALS_MAX} combinations"
            )));
        }
        trials = trials
            .iter()
            .flat_map(|it| values.iter().map(|next| [&it[..], &[*next]].concat()))
            .collect();
        Ok(())
    };
    if words.sign(&Token::LParen) {
        words.list(axis)?;
    }
    Ok(TuningChange::Enqueue(trials))
}

impl CreateIndex {
    /// Reads what follows `CREATE INDEX`.
    fn read(words: &mut Cursor<'_>, is_unique: bool) -> Result<Self, Error> {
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
        if !POSTGRESQL_METHODS.contains(&&*using)
            && IndexMethod::named(&using, Metric::L2).is_none()
        {
            return Err(unsupported(format!(
                "index method {using:?}; use btree, hnsw, ivfpq, fts or gin"
            )));
        }
        words.expect_sign(&Token::LParen, "(")?;
        let keys = words.list(key)?;
        if let Some(clause) = ["INCLUDE", "NULLS"].into_iter().find(|clause| words.take(clause)) {
            return Err(unsupported(format!("CREATE INDEX with {clause}")));
        }
        let mut options = if words.take("WITH") { assignments(words)? } else { Vec::new() };
        options.retain(|(option, _)| !STORAGE_OPTIONS.contains(&option.as_str()));
        let mut predicate = None;
        if words.take("WHERE") {
            let start = std::mem::replace(&mut words.at, words.tokens.len());
            predicate = Some(expression(words, start)?);
        }
        Ok(Self { name, if_absent, is_unique, table, using, keys, options, predicate })
    }

    /// Returns the options of our method of that name, if there is one.
    ///
    /// # Errors
    /// If the method does not take them.
    pub fn own_options(&self) -> Result<Option<IndexOptions>, Error> {
        let is_named = |it: &Metric| self.keys.iter().any(|key| key.1 == Some(it.operator_class()));
        let (metric, name) =
            (Metric::ALL.into_iter().find(is_named), self.using.replace("ivfflat", "ivfpq"));
        let method = IndexMethod::named(&name, metric.unwrap_or(Metric::L2));
        if metric.is_some() && method.as_ref().and_then(IndexMethod::metric).is_none() {
            return Err(invalid("a vector operator class needs USING hnsw or USING ivfpq"));
        }
        let mut options = method.map(IndexOptions::of);
        for (option, value) in &self.options {
            let all = options
                .as_mut()
                .ok_or_else(|| invalid(format!("unrecognized index option {option:?}")))?;
            match &mut all.params.method {
                IndexMethod::Fts { language } if option == "language" => language.clone_from(value),
                _ => all
                    .set(setting(option, value)?)
                    .map_err(|fault| invalid(format!("the index {fault}")))?,
            }
        }
        Ok(options)
    }
}

/// Parses the tokens from `start` to the cursor.
fn expression(words: &Cursor<'_>, start: usize) -> Result<Expr, Error> {
    if start == words.at {
        return Err(words.expected("an expression"));
    }
    let parsed = standard::expression(words.tokens[start..words.at].to_vec())?;
    parsed.alias.map_or(Ok(parsed.expr), |extra| {
        Err(invalid(format!("unexpected {extra} in CREATE INDEX")))
    })
}

/// Reads a key with its operator class. A direction is accepted: no index returns sorted rows.
fn key(words: &mut Cursor<'_>) -> Result<(Expr, Option<&'static str>), Error> {
    let start = words.at;
    let mut name = if words.next() == Some(&Token::LParen) { Vec::new() } else { words.name()? };
    words.skip_parentheses()?;
    let column = name.pop().filter(|_| words.at == start + 1).map(Expr::Identifier);
    let value = column.map_or_else(|| expression(words, start), Ok)?;
    // A dump qualifies the classes of an extension.
    if words.take("public") {
        words.expect_sign(&Token::Period, ".")?;
    }
    let mut classes = Metric::ALL.map(Metric::operator_class).into_iter().chain(PLAIN_CLASSES);
    let class = classes.find(|it| words.take(it));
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
    Ok((value, class))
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
