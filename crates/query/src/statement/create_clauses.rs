//! The clauses of `CREATE TABLE` that the SQL parser lacks: `WITH (..)`, `CLUSTER BY` and `TTL`
//! after the columns, and `WITH [NO] DATA` after a query.

use std::mem::discriminant;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{CreateTable, Statement as SqlStatement};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_types::PolicySetting;

use super::ddl::{Ddl, DdlAction};
use super::layout::LayoutClause;
use super::{Change, maintenance};
use crate::error::{Error, invalid, unsupported};
use crate::parse::cursor::{Cursor, words};
use crate::parse::{offsets, parse_change};
use crate::plan::Planner;
use crate::schemas::is_temporary;
use crate::scope::QueryScope;

/// A `CREATE TABLE` with such clauses.
pub(crate) struct ParsedCreate {
    /// The statement without them.
    statement: Box<CreateTable>,
    settings: Vec<PolicySetting>,
    bucket: Option<String>,
    layout: Vec<LayoutClause>,
    has_rows: bool,
}

impl ParsedCreate {
    /// Parses a statement if it is one of these.
    pub(super) fn read(sql: &str) -> Result<Option<Self>, Error> {
        let tokens = words(sql)?;
        let (words, count) = (&mut Cursor::new(&tokens), tokens.len());
        let Some(first) = skip_head(words) else { return Ok(None) };
        let (mut settings, mut layout) = (Vec::new(), Vec::<LayoutClause>::new());
        let mut bucket = None;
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
                settings = words.list(|words| setting(words, &mut bucket))?;
            } else {
                break;
            }
        }
        let ending = |last: &[&str]| {
            let at = count.checked_sub(last.len()).filter(|at| words.at < *at)?;
            Cursor { tokens: &tokens, at }.take_all(last).then_some(at)
        };
        let no_data = ending(&["WITH", "NO", "DATA"]);
        let end = no_data.or_else(|| ending(&["WITH", "DATA"])).unwrap_or(count);
        if first == words.at && end == count {
            return Ok(None);
        }
        let offset = |at: usize| {
            tokens.get(at).map_or(sql.len(), |it| offsets(sql, std::iter::once(it.span.start))[0])
        };
        let (clauses, end) = (offset(first)..offset(words.at), offset(end));
        // Blanks keep the positions of errors.
        let kept =
            |(at, it): (usize, char)| if clauses.contains(&at) && it != '\n' { ' ' } else { it };
        let rest = String::from_iter(sql.char_indices().take_while(|(at, _)| *at < end).map(kept));
        let SqlStatement::CreateTable(create) = parse_change(&rest)? else { return Ok(None) };
        Ok(Some(Self {
            statement: Box::new(create),
            settings: settings.into_iter().flatten().collect(),
            bucket,
            layout,
            has_rows: no_data.is_none(),
        }))
    }
}

/// Reads an item of `WITH (..)`: a setting, or the bucket.
fn setting(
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

/// Moves past `CREATE TABLE`, the name and the columns. Returns the position after them.
fn skip_head(words: &mut Cursor<'_>) -> Option<usize> {
    words.at = (1..5).find(|at| words.is(0, "CREATE") && words.is(*at, "TABLE"))? + 1;
    words.take_all(&["IF", "NOT", "EXISTS"]);
    words.at += 1;
    while words.sign(&Token::Period) {
        words.at += 1;
    }
    let mut depth = usize::from(words.sign(&Token::LParen));
    while 0 < depth {
        let token = words.next()?;
        depth = depth + usize::from(*token == Token::LParen) - usize::from(*token == Token::RParen);
        words.at += 1;
    }
    Some(words.at)
}

impl Planner {
    pub(super) async fn create_with_clauses(
        &self,
        ParsedCreate { statement, settings, bucket, layout, has_rows }: ParsedCreate,
        within: (&Arc<QueryScope>, usize),
    ) -> Result<Change, Error> {
        let mut definition = self.create(*statement, within).await?;
        if bucket.is_some() && is_temporary(&definition.table.name) {
            return Err(unsupported("a bucket for a temporary table"));
        }
        (definition.settings, definition.bucket) = (settings, bucket);
        for clause in layout {
            check_permanent(&definition.table.name)?;
            definition.properties.push(clause.resolve(&definition.table.schema)?);
        }
        if has_rows {
            return Ok(definition.into_change());
        }
        definition.rows = None;
        let actions = vec![DdlAction::CreateTable(definition)];
        Ok(Change::Define(Ddl { statement: "CREATE TABLE AS", actions }))
    }
}

pub(super) fn check_permanent(table: &str) -> Result<(), Error> {
    match is_temporary(table) {
        true => Err(unsupported("CLUSTER BY or TTL on a temporary table")),
        false => Ok(()),
    }
}
