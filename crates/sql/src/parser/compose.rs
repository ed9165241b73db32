//! Statements that the program builds: a constant template, with names and values in its holes.
//!
//! A name or a value is one token from the start, so it needs no quoting and cannot change the
//! structure of the statement.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Ident, Query, Value, VisitorMut};
use sqlparser::tokenizer::{Location, Token, TokenWithSpan};

use super::cursor::Cursor;
use super::error::{Error, invalid};
use super::sql::Sql;
use super::standard::{parse_predicate, parser};
use super::tokens::{tokenize, tokens_of, without_whitespace};
use crate::syntax::version::MARKER;
use crate::syntax::walk::WalkMut as _;
use crate::syntax::{has_subquery, quoted, quoted_string};

/// The placeholder that stands for the next of a fragment's expressions.
const EXPRESSION: &str = "?expression";

/// A part of a statement.
#[derive(Debug, Clone, Default)]
#[must_use]
pub struct Fragment {
    /// Invariant: unless there are expressions, this tokenizes to `tokens`. Other nodes and the
    /// result cache rely on it.
    text: String,
    tokens: Vec<Token>,
    expressions: Vec<Expr>,
}

/// Returns a template with one of `parts` for each `{}`.
///
/// # Panics
/// If their numbers differ, or the template is not SQL.
pub fn compose<const N: usize>(template: &'static str, parts: [Fragment; N]) -> Fragment {
    assert!(template.matches("{}").count() == N, "{template} does not have {N} holes");
    let (mut whole, mut parts) = (Fragment::default(), parts.into_iter());
    for text in template.split("{}") {
        let tokens = without_whitespace(tokens_of(text).expect("a template is SQL"));
        whole.text.push_str(text);
        whole.tokens.extend(tokens.into_iter().map(|it| it.token));
        whole.append(parts.next().unwrap_or_default());
    }
    whole
}

impl Fragment {
    fn token(text: String, token: Token) -> Self {
        Self { text, tokens: vec![token], expressions: Vec::new() }
    }

    fn append(&mut self, other: Self) {
        self.text.push_str(&other.text);
        self.tokens.extend(other.tokens);
        self.expressions.extend(other.expressions);
    }

    /// An identifier that is spelled exactly so.
    pub fn name(exact: &str) -> Self {
        Self::token(quoted(exact), Token::make_word(exact, Some('"')))
    }

    /// An identifier or a qualified name, as a statement has it.
    pub fn path(parts: &[Ident]) -> Self {
        let part = |part: &Ident| match part.quote_style {
            Some(_) => Self::name(&part.value),
            None => Self::token(part.value.clone(), Token::make_word(&part.value, None)),
        };
        Self::join(".", parts.iter().map(part))
    }

    /// A string literal.
    pub fn string(text: &str) -> Self {
        Self::token(quoted_string(text), Token::SingleQuotedString(text.to_owned()))
    }

    /// An integer literal.
    pub fn number(number: impl Into<u64>) -> Self {
        let digits = number.into().to_string();
        Self::token(digits.clone(), Token::Number(digits, false))
    }

    /// An expression. It is put into the tree, so it stays one operand of any operator.
    pub fn expr(expr: Expr) -> Self {
        let hole = Self::token(expr.to_string(), Token::Placeholder(EXPRESSION.to_owned()));
        Self { expressions: vec![expr], ..hole }
    }

    /// A condition that a client has written.
    ///
    /// # Errors
    /// If it has no valid tokens, or would end the query that it stands in.
    pub fn condition(text: &str) -> Result<Self, Error> {
        let tokens = without_whitespace(tokenize(text)?);
        let words = Cursor::new(&tokens);
        let ends = |at: usize| {
            tokens[at].token == Token::SemiColon
                || (words.is(at, "WITH") && words.is(at + 1, "REDACTION"))
        };
        if (0..tokens.len()).any(ends) {
            return Err(invalid("the filter of a view must be a single condition"));
        }
        // The line break ends a trailing comment.
        let (text, tokens) = (format!("{text}\n"), tokens.into_iter().map(|it| it.token).collect());
        Ok(Self { text, tokens, expressions: Vec::new() })
    }

    /// As [`Self::condition`], for one expression without subqueries.
    ///
    /// # Errors
    /// If it is anything else.
    pub fn row_condition(text: &str) -> Result<Self, Error> {
        let parsed = parse_predicate(text)?;
        match parsed.alias.is_some() || has_subquery(&parsed.expr) {
            true => Err(invalid("a filter must be one condition without subqueries")),
            false => Self::condition(text),
        }
    }

    /// Returns a name as a string literal, which is how a table function takes it.
    pub fn as_string(&self) -> Self {
        Self::string(&self.text)
    }

    /// Fragments with a separator between them.
    pub fn join(separator: &'static str, parts: impl IntoIterator<Item = Self>) -> Self {
        let (separator, mut whole) = (compose(separator, []), Self::default());
        for (nth, part) in parts.into_iter().enumerate() {
            if 0 < nth {
                whole.append(separator.clone());
            }
            whole.append(part);
        }
        whole
    }

    /// Fragments with commas between them.
    pub fn list(parts: impl IntoIterator<Item = Self>) -> Self {
        Self::join(", ", parts)
    }

    /// Parses it as a query of the standard grammar.
    ///
    /// # Panics
    /// If its template is not such a query.
    #[must_use]
    pub fn into_query(self) -> Query {
        let mut query = *parser(located(self.tokens)).parse_query().expect("a template is a query");
        if !self.expressions.is_empty() {
            query.walk_all(&mut Holes(self.expressions.into_iter().map(Some).collect()));
        }
        query
    }

    /// Returns it as a query for the engine's own use, whose result is not cached.
    ///
    /// # Panics
    /// As [`Self::into_query`].
    #[must_use]
    pub fn into_internal_query(self) -> Sql {
        Sql::of_tree(self.text.replace(MARKER, " AS OF ").into(), self.into_query())
    }
}

impl From<Fragment> for Sql {
    fn from(fragment: Fragment) -> Self {
        match fragment.expressions.is_empty() {
            true => Self::of_tokens(fragment.text.into(), located(fragment.tokens)),
            false => fragment.into_internal_query(),
        }
    }
}

/// Gives each token a location of its own, by which names are told apart, and numbers the holes.
fn located(tokens: Vec<Token>) -> Vec<TokenWithSpan> {
    let mut holes = 0_usize..;
    let located = (1..).zip(tokens).map(|(column, mut token)| {
        if let Token::Placeholder(name) = &mut token
            && name == EXPRESSION
        {
            *name = format!("{EXPRESSION}{}", holes.next().unwrap_or_default());
        }
        TokenWithSpan::at(token, Location::new(1, column), Location::new(1, column + 1))
    });
    located.collect()
}

struct Holes(Vec<Option<Expr>>);

impl VisitorMut for Holes {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Value(node) = expr
            && let Value::Placeholder(name) = &node.value
            && let Some(nth) = name.strip_prefix(EXPRESSION).and_then(|it| it.parse::<usize>().ok())
        {
            *expr = self.0[nth].take().expect("each hole is filled once");
        }
        ControlFlow::Continue(())
    }
}
