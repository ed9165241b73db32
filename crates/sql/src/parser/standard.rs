//! The standard grammar: sqlparser, with the token passes before it and the checks after it.

use sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use sqlparser::ast::{self, ExprWithAlias, ObjectType};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::cursor::Cursor;
use super::ddl::ParsedTable;
use super::error::{Error, invalid, syntax, unsupported};
use super::limits::with_stack;
use super::statement::{Explain, ParsedDrop, ParsedQuery, Statement};
use super::tokens::{end_of, keyword, tokenize, words};
use super::{as_of, backtracking, keywords, limits, page_ranges, passwords, synonyms, writes};
use crate::syntax::sources::Sources;
use crate::syntax::version::MARKER;
use crate::syntax::walk::WalkMut as _;
use crate::syntax::{Relation, is_write, normalized};

/// The nesting at which sqlparser stops.
const RECURSION_MAX: usize = 50;

/// Parses tokens without whitespace as one statement.
pub(super) fn statement(tokens: Vec<TokenWithSpan>) -> Result<Statement, Error> {
    let ParsedQuery { explain, mut body } = tree(tokens)?;
    if explain.is_none()
        && let Some(create) = selected_into(&mut body)
    {
        return Ok(Statement::CreateTable(Box::new(ParsedTable::of(create)?)));
    }
    Ok(match body {
        _ if explain.is_none() && is_write(&body) => Statement::Write(Box::new(body)),
        _ if is_write(&body) || is_query(&body) => {
            Statement::Query(Box::new(ParsedQuery { explain, body }))
        }
        _ if explain.is_some() => return Err(Error::NotAQuery { statement: "EXPLAIN".to_owned() }),
        ast::Statement::CreateTable(create) => {
            Statement::CreateTable(Box::new(ParsedTable::of(create)?))
        }
        ast::Statement::AlterTable(alter) => Statement::AlterTable(Box::new(alter)),
        ast::Statement::Drop {
            object_type: kind @ (ObjectType::Table | ObjectType::View),
            if_exists,
            names,
            purge,
            cascade,
            ..
        } => {
            let is_view = kind == ObjectType::View;
            Statement::Drop(ParsedDrop { names, is_view, if_exists, purge, cascade })
        }
        other => return Err(refusal(&other.to_string())),
    })
}

/// Returns the `CREATE TABLE AS` that a `SELECT INTO` stands for.
fn selected_into(statement: &mut ast::Statement) -> Option<ast::CreateTable> {
    let ast::Statement::Query(query) = statement else { return None };
    let mut first = query.body.as_mut();
    while let ast::SetExpr::SetOperation { left, .. } = first {
        first = left;
    }
    let ast::SetExpr::Select(select) = first else { return None };
    let ast::SelectInto { mut name, temporary, .. } = select.into.take()?;
    for part in &mut name.0 {
        if let ast::ObjectNamePart::Identifier(part) = part {
            part.value = normalized(part);
        }
    }
    Some(CreateTableBuilder::new(name).temporary(temporary).query(Some(query.clone())).build())
}

/// Unquoted names in `CREATE` are folded to lowercase.
fn tree(tokens: Vec<TokenWithSpan>) -> Result<ParsedQuery, Error> {
    let (verb, mut tokens) = (tokens.first().and_then(keyword), as_of::mark(tokens)?);
    keywords::demote(&mut tokens);
    writes::adapt(&mut tokens);
    let (mut versioned, mut has_ctid) = (Vec::new(), false);
    for token in &mut tokens {
        let Token::Word(word) = &mut token.token else { continue };
        has_ctid |= word.value.eq_ignore_ascii_case("ctid");
        if word.value.contains(MARKER) {
            versioned.push(token.span.start);
        } else if verb == Some(Keyword::CREATE) && word.quote_style.is_none() {
            word.value = word.value.to_lowercase();
        }
    }
    let has_similar = tokens.iter().any(|it| keyword(it) == Some(Keyword::SIMILAR));
    let mut tree = single(unqualify_calls(tokens))?;
    let statement = &mut tree.body;
    limits::check(statement)?;
    if has_similar {
        statement.walk_all(&mut super::unsupported::ExplicitEscapes);
    }
    if has_ctid {
        statement.walk_all(&mut page_ranges::PageRanges);
    }
    super::unsupported::check(statement)?;
    if !versioned.is_empty() && verb != Some(Keyword::DROP) {
        check_versions(&versioned, &Sources::of(statement).named)?;
    }
    Ok(tree)
}

/// Refuses an index that belongs to no table: behind an alias, it would be ignored.
fn check_versions(versioned: &[Location], tables: &[Relation]) -> Result<(), Error> {
    let stray =
        versioned.iter().find(|place| tables.iter().all(|table| table.location() != **place));
    stray.map_or(Ok(()), |&Location { line, column }| {
        let message = "AS OF must follow the table name, before its alias".to_owned();
        Err(Error::Syntax { message, line, column })
    })
}

/// Parses the stored text of a view.
///
/// # Errors
/// If it is not one query.
pub fn stored_query(text: &str) -> Result<Box<ast::Query>, Error> {
    let tokens = tokenize(text)?;
    with_stack(tokens.len(), || match single(tokens)? {
        ParsedQuery { explain: None, body: ast::Statement::Query(query) } => Ok(query),
        _ => Err(invalid("a view must be a query")),
    })
}

/// Parses a text as one expression over the columns of a table.
///
/// # Errors
/// A syntax error, or an exceeded limit.
pub fn parse_predicate(text: &str) -> Result<ExprWithAlias, Error> {
    expression(tokenize(text)?)
}

pub(super) fn expression(tokens: Vec<TokenWithSpan>) -> Result<ExprWithAlias, Error> {
    let tokens = unqualify_calls(tokens);
    let end = end_of(&tokens);
    with_stack(tokens.len(), || {
        let parsed = synonyms::parse(tokens, |tokens| {
            let mut parser = parser(tokens);
            let parsed = parser.parse_expr_with_alias()?;
            match parser.peek_token() {
                end if end.token == Token::EOF => Ok(parsed),
                found => parser.expected("end of expression", found),
            }
        });
        let parsed = parsed.map_err(|error| syntax(error, end))?;
        limits::check(&parsed.expr).map(|()| parsed)
    })
}

/// Parses a name that is given as a string: `t`, `public.t` or `"T"`.
///
/// # Errors
/// [`Error::Syntax`].
pub fn parse_name(text: &str) -> Result<Relation, Error> {
    relation(&words(text)?)
}

/// As [`parse_name`], for a table that may have a version: `t AS OF 7`.
///
/// # Errors
/// [`Error::Syntax`] or [`Error::InvalidVersion`].
pub fn table_name(text: &str) -> Result<Relation, Error> {
    relation(&as_of::mark(tokenize(text)?)?)
}

fn relation(tokens: &[TokenWithSpan]) -> Result<Relation, Error> {
    let mut words = Cursor::new(tokens);
    let relation = Relation { parts: words.name()? };
    words.end().map(|()| relation)
}

pub(super) fn parser(tokens: Vec<TokenWithSpan>) -> Parser<'static> {
    Parser::new(backtracking::bounded_dialect(tokens.len()))
        .with_tokens_with_locations(tokens)
        .with_recursion_limit(RECURSION_MAX)
}

/// Parses tokens as exactly one statement.
fn single(tokens: Vec<TokenWithSpan>) -> Result<ParsedQuery, Error> {
    passwords::check(&tokens)?;
    let end = end_of(&tokens);
    let statements = synonyms::parse(tokens, |it| statements(&mut parser(it)));
    match <[_; 1]>::try_from(statements.map_err(|error| syntax(error, end))?) {
        Ok([only]) => Ok(only),
        Err(all) => Err(Error::StatementCount { count: all.len() }),
    }
}

fn statements(parser: &mut Parser<'_>) -> Result<Vec<ParsedQuery>, ParserError> {
    let mut all = Vec::new();
    loop {
        let mut is_separated = all.is_empty();
        while parser.consume_token(&Token::SemiColon) {
            is_separated = true;
        }
        match parser.peek_token() {
            end if end.token == Token::EOF => return Ok(all),
            found if !is_separated => return parser.expected("end of statement", found),
            _ => {}
        }
        let explain =
            parser.parse_keyword(Keyword::EXPLAIN).then(|| explain(parser)).transpose()?;
        all.push(ParsedQuery { explain, body: parser.parse_statement()? });
    }
}

/// Reads the options that follow `EXPLAIN`.
fn explain(parser: &mut Parser<'_>) -> Result<Explain, ParserError> {
    let analyze = parser.parse_keyword(Keyword::ANALYZE);
    let verbose = parser.parse_keyword(Keyword::VERBOSE);
    let format = match parser.parse_keyword(Keyword::FORMAT).then(|| parser.next_token()) {
        None => None,
        Some(TokenWithSpan { token: Token::Word(word), .. }) => Some(word.value),
        Some(TokenWithSpan { token: Token::SingleQuotedString(name), .. }) => Some(name),
        Some(found) => return parser.expected("an explain format such as TREE", found),
    };
    Ok(Explain { analyze, verbose, format })
}

fn is_query(statement: &ast::Statement) -> bool {
    matches!(
        statement,
        ast::Statement::Query(_)
            | ast::Statement::Explain { .. }
            | ast::Statement::ExplainTable { .. }
            | ast::Statement::ShowTables { .. }
            | ast::Statement::ShowColumns { .. }
            | ast::Statement::ShowFunctions { .. }
            | ast::Statement::ShowVariable { .. }
            | ast::Statement::ShowVariables { .. }
    )
}

/// Refuses a statement by its verb; DDL also by any modifiers, and the type of its object.
fn refusal(sql: &str) -> Error {
    const MODIFIERS: &str = "OR REPLACE ALTER GLOBAL LOCAL TEMP TEMPORARY UNLOGGED MATERIALIZED \
                             RECURSIVE UNIQUE CONSTRAINT EXTERNAL FOREIGN VIRTUAL SECURE PERSISTENT";
    let is_modifier = |word: &&str| MODIFIERS.split(' ').any(|modifier| modifier == *word);
    let modifiers = sql.split_whitespace().skip(1).take_while(is_modifier).count();
    match sql.split_whitespace().next().unwrap_or_default() {
        "CREATE" | "ALTER" | "DROP" => {
            unsupported(sql.split_whitespace().take(modifiers + 2).collect::<Vec<_>>().join(" "))
        }
        verb => Error::NotAQuery { statement: verb.to_uppercase() },
    }
}

/// Removes the schema from each call of a built-in function, as in `pg_catalog.unnest(..)`.
///
/// DataFusion knows functions by their bare names, and some have a grammar of their own.
fn unqualify_calls(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_built_in = |schema: &str| {
        ["pg_catalog", "information_schema"].iter().any(|it| it.eq_ignore_ascii_case(schema))
    };
    // The table of a write is followed by its columns.
    let precedes_table = |token: &TokenWithSpan| {
        matches!(keyword(token), Some(Keyword::INTO | Keyword::TABLE | Keyword::EXISTS))
    };
    let mut kept: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if token.token == Token::LParen
            && let Some(at) = kept.iter().rposition(|it| !matches!(it.token, Token::Whitespace(_)))
            && let [before @ .., schema, dot, _name] = &kept[..=at]
            && !before.last().is_some_and(precedes_table)
            && dot.token == Token::Period
            && matches!(&schema.token, Token::Word(word) if is_built_in(&word.value))
        {
            kept.drain(at - 2..at);
        }
        kept.push(token);
    }
    kept
}
