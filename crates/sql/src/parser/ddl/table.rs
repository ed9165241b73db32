//! `CREATE TABLE`, with the clauses that sqlparser lacks: `LIKE` among the columns, `WITH (..)`,
//! `CLUSTER BY` and `TTL` after them, and `WITH [NO] DATA` after a query.

use std::collections::BTreeSet;
use std::mem::discriminant;

use sqlparser::ast::{ColumnOption, CreateTable, Ident};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use alluvium_types::PolicySetting;

use super::layout::LayoutClause;
use super::{catalog, maintenance};
use crate::parser::cursor::Cursor;
use crate::parser::error::{Error, invalid};
use crate::parser::markers::{LIKE, clause_of};
use crate::parser::statement::Statement;
use crate::parser::{standard, tokens};

/// What can be included. Tables here have nothing of the last three.
const OPTIONS: [&str; 9] = [
    "COMMENTS",
    "CONSTRAINTS",
    "DEFAULTS",
    "GENERATED",
    "IDENTITY",
    "INDEXES",
    "COMPRESSION",
    "STATISTICS",
    "STORAGE",
];

/// `CREATE TABLE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParsedTable {
    /// Its standard part.
    pub create: CreateTable,
    pub likes: Vec<Like>,
    /// `None` if it has none of them.
    pub clauses: Option<TableClauses>,
}

/// The clauses after the columns or the query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableClauses {
    pub settings: Vec<PolicySetting>,
    pub bucket: Option<String>,
    pub stream: super::StreamSettings,
    pub layout: Vec<LayoutClause>,
    /// False for `WITH NO DATA`.
    pub has_rows: bool,
}

/// One `LIKE` clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Like {
    /// The number of the table's own columns before it.
    pub position: usize,
    pub source: Vec<Ident>,
    /// The keywords of what it includes.
    pub included: BTreeSet<&'static str>,
}

impl ParsedTable {
    /// Takes the markers of `LIKE` from the columns.
    pub(crate) fn of(mut create: CreateTable) -> Result<Self, Error> {
        let mut likes = Vec::new();
        for column in std::mem::take(&mut create.columns) {
            let clause = match column.options.first().map(|it| &it.option) {
                Some(ColumnOption::Default(value)) if create.query.is_none() => {
                    clause_of(LIKE, value)
                }
                _ => None,
            };
            match clause {
                Some(clause) => likes.push(like(&clause, create.columns.len())?),
                None => create.columns.push(column),
            }
        }
        Ok(Self { create, likes, clauses: None })
    }
}

fn like(clause: &str, position: usize) -> Result<Like, Error> {
    let (tokens, mut included) = (tokens::words(clause)?, BTreeSet::new());
    let words = &mut Cursor::new(&tokens);
    words.expect("LIKE")?;
    let source = words.name()?;
    while let Some(verb) = ["INCLUDING", "EXCLUDING"].into_iter().find(|verb| words.take(verb)) {
        let named = match words.which(words.at, &OPTIONS) {
            Some(option) => vec![option],
            None if words.is(words.at, "ALL") => OPTIONS.to_vec(),
            None => return Err(words.expected("an option of LIKE")),
        };
        words.at += 1;
        included.retain(|it| !named.contains(it));
        included.extend(named.into_iter().filter(|_| verb == "INCLUDING"));
    }
    words.end().map(|()| Like { position, source, included })
}

/// Parses a clone, or a table with [`TableClauses`]. `keyword` is the position of `TABLE`.
pub(crate) fn create(tokens: &[TokenWithSpan], keyword: usize) -> Result<Option<Statement>, Error> {
    if keyword == 1
        && let Some(clone) = catalog::clone(Cursor { tokens, at: 2 })?
    {
        return Ok(Some(Statement::Catalog(clone)));
    }
    let (words, count) = (&mut Cursor { tokens, at: keyword + 1 }, tokens.len());
    let Some(first) = skip_head(words) else { return Ok(None) };
    let (mut settings, mut layout, mut bucket) = (Vec::new(), Vec::<LayoutClause>::new(), None);
    let mut stream = super::StreamSettings::default();
    loop {
        if let Some(clause) = LayoutClause::read(words)? {
            if layout.iter().any(|it| discriminant(it) == discriminant(&clause)) {
                return Err(invalid("CLUSTER BY or TTL is specified more than once"));
            }
            layout.push(clause);
        } else if settings.is_empty()
            && tokens.get(words.at + 1).is_some_and(|it| it.token == Token::LParen)
            && words.take("WITH")
        {
            words.at += 1;
            settings = words.list(|words| match stream.read(words, true)? {
                true => Ok(None),
                false => setting(words, &mut bucket),
            })?;
        } else {
            break;
        }
    }
    let ending = |last: &[&str]| {
        let at = count.checked_sub(last.len()).filter(|at| words.at < *at)?;
        Cursor { tokens, at }.take_all(last).then_some(at)
    };
    let no_data = ending(&["WITH", "NO", "DATA"]);
    let end = no_data.or_else(|| ending(&["WITH", "DATA"])).unwrap_or(count);
    if first == words.at && end == count {
        return Ok(None);
    }
    let rest = [&tokens[..first], &tokens[words.at..end]].concat();
    let Statement::CreateTable(mut table) = standard::statement(rest)? else { return Ok(None) };
    let settings = settings.into_iter().flatten().collect();
    table.clauses =
        Some(TableClauses { settings, bucket, stream, layout, has_rows: no_data.is_none() });
    Ok(Some(Statement::CreateTable(table)))
}

/// Reads an item of `WITH (..)`: a setting, or the bucket.
pub(super) fn setting(
    words: &mut Cursor<'_>,
    bucket: &mut Option<String>,
) -> Result<Option<PolicySetting>, Error> {
    if !words.take("bucket") {
        return maintenance::assignment(words).map(Some);
    }
    words.expect_sign(&Token::Eq, "=")?;
    let Some(Token::SingleQuotedString(name)) = words.next() else {
        return Err(words.expected("the name of a bucket, in single quotes"));
    };
    if bucket.replace(name.clone()).is_some() {
        return Err(invalid("bucket is specified more than once"));
    }
    words.at += 1;
    Ok(None)
}

/// Moves past the name and the columns. Returns the position after them.
fn skip_head(words: &mut Cursor<'_>) -> Option<usize> {
    words.take_all(&["IF", "NOT", "EXISTS"]);
    words.at += 1;
    while words.sign(&Token::Period) {
        words.at += 1;
    }
    words.skip_parentheses().ok().map(|()| words.at)
}
