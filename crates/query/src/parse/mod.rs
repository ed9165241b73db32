//! Parsing: from SQL text to one statement, with every name as the catalog spells it.
//!
//! Text is searched only by tokens, because only the tokenizer knows strings and comments.
//!
//! Invariant INV-Q1: names are folded here and nowhere else: an exact match wins, else the only one
//! that differs in case; a quoted name matches exactly.

use std::ops::ControlFlow;

use datafusion::sql::parser::{DFParser, DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::{
    ExprWithAlias, Ident, ObjectName, Query, Statement as SqlStatement, TableAlias, TableFactor,
    Visit, Visitor, VisitorMut,
};
use datafusion::sql::sqlparser::dialect::PostgreSqlDialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, TokenWithSpan, Tokenizer};

use alluvium_types::LogIndex;

use crate::error::Error;
use cursor::Cursor;
use identifiers::unqualify_calls;
use sources::Sources;
pub(crate) use syntax_error::syntax;
use walk::{Walk as _, WalkMut as _};

pub(crate) mod as_of;
pub(crate) mod calls;
pub(crate) mod cursor;
pub(crate) mod identifiers;
mod kind;
mod limits;
pub(crate) mod parameters;
mod passwords;
pub(crate) mod precedence;
pub(crate) mod relation;
mod sources;
mod synonyms;
mod syntax_error;
pub(crate) mod table_calls;
pub(crate) mod unsupported;
pub(crate) mod walk;

pub(crate) use alluvium_functions::quoted_if_needed;
pub(crate) use as_of::{Version, VersionedName, split_version, unmark_versions};
pub(crate) use identifiers::{Names, normalized, quoted};
pub use kind::is_change;
pub(crate) use kind::is_pin;
pub(crate) use limits::check_bytes;
pub(crate) use passwords::{may_contain_password, without_found};
pub(crate) use relation::{CATALOG, MAIN, Relation, SYSTEM, is_main};

/// The dialect of every statement: what psql and its friends send.
pub(crate) const DIALECT: PostgreSqlDialect = PostgreSqlDialect {};

/// pgvector's operator for the L1 distance.
const L1_DISTANCE: &str = "<+>";

/// A statement's tokens before its names are resolved.
pub struct Parsed {
    tokens: Vec<TokenWithSpan>,
    /// The tables that it reads, as written.
    pub relations: Vec<Relation>,
}

impl Parsed {
    /// Parses `sql` far enough to know its tables.
    pub fn new(sql: &str) -> Result<Self, Error> {
        Self::of_tokens(tokenize(sql)?)
    }

    /// Parses tokens far enough to know their tables.
    pub(crate) fn of_tokens(tokens: Vec<TokenWithSpan>) -> Result<Self, Error> {
        let tokens = as_of::mark(tokens)?;
        let statement = check_reads_only(parse_single(tokens.clone())?)?;
        limits::check(sql_statement(&statement)?)?;
        unsupported::check(sql_statement(&statement)?)?;
        let Sources { named, tables: relations, .. } = Sources::of(sql_statement(&statement)?);
        check_versions(&tokens, &named)?;
        Ok(Self { tokens, relations })
    }

    /// Parses a statement of any kind, to describe its parameters and its result.
    pub(crate) fn of_any_kind(sql: &str) -> Result<Self, Error> {
        let mut tokens = as_of::mark(tokenize(sql)?)?;
        name_target(&mut tokens);
        let statement = parse_single(tokens.clone())?;
        limits::check(sql_statement(&statement)?)?;
        // What a statement creates does not exist yet.
        let relations = match first_keyword(&tokens) {
            Some(Keyword::CREATE) => Vec::new(),
            _ => Sources::of(sql_statement(&statement)?).tables,
        };
        Ok(Self { tokens, relations })
    }

    /// Returns the statement with every name folded by `names`.
    pub fn resolve(self, names: &Names) -> Result<Statement, Error> {
        let mut statement = parse_single(names.fold(unqualify_calls(self.tokens)))?;
        let inner = sql_statement_mut(&mut statement)?;
        inner.walk_all(&mut NameSchemas { names, names_main: false });
        inner.walk_all(&mut NameVersions);
        Ok(statement)
    }
}

/// Parses DML or DDL in the standard grammar. Unquoted names in `CREATE` are folded to lowercase.
pub(crate) fn parse_change(sql: &str) -> Result<SqlStatement, Error> {
    let mut tokens = as_of::mark(tokenize(sql)?)?;
    name_target(&mut tokens);
    tokens.iter_mut().try_for_each(keep_printable)?;
    let tokens = match first_keyword(&tokens) {
        Some(Keyword::CREATE) => Names::default().fold(tokens),
        _ => tokens,
    };
    match parse_single(tokens)? {
        Statement::Statement(mut statement) => {
            limits::check(statement.as_ref())?;
            unsupported::check(statement.as_ref())?;
            precedence::separate_signs(statement.as_mut());
            Ok(*statement)
        }
        other @ (Statement::Explain(_)
        | Statement::CreateExternalTable(_)
        | Statement::CopyTo(_)
        | Statement::Reset(_)) => Err(refused(&other)),
    }
}

/// Makes a token one that is the same when the parsed statement is printed and parsed again: the printer takes two quotes in
/// a text for one that is escaped.
#[expect(clippy::wildcard_enum_match_arm, reason = "any other token is printed")]
pub(crate) fn keep_printable(token: &mut TokenWithSpan) -> Result<(), Error> {
    let refused = |what: &str| Err(Error::NotSupported { what: what.to_owned() });
    if let Token::Word(word) = &token.token {
        return match word.quote_style.is_some() && word.value.contains('"') {
            true => refused("a double quote within an identifier in DML or DDL"),
            false => Ok(()),
        };
    }
    // Most tokens of a long INSERT are of these kinds, and printing them would double its cost.
    let has_marker = match &token.token {
        Token::Number(..) | Token::Comma | Token::LParen | Token::RParen => false,
        Token::SingleQuotedString(text) => text.contains(as_of::MARKER),
        other => other.to_string().contains(as_of::MARKER),
    };
    if has_marker {
        return refused("the character U+0001 in DML or DDL");
    }
    if let Token::SingleQuotedString(text) | Token::NationalStringLiteral(text) = &mut token.token
        && text.contains('\'')
    {
        *text = text.replace('\'', "''");
    }
    Ok(())
}

/// `INSERT INTO local` and `INSERT INTO directory` name a table, whatever they say to other databases.
fn name_target(tokens: &mut [TokenWithSpan]) {
    let mut solid = tokens.iter_mut().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    let begins = |token: Option<&mut TokenWithSpan>, word| {
        token.is_some_and(|token| keyword(token) == Some(word))
    };
    if begins(solid.next(), Keyword::INSERT)
        && begins(solid.next(), Keyword::INTO)
        && let Some(TokenWithSpan { token: Token::Word(word), .. }) = solid.next()
        && matches!(word.keyword, Keyword::LOCAL | Keyword::DIRECTORY)
    {
        word.keyword = Keyword::NoKeyword;
    }
}

/// Refuses an index that belongs to no table: behind an alias, it would be passed over.
fn check_versions(tokens: &[TokenWithSpan], tables: &[Relation]) -> Result<(), Error> {
    let is_table = |place: Location| tables.iter().any(|table| table.location() == place);
    let is_stray = |token: &&TokenWithSpan| {
        matches!(&token.token, Token::Word(word) if split_version(&word.value).version.is_some())
            && !is_table(token.span.start)
    };
    tokens.iter().find(is_stray).map_or(Ok(()), |token| {
        let Location { line, column } = token.span.start;
        let message = "AS OF must follow the table name, before its alias".to_owned();
        Err(Error::Syntax { message, line, column })
    })
}

pub(crate) fn first_keyword(tokens: &[TokenWithSpan]) -> Option<Keyword> {
    let mut tokens = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    tokens.next().and_then(keyword)
}

/// Parses an expression over one dataset's columns; the whole text must be used.
pub(crate) fn parse_predicate(text: &str, names: &Names) -> Result<ExprWithAlias, Error> {
    let tokens = names.fold(unqualify_calls(tokenize(text)?));
    let end = end_of(&tokens);
    let parsed = synonyms::parse(tokens, |it| parser(it)?.parse_into_expr());
    let parsed = parsed.map_err(|error| syntax(error, end))?;
    limits::check(&parsed.expr)?;

    Ok(parsed)
}

/// Checks that a text is one expression, so that it can stand in parentheses in a query.
///
/// # Errors
/// If it is not, or has a subquery.
pub fn check_condition(text: &str) -> Result<(), Error> {
    let parsed = parse_predicate(text, &Names::default())?;
    match parsed.alias.is_some() || has_subquery(&parsed.expr) {
        true => Err(crate::error::invalid("a filter must be one condition without subqueries")),
        false => Ok(()),
    }
}

/// Parses a table name that is given as a string: `t`, `public."T"` or `t AS OF 7`.
pub(crate) fn table_name(text: &str) -> Result<Relation, Error> {
    let tokens = as_of::mark(tokenize(text)?)?;
    let mut words = Cursor::new(&tokens);
    let relation = Relation { parts: words.name()? };
    words.end().map(|()| relation)
}

/// Splits a text into tokens, within the limits of a statement.
pub fn tokenize(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    check_bytes(text)?;
    let tokens = tokens_of(text)?;
    limits::check_tokens(&tokens)?;
    Ok(tokens)
}

/// Returns the tokens of a text that may hold several statements, each of which is checked when it is parsed.
pub(crate) fn tokens_of(text: &str) -> Result<Vec<TokenWithSpan>, Error> {
    let mut tokenizer = Tokenizer::new(&DIALECT, text);
    let tokens = tokenizer.tokenize_with_location().map_err(|error| Error::Syntax {
        message: error.message,
        line: error.location.line,
        column: error.location.column,
    })?;
    Ok(if text.contains(L1_DISTANCE) { join_l1_operators(tokens) } else { tokens })
}

/// Makes one token of each `<+>`, which the tokenizer splits into three.
fn join_l1_operators(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut joined: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        match joined.as_mut_slice() {
            [.., first, second]
                if [&first.token, &second.token, &token.token]
                    == [&Token::Lt, &Token::Plus, &Token::Gt] =>
            {
                first.token = Token::CustomBinaryOperator(L1_DISTANCE.to_owned());
                first.span.end = token.span.end;
                joined.pop();
            }
            _ => joined.push(token),
        }
    }
    joined
}

/// Says whether an expression asks another question. Planned alone it knows no tables to ask.
pub(crate) fn has_subquery(expr: &impl Visit) -> bool {
    struct Stop;
    impl Visitor for Stop {
        type Break = ();

        fn pre_visit_query(&mut self, _query: &Query) -> ControlFlow<()> {
            ControlFlow::Break(())
        }
    }
    expr.walk(&mut Stop).is_break()
}

/// Parses tokens as exactly one statement.
pub fn parse_single(tokens: Vec<TokenWithSpan>) -> Result<Statement, Error> {
    passwords::check(&tokens)?;
    let end = end_of(&tokens);
    let statements = synonyms::parse(tokens, |it| parser(it)?.parse_statements());
    let mut statements = statements.map_err(|error| syntax(error, end))?;
    let count = statements.len();
    match (statements.pop_front(), count) {
        (Some(statement), 1) => Ok(statement),
        (Some(_) | None, count) => Err(Error::StatementCount { count }),
    }
}

fn parser(tokens: Vec<TokenWithSpan>) -> datafusion::error::Result<DFParser<'static>> {
    DFParserBuilder::new(tokens).with_dialect(&DIALECT).build()
}

fn end_of(tokens: &[TokenWithSpan]) -> Location {
    tokens.last().map_or(Location::new(1, 1), |token| token.span.end)
}

/// Refuses everything but queries. The binder checks what a query contains.
fn check_reads_only(statement: Statement) -> Result<Statement, Error> {
    if is_query(sql_statement(&statement)?) { Ok(statement) } else { Err(refused(&statement)) }
}

/// Returns the statement itself, or the one that is explained.
fn sql_statement(statement: &Statement) -> Result<&SqlStatement, Error> {
    match statement {
        Statement::Statement(inner) => Ok(inner),
        Statement::Explain(explain) => sql_statement(&explain.statement),
        Statement::CreateExternalTable(_) | Statement::CopyTo(_) | Statement::Reset(_) => {
            Err(refused(statement))
        }
    }
}

/// Says whether a statement asks how another one is answered.
pub(crate) fn is_explained(statement: &Statement) -> bool {
    match statement {
        Statement::Explain(_) => true,
        Statement::Statement(inner) => matches!(**inner, SqlStatement::Explain { .. }),
        Statement::CreateExternalTable(_) | Statement::CopyTo(_) | Statement::Reset(_) => false,
    }
}

/// Returns the SQL statement within a DataFusion statement.
pub fn sql_statement_mut(statement: &mut Statement) -> Result<&mut SqlStatement, Error> {
    match statement {
        Statement::Statement(inner) => Ok(inner),
        Statement::Explain(explain) => sql_statement_mut(&mut explain.statement),
        Statement::CreateExternalTable(_) | Statement::CopyTo(_) | Statement::Reset(_) => {
            Err(refused(statement))
        }
    }
}

pub(crate) fn query_of_view(statement: &mut Statement) -> Result<&mut Query, Error> {
    let SqlStatement::Query(query) = sql_statement_mut(statement)? else {
        return Err(crate::error::invalid("a view must be a query"));
    };
    Ok(query)
}

fn is_query(statement: &SqlStatement) -> bool {
    matches!(
        statement,
        SqlStatement::Query(_)
            | SqlStatement::Explain { .. }
            | SqlStatement::ExplainTable { .. }
            | SqlStatement::ShowTables { .. }
            | SqlStatement::ShowColumns { .. }
            | SqlStatement::ShowFunctions { .. }
            | SqlStatement::ShowVariable { .. }
            | SqlStatement::ShowVariables { .. }
    )
}

pub(crate) fn refused(statement: &Statement) -> Error {
    let text = statement.to_string();
    let first = match statement {
        Statement::CreateExternalTable(_) => "CREATE EXTERNAL TABLE",
        Statement::Statement(_)
        | Statement::Explain(_)
        | Statement::CopyTo(_)
        | Statement::Reset(_) => text.split_whitespace().next().unwrap_or("an empty statement"),
    };
    Error::NotAQuery { statement: first.to_uppercase() }
}

/// Qualifies each table with the schema in which it was found, and removes its database.
pub(crate) struct NameSchemas<'a> {
    pub(crate) names: &'a Names,
    /// Whether `public` is added too.
    pub(crate) names_main: bool,
}

impl VisitorMut for NameSchemas<'_> {
    type Break = ();

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        if let Some(last) = name.0.last().and_then(|part| part.as_ident())
            && let Some(schema) = self.names.schema_at(last.span.start)
            && (self.names_main || schema != MAIN || 2 < name.0.len())
        {
            *name = ObjectName::from(vec![Ident::with_quote('"', schema), last.clone()]);
        }
        ControlFlow::Continue(())
    }
}

/// Gives tables with a version their plain name as alias, so that `t AS OF 5` is still called `t`.
struct NameVersions;

impl VisitorMut for NameVersions {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias: alias @ None, .. } = factor {
            let last = name.0.last().and_then(|part| part.as_ident());
            let versioned = last.map(|part| split_version(&part.value));
            if let Some(VersionedName { name, version: Some(_) }) = versioned {
                let name = Ident::with_quote('"', name);
                *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            }
        }
        ControlFlow::Continue(())
    }
}

/// The token as an unquoted keyword.
fn keyword(token: &TokenWithSpan) -> Option<Keyword> {
    let Token::Word(word) = &token.token else { return None };
    word.quote_style.is_none().then_some(word.keyword)
}

/// The index of a version, once it is checked to be one.
fn parse_index(text: &str) -> Option<LogIndex> {
    text.parse().ok().map(LogIndex)
}

/// Returns where in a text places are that the tokenizer names by line and column. They must ascend.
pub(crate) fn offsets(text: &str, places: impl Iterator<Item = Location>) -> Vec<usize> {
    let mut places = places.peekable();
    let mut found = Vec::new();
    let mut at = Location::new(1, 1);
    for (offset, letter) in text.char_indices() {
        while places.next_if(|place| *place == at).is_some() {
            found.push(offset);
        }
        at = match letter {
            '\n' => Location::new(at.line + 1, 1),
            _ => Location::new(at.line, at.column + 1),
        };
    }
    found.extend(places.map(|_| text.len()));
    found
}
