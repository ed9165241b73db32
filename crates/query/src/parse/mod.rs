//! Parsing: from SQL text to one statement, with every name as the catalog spells it.
//!
//! Text is searched only by tokens, because only the tokenizer knows strings and comments.
//!
//! Invariant INV-Q1: names are folded here and nowhere else: an exact match wins, else the only one
//! that differs in case; a quoted name matches exactly.

use std::ops::ControlFlow;

use datafusion::sql::parser::{DFParser, DFParserBuilder, Statement};
use datafusion::sql::sqlparser::ast::{
    ExprWithAlias, Query, Statement as SqlStatement, Visit, Visitor,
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
use walk::Walk as _;

pub(crate) mod as_of;
pub(crate) mod backtracking;
pub(crate) mod build;
pub(crate) mod calls;
pub(crate) mod check;
pub(crate) mod cursor;
mod folding;
pub(crate) mod identifiers;
mod kind;
mod limits;
pub(crate) mod locking;
pub(crate) mod markers;
mod normalized;
mod page_ranges;
pub(crate) mod parameters;
mod passwords;
pub(crate) mod precedence;
mod printing;
pub(crate) mod relation;
mod sources;
pub(crate) mod statement;
pub(crate) mod substitution;
pub(crate) mod synonyms;
mod syntax_error;
pub(crate) mod table_calls;
pub(crate) mod unsupported;
pub(crate) mod walk;
mod writes;

pub(crate) use alluvium_functions::quoted_if_needed;
pub(crate) use as_of::{Version, VersionedName, split_version};
pub(crate) use identifiers::{Names, normalized, quoted};
pub use kind::is_change;
pub(crate) use kind::{is_pin, is_write};
pub(crate) use limits::check_bytes;
pub(crate) use passwords::{may_contain_password, without_found};
pub(crate) use printing::printed;
pub(crate) use relation::{CATALOG, MAIN, Relation, SYSTEM, is_main};

/// The dialect of every statement: what psql and its friends send.
pub(crate) const DIALECT: PostgreSqlDialect = PostgreSqlDialect {};

/// pgvector's operator for the L1 distance.
const L1_DISTANCE: &str = "<+>";

/// A query before its names are resolved.
pub struct Parsed {
    tree: Statement,
    /// The tables that it reads, as written.
    pub relations: Vec<Relation>,
}

impl Parsed {
    /// Refuses a statement that is no query.
    pub fn new(statement: impl Into<statement::Statement>) -> Result<Self, Error> {
        Self::of_tree(statement.into().tree()?)
    }

    /// Parses the query of a view, which will be stored as text.
    pub(crate) fn of_view(tokens: Vec<TokenWithSpan>) -> Result<Self, Error> {
        match tokens
            .iter()
            .any(|it| matches!(&it.token, Token::Word(word) if word.value.contains('"')))
        {
            true => Err(crate::error::unsupported("a double quote within an identifier in a view")),
            false => {
                let tree = parse_tree(tokens)?;
                match locking::modes(sql_statement(&tree)?).is_empty() {
                    true => Self::of_tree(tree),
                    false => Err(crate::error::unsupported("FOR UPDATE or FOR SHARE in a view")),
                }
            }
        }
    }

    fn of_tree(tree: Statement) -> Result<Self, Error> {
        let tree = check_reads_only(tree)?;
        Ok(Self { relations: Sources::of(sql_statement(&tree)?).tables, tree })
    }

    /// Returns the statement with every name folded by `names`.
    pub fn resolve(mut self, names: &Names) -> Result<Statement, Error> {
        names.fold(sql_statement_mut(&mut self.tree)?);
        Ok(self.tree)
    }
}

/// Parses a statement of the standard grammar. Unquoted names in `CREATE` are folded to lowercase.
fn parse_tree(tokens: Vec<TokenWithSpan>) -> Result<Statement, Error> {
    let (verb, mut tokens) = (first_keyword(&tokens), as_of::mark(tokens)?);
    writes::adapt(&mut tokens);
    let (mut versioned, mut has_ctid) = (Vec::new(), false);
    for token in &mut tokens {
        let Token::Word(word) = &mut token.token else { continue };
        has_ctid |= word.value.eq_ignore_ascii_case("ctid");
        if word.value.contains(as_of::MARKER) {
            versioned.push(token.span.start);
        } else if verb == Some(Keyword::CREATE) && word.quote_style.is_none() {
            word.value = word.value.to_lowercase();
        }
    }
    let has_similar = tokens.iter().any(|it| keyword(it) == Some(Keyword::SIMILAR));
    let mut tree = parse_single(unqualify_calls(tokens))?;
    let statement = sql_statement_mut(&mut tree)?;
    limits::check(statement)?;
    if has_similar {
        walk::WalkMut::walk_all(statement, &mut unsupported::ExplicitEscapes);
    }
    if has_ctid {
        walk::WalkMut::walk_all(statement, &mut page_ranges::PageRanges);
    }
    unsupported::check(statement)?;
    if !versioned.is_empty() && verb != Some(Keyword::DROP) {
        check_versions(&versioned, &Sources::of(statement).named)?;
    }
    Ok(tree)
}

/// Returns the tree of DML or DDL in the standard grammar.
pub(crate) fn parse_change(
    statement: impl Into<statement::Statement>,
) -> Result<SqlStatement, Error> {
    let tree = statement.into().tree()?;
    if let Statement::Statement(inner) = tree { Ok(*inner) } else { Err(refused(&tree)) }
}

/// Returns the tables that a part of a statement names, without its own `WITH` queries.
pub(crate) fn tables_in(part: &impl Visit) -> Vec<Relation> {
    Sources::of(part).tables
}

/// Refuses an index that belongs to no table: behind an alias, it would be passed over.
fn check_versions(versioned: &[Location], tables: &[Relation]) -> Result<(), Error> {
    let stray =
        versioned.iter().find(|place| tables.iter().all(|table| table.location() != **place));
    stray.map_or(Ok(()), |&Location { line, column }| {
        let message = "AS OF must follow the table name, before its alias".to_owned();
        Err(Error::Syntax { message, line, column })
    })
}

pub(crate) fn first_keyword(tokens: &[TokenWithSpan]) -> Option<Keyword> {
    let mut tokens = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    tokens.next().and_then(keyword)
}

/// Parses an expression over one dataset's columns; the whole text must be used.
pub(crate) fn parse_predicate(text: &str) -> Result<ExprWithAlias, Error> {
    let tokens = unqualify_calls(tokenize(text)?);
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
    let parsed = parse_predicate(text)?;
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
    let tokens = if text.contains(L1_DISTANCE) { join_l1_operators(tokens) } else { tokens };
    Ok(if tokens.iter().any(|it| signed(it).is_some()) { split_signs(tokens) } else { tokens })
}

/// Returns the operator and the sign of `>=-` or the like, which the tokenizer takes for one.
fn signed(token: &TokenWithSpan) -> Option<[Token; 2]> {
    use Token::{Arrow, Gt, GtEq, LongArrow, Lt, LtEq, Minus, Neq, Plus, ShiftLeft, ShiftRight};
    let Token::CustomBinaryOperator(text) = &token.token else { return None };
    let operators = [Arrow, Gt, GtEq, LongArrow, Lt, LtEq, Minus, Neq, ShiftLeft, ShiftRight];
    let mut pairs = operators.into_iter().flat_map(|it| [[it.clone(), Minus], [it, Plus]]);
    pairs.find(|[operator, sign]| *text == format!("{operator}{sign}"))
}

fn split_signs(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let split = |token: TokenWithSpan| {
        let Some([operator, sign]) = signed(&token) else { return vec![token] };
        let (start, end) = (token.span.start, token.span.end);
        let middle = Location::new(end.line, end.column - 1);
        vec![TokenWithSpan::at(operator, start, middle), TokenWithSpan::at(sign, middle, end)]
    };
    tokens.into_iter().flat_map(split).collect()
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
    let dialect = backtracking::bounded_dialect(tokens.len());
    DFParserBuilder::new(tokens).with_dialect(dialect).build()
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
