//! `CREATE INDEX`. A definition that PostgreSQL has and no method here can serve is only recorded.

#![expect(clippy::wildcard_enum_match_arm, reason = "few expressions and methods are special")]

use datafusion::sql::sqlparser::ast::{DataType as SqlType, Expr, Ident};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_state_machine::catalog;
use alluvium_text_search::{Configuration, DEFAULT_CONFIGURATION, TSVECTOR};
use alluvium_types::{
    Constraint, ConstraintKind, DataType, IndexMethod, IndexOptions, Metric, NewIndex, Object,
    POSTGRESQL_METHODS,
};

use super::{IndexStatement, assignments, setting};
use crate::error::{Error, invalid, unsupported};
use crate::parse::calls::arguments;
use crate::parse::cursor::Cursor;
use crate::parse::{normalized, offsets, parse_predicate};
use crate::plan::Planner;
use crate::plan::formula::compile;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::statement::ddl::Ddl;
use crate::statement::{Change, checks, constraints, spelled};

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

#[derive(Debug)]
pub(crate) struct ParsedCreate {
    name: Option<String>,
    if_absent: bool,
    is_unique: bool,
    table: Vec<Ident>,
    using: String,
    /// Each with its operator class.
    keys: Vec<(Expr, Option<&'static str>)>,
    options: Vec<(String, String)>,
    predicate: Option<Expr>,
}

/// Parses the tokens from `start` to the cursor.
fn expression(sql: &str, words: &Cursor<'_>, start: usize) -> Result<Expr, Error> {
    let own = &words.tokens[start..words.at];
    let (first, last) =
        own.first().zip(own.last()).ok_or_else(|| words.expected("an expression"))?;
    let ends = offsets(sql, [first.span.start, last.span.end].into_iter());
    let parsed = parse_predicate(&sql[ends[0]..ends[1]])?;
    parsed.alias.map_or(Ok(parsed.expr), |extra| {
        Err(invalid(format!("unexpected {extra} in CREATE INDEX")))
    })
}

/// Reads a key with its operator class. A direction is accepted: no index returns sorted rows.
fn key(sql: &str, words: &mut Cursor<'_>) -> Result<(Expr, Option<&'static str>), Error> {
    let start = words.at;
    let mut name = if words.next() == Some(&Token::LParen) { Vec::new() } else { words.name()? };
    let mut depth = usize::from(words.sign(&Token::LParen));
    while 0 < depth {
        let token = words.next().ok_or_else(|| words.expected(")"))?;
        depth = depth + usize::from(*token == Token::LParen) - usize::from(*token == Token::RParen);
        words.at += 1;
    }
    let column = name.pop().filter(|_| words.at == start + 1).map(Expr::Identifier);
    let value = column.map_or_else(|| expression(sql, words, start), Ok)?;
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

/// Removes parentheses, and the casts that PostgreSQL prints in a call of `to_tsvector`.
fn bare(value: &Expr) -> &Expr {
    match value {
        Expr::Nested(inner) | Expr::Cast { expr: inner, data_type: SqlType::Text, .. } => {
            bare(inner)
        }
        Expr::Cast { expr, data_type, .. }
            if data_type.to_string().eq_ignore_ascii_case("regconfig") =>
        {
            bare(expr)
        }
        _ => value,
    }
}

/// Returns the column of a GIN key, and the language if it is in a call of `to_tsvector`.
fn document(key: &Expr) -> Option<(Ident, Option<String>)> {
    let call = match key {
        Expr::Identifier(column) => return Some((column.clone(), None)),
        Expr::Nested(inner) => return document(inner),
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("to_tsvector") => call,
        _ => return None,
    };
    match Vec::from_iter(arguments(call)?.iter().map(bare))[..] {
        [Expr::Identifier(column)] => {
            Some((column.clone(), Some(DEFAULT_CONFIGURATION.to_owned())))
        }
        [Expr::Value(name), Expr::Identifier(column)] => {
            Some((column.clone(), Some(name.clone().into_string()?)))
        }
        _ => None,
    }
}

/// A method, and the columns as the table spells them.
type Choice = (IndexMethod, Vec<String>);

impl ParsedCreate {
    /// Reads what follows `CREATE INDEX`.
    pub(super) fn read(sql: &str, words: &mut Cursor<'_>, is_unique: bool) -> Result<Self, Error> {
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
        let keys = words.list(|words| key(sql, words))?;
        if let Some(clause) = ["INCLUDE", "NULLS"].into_iter().find(|clause| words.take(clause)) {
            return Err(unsupported(format!("CREATE INDEX with {clause}")));
        }
        let mut options = if words.take("WITH") { assignments(words)? } else { Vec::new() };
        options.retain(|(option, _)| !STORAGE_OPTIONS.contains(&option.as_str()));
        let mut predicate = None;
        if words.take("WHERE") {
            let start = std::mem::replace(&mut words.at, words.tokens.len());
            predicate = Some(expression(sql, words, start)?);
        }
        Ok(Self { name, if_absent, is_unique, table, using, keys, options, predicate })
    }

    /// Returns the options of our method of that name, if there is one.
    fn own_options(&self) -> Result<Option<IndexOptions>, Error> {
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

    /// Returns its columns, unless it has an expression or a condition.
    fn plain_columns(&self, table: &DatasetAt) -> Result<Option<Vec<String>>, Error> {
        let column = |key: &(Expr, _)| match (&key.0, &self.predicate) {
            (Expr::Identifier(name), None) => spelled(&table.arrow, name).map(Some),
            _ => Ok(None),
        };
        self.keys.iter().map(column).collect()
    }

    fn as_text_index(
        &self,
        table: &DatasetAt,
        scope: &QueryScope,
    ) -> Result<Option<Choice>, Error> {
        let ("gin" | "gist", [(key, _)], None) = (&*self.using, &self.keys[..], &self.predicate)
        else {
            return Ok(None);
        };
        let Some((column, language)) = document(key) else { return Ok(None) };
        let column = spelled(&table.arrow, &column)?;
        let language =
            language.map(|name| Configuration::named(&name).map(|it| it.name().to_owned()));
        let language =
            language.transpose().map_err(|it| Error::refused(it.sqlstate(), it.to_string()))?;
        let declared =
            catalog::declared_types(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?;
        let is_text = table.schema.field(&column).is_some_and(|it| it.data_type == DataType::Utf8);
        let fits =
            is_text && language.is_none() == declared.get(&column).is_some_and(|it| it == TSVECTOR);
        if is_text && !fits {
            let what =
                "needs a tsvector, or to_tsvector of a text; or use btree, hnsw, ivfpq or fts";
            return Err(Error::refused(
                "42704",
                format!("{} on column {column:?} {what}", self.using),
            ));
        }
        Ok(fits.then(|| (IndexMethod::Gin { language }, vec![column])))
    }
}

impl Planner {
    pub(super) fn create_index(
        &self,
        parsed: ParsedCreate,
        scope: &QueryScope,
    ) -> Result<Change, Error> {
        let (own, table) =
            (parsed.own_options()?, self.dataset(&parsed.table.clone().into(), scope)?);
        if parsed.is_unique && parsed.using != "btree" {
            return Err(invalid("a unique index must be a B-tree"));
        }
        let (options, columns) = match own.zip(parsed.plain_columns(&table)?) {
            Some(plain) => plain,
            None if parsed.is_unique || !POSTGRESQL_METHODS.contains(&&*parsed.using) => {
                let kind = if parsed.is_unique { "a unique index" } else { &parsed.using };
                return Err(unsupported(format!(
                    "{kind} on an expression or with WHERE; index a generated column"
                )));
            }
            None => {
                let text = parsed.as_text_index(&table, scope)?;
                let (method, columns) =
                    text.map_or_else(|| self.unused_index(&parsed, &table, scope), Ok)?;
                (IndexOptions::of(method), columns)
            }
        };
        let ParsedCreate { name, if_absent, is_unique, .. } = parsed;
        if !is_unique {
            let (table, index) =
                (table.name().to_owned(), NewIndex { name, columns, options, if_absent });
            return Ok(Change::Index(IndexStatement::Create { table, index }));
        }
        let unique =
            Constraint::new(String::new(), columns, ConstraintKind::Unique { is_index: true });
        let actions = match constraints::adding((&table, scope), unique, name) {
            Err(Error::Refused { .. }) if if_absent => Vec::new(),
            action => vec![action?],
        };
        Ok(Change::Define(Ddl { statement: "CREATE INDEX", actions }))
    }

    /// Checks the expressions of an index that no query will use.
    fn unused_index(
        &self,
        parsed: &ParsedCreate,
        table: &DatasetAt,
        scope: &QueryScope,
    ) -> Result<Choice, Error> {
        let declared =
            catalog::declared_types(scope.sources.view.as_ref(), &Object::Dataset(table.key()))?;
        let mut columns = Vec::new();
        let mut store = |value: &Expr| {
            let sql = checks::stored((table, scope), value.clone(), &mut columns)?;
            compile(self.session.bare(), (&sql, &columns), table.schema.clone(), &declared)
                .map(|_| sql)
        };
        let keys =
            parsed.keys.iter().map(|(key, class)| Ok((store(key)?, class.map(str::to_owned))));
        let keys = keys.collect::<Result<_, Error>>()?;
        let predicate = parsed.predicate.as_ref().map(store).transpose()?;
        Ok((IndexMethod::Unused { method: parsed.using.clone(), keys, predicate }, columns))
    }
}
