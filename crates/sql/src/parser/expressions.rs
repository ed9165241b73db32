//! The expressions of PostgreSQL that sqlparser lacks, for the hooks of its dialect.

#![expect(clippy::wildcard_enum_match_arm, reason = "each rule concerns a few tokens")]

use sqlparser::ast::{BinaryOperator, Expr, Ident, UnaryOperator};
use sqlparser::dialect::Precedence;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::synonyms::is;
use super::tokens::DIALECT;
use crate::syntax::calls::{call, text};

type Parsed = Option<Result<Expr, ParserError>>;

/// The keywords that can follow an operand.
const AFTER_OPERAND: &str = "and as asc between desc else end except from group having ilike in \
    intersect into is like limit not nulls offset on or order returning then union when where";
const UNITS: &str = "century day days decade hour hours microsecond microseconds millennium \
    millisecond milliseconds minute minutes month months nanosecond nanoseconds second seconds week \
    weeks year years";

/// Parses `interval` as the name of a column, unless an amount follows it.
pub(super) fn prefix(parser: &mut Parser<'_>) -> Parsed {
    if !is(&parser.peek_token_ref().token, "interval") {
        return None;
    }
    let [own, next, second, third] = parser.peek_tokens_ref();
    let is_name = match (&next.token, &second.token) {
        // An amount without a unit is printed as `INTERVAL -5`.
        (Token::Plus | Token::Minus, Token::Number(..)) => {
            let is_sign = own.span.end != next.span.start && next.span.end == second.span.start;
            !is_sign && !is(&third.token, UNITS)
        }
        (Token::Plus | Token::Minus, amount) => !matches!(amount, Token::SingleQuotedString(_)),
        (Token::Word(_), _) => is(&next.token, AFTER_OPERAND),
        (Token::Number(..) | Token::Placeholder(_) | Token::LParen, _) => false,
        (other, _) => !other.to_string().ends_with(['\'', '$']),
    };
    let name = Ident::with_span(own.span, own.token.to_string());
    is_name.then(|| {
        parser.advance_token();
        Ok(Expr::Identifier(name))
    })
}

/// Parses `BETWEEN SYMMETRIC` or `IS JSON` after its operand.
pub(super) fn infix(parser: &mut Parser<'_>, operand: &Expr) -> Parsed {
    let [first, second, third] = parser.peek_tokens_ref().map(|it| &it.token);
    let (is_negated, is_range) = match first {
        _ if is(first, "between") && is(second, "symmetric") => (false, true),
        _ if is(first, "not") && is(second, "between") && is(third, "symmetric") => (true, true),
        _ if is(first, "is") && is(second, "json") => (false, false),
        _ if is(first, "is") && is(second, "not") && is(third, "json") => (true, false),
        _ => return None,
    };
    (0..2 + usize::from(is_negated)).for_each(|_| parser.advance_token());
    let negated = |expr| Expr::Nested(Box::new(Expr::UnaryOp { op: UnaryOperator::Not, expr }));
    let test = if is_range { between(parser, operand) } else { Ok(is_json(parser, operand)) };
    Some(test.map(|it| if is_negated { negated(Box::new(it)) } else { it }))
}

fn between(parser: &mut Parser<'_>, value: &Expr) -> Result<Expr, ParserError> {
    use sqlparser::dialect::Dialect as _;
    let low = parser.parse_subexpr(DIALECT.prec_value(Precedence::Between))?;
    parser.expect_keyword_is(Keyword::AND)?;
    let high = parser.parse_subexpr(DIALECT.prec_value(Precedence::Between))?;
    // Each operand is copied, so nesting would double the size of the tree.
    if [value, &low, &high].into_iter().any(is_copied) {
        return Err(ParserError::ParserError("BETWEEN SYMMETRIC cannot be nested".to_owned()));
    }
    let range = |low: &Expr, high: &Expr| {
        let [expr, low, high] = [value, low, high].map(|it| Box::new(it.clone()));
        Box::new(Expr::Between { expr, negated: false, low, high })
    };
    let (left, right) = (range(&low, &high), range(&high, &low));
    Ok(Expr::Nested(Box::new(Expr::BinaryOp { left, op: BinaryOperator::Or, right })))
}

fn is_copied(operand: &Expr) -> bool {
    use crate::syntax::walk::Walk as _;
    operand.any_expr(|it| {
        matches!(it, Expr::BinaryOp { left, op: BinaryOperator::Or, .. } if matches!(**left, Expr::Between { .. }))
    })
}

fn is_json(parser: &mut Parser<'_>, value: &Expr) -> Expr {
    let kinds = ["value", "object", "array", "scalar"];
    let kind = kinds.into_iter().find(|it| is(&parser.peek_token_ref().token, it));
    if kind.is_some() {
        parser.advance_token();
    }
    call("is_json", vec![value.clone(), text(kind.unwrap_or("value"))])
}
