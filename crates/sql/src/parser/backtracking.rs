//! PostgreSQL's grammar with bounded backtracking. Parsing cannot be cancelled.
//!
//! The library's dialect parses each argument of a call twice, first as a possible parameter name,
//! which takes exponential time for nested calls. Here a name is an identifier. Any other
//! backtracking ends at a limit that grows with the length of the statement.

use std::any::TypeId;
use std::cell::Cell;

use sqlparser::ast::Expr;
use sqlparser::dialect::{Dialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};

use super::expressions;
use super::tokens::DIALECT;

const ATTEMPTS_MIN: usize = 200_000;
const ATTEMPTS_PER_TOKEN: usize = 8;

thread_local! {
    /// The expressions that this thread's parser may still begin.
    static ATTEMPTS_LEFT: Cell<usize> = const { Cell::new(0) };
}

/// Returns the dialect for the next parser of this thread.
pub(crate) fn bounded_dialect(tokens: usize) -> &'static dyn Dialect {
    ATTEMPTS_LEFT.set(ATTEMPTS_MIN + tokens * ATTEMPTS_PER_TOKEN);
    &Bounded
}

#[derive(Debug)]
struct Bounded;

/// Must list every feature that the library's dialect overrides.
macro_rules! features {
    ($($name:ident)*) => { $(fn $name(&self) -> bool { DIALECT.$name() })* };
}

impl Dialect for Bounded {
    features! {
        supports_unicode_string_literal supports_filter_during_aggregation supports_group_by_expr
        allow_extract_custom allow_extract_single_quotes supports_create_index_with_clause
        supports_explain_with_utility_options supports_listen_notify supports_factorial_operator
        supports_bitwise_shift_operators supports_comment_on supports_load_extension
        supports_named_fn_args_with_colon_operator supports_empty_projections
        supports_nested_comments supports_string_escape_constant
        supports_numeric_literal_underscores supports_array_typedef_with_brackets
        supports_geometric_types supports_set_names supports_alter_column_type_using
        supports_notnull_operator supports_interval_options supports_insert_table_alias
        supports_create_table_like_parenthesized supports_select_wildcard_with_alias
        supports_comma_separated_trim supports_xml_expressions supports_comment_optimizer_hint
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        match ATTEMPTS_LEFT.replace(ATTEMPTS_LEFT.get().saturating_sub(1)) {
            0 => Some(Err(ParserError::RecursionLimitExceeded)),
            _ => expressions::prefix(parser).or_else(|| super::json_object::prefix(parser)),
        }
    }

    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        operand: &Expr,
        _precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        expressions::infix(parser, operand)
    }

    fn is_column_alias(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        // In an `INSERT`, `ON CONFLICT` can follow a select list.
        *keyword != Keyword::ON && DIALECT.is_column_alias(keyword, parser)
    }

    fn dialect(&self) -> TypeId {
        DIALECT.dialect()
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        DIALECT.is_identifier_start(ch)
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        DIALECT.is_identifier_part(ch)
    }

    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        DIALECT.is_reserved_for_identifier(keyword)
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        DIALECT.get_next_precedence(parser)
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        DIALECT.prec_value(precedence)
    }
}
