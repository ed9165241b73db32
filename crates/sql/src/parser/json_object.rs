//! The arguments of `json_object(key: value, ..)`, whose keys are expressions.

use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, FunctionArgumentClause,
    FunctionArguments, JsonNullClause, JsonReturningClause,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::synonyms::is;
use crate::syntax::calls::call;

/// Parses a call, if one is next.
pub(super) fn prefix(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let is_next = is(&parser.peek_token_ref().token, "json_object")
        && parser.peek_nth_token_ref(1).token == Token::LParen
        && !is(&parser.peek_nth_token_ref(2).token, "returning");
    is_next.then(|| whole_call(parser))
}

fn whole_call(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    (0..2).for_each(|_| parser.advance_token());
    let args = parser.parse_comma_separated0(argument, Token::RParen)?;
    let mut clauses = Vec::new();
    let nulls = [
        (Keyword::NULL, JsonNullClause::NullOnNull),
        (Keyword::ABSENT, JsonNullClause::AbsentOnNull),
    ];
    let nulls =
        nulls.into_iter().find(|it| parser.parse_keywords(&[it.0, Keyword::ON, Keyword::NULL]));
    clauses.extend(nulls.map(|it| FunctionArgumentClause::JsonNullClause(it.1)));
    if parser.parse_keyword(Keyword::RETURNING) {
        let returning = JsonReturningClause { data_type: parser.parse_data_type()? };
        clauses.push(FunctionArgumentClause::JsonReturningClause(returning));
    }
    parser.expect_token(&Token::RParen)?;
    let mut whole = call("json_object", Vec::new());
    if let Expr::Function(function) = &mut whole
        && let FunctionArguments::List(list) = &mut function.args
    {
        (list.args, list.clauses) = (args, clauses);
    }
    Ok(whole)
}

fn argument(parser: &mut Parser<'_>) -> Result<FunctionArg, ParserError> {
    let name = parser.parse_expr()?;
    if !parser.consume_token(&Token::Colon) && !parser.parse_keyword(Keyword::VALUE) {
        return Ok(FunctionArg::Unnamed(FunctionArgExpr::Expr(name)));
    }
    let arg = FunctionArgExpr::Expr(parser.parse_expr()?);
    Ok(FunctionArg::ExprNamed { name, arg, operator: FunctionArgOperator::Colon })
}
