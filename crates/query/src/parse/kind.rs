//! Distinguishes writes from queries by their first words.

use super::statement::{Derived, Statement};
use super::walk::Walk as _;
use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, SetExpr, Statement as SqlStatement, TableFactor, TableWithJoins,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};

use super::cursor::Cursor;
use super::{first_keyword, keyword};

/// Returns whether a statement is a write or DDL, and not a query.
#[must_use]
pub fn is_change(sql: &str) -> bool {
    Statement::from(sql).is_change()
}

pub(super) fn begins_change(tokens: &[TokenWithSpan]) -> bool {
    if is_pin(tokens) {
        return true;
    }
    matches!(
        first_keyword(tokens),
        Some(
            Keyword::INSERT
                | Keyword::UPDATE
                | Keyword::DELETE
                | Keyword::CREATE
                | Keyword::ALTER
                | Keyword::DROP
                | Keyword::GRANT
                | Keyword::REVOKE
                | Keyword::MERGE
                | Keyword::TRUNCATE
                | Keyword::COMMENT
                | Keyword::ANALYZE
                | Keyword::VACUUM
                | Keyword::REINDEX
        )
    ) || is_of_history(tokens)
        || is_dml_after_with(tokens)
}

/// Returns whether a statement has a write in its `WITH` clause, or after it.
fn is_dml_after_with(tokens: &[TokenWithSpan]) -> bool {
    if first_keyword(tokens) != Some(Keyword::WITH) {
        return false;
    }
    let words = Cursor::new(tokens);
    let is_write = |at: usize| {
        tokens[at - 1].token == Token::LParen
            && (words.is(at - 2, "AS") || words.is(at - 2, "MATERIALIZED"))
            && ["INSERT", "UPDATE", "DELETE", "MERGE"].into_iter().any(|verb| words.is(at, verb))
    };
    if (2..tokens.len()).any(is_write) {
        return true;
    }
    let (mut depth, mut follows_query) = (0_usize, false);
    for token in tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_))) {
        match keyword(token).filter(|_| depth == 0 && follows_query) {
            Some(Keyword::INSERT | Keyword::UPDATE | Keyword::DELETE | Keyword::MERGE) => {
                return true;
            }
            Some(Keyword::SELECT) => return false,
            Some(_) | None => {}
        }
        follows_query = token.token == Token::RParen;
        depth = (depth + usize::from(token.token == Token::LParen))
            .saturating_sub(usize::from(follows_query));
    }
    false
}

fn is_of_history(tokens: &[TokenWithSpan]) -> bool {
    let solid = tokens.iter().filter(|token| !matches!(token.token, Token::Whitespace(_)));
    let first: Vec<TokenWithSpan> = solid.take(2).cloned().collect();
    let words = Cursor::new(&first);
    ["RESTORE", "UNDROP", "PURGE"].iter().any(|verb| words.is(0, verb))
}

/// Returns whether a statement is `PIN` or `UNPIN`.
pub(crate) fn is_pin(tokens: &[TokenWithSpan]) -> bool {
    let first = tokens.iter().position(|token| !matches!(token.token, Token::Whitespace(_)));
    let words = Cursor::new(tokens);
    first.is_some_and(|first| words.is(first, "PIN") || words.is(first, "UNPIN"))
}

/// Returns whether a statement changes rows, itself or in its `WITH` clause.
#[expect(clippy::wildcard_enum_match_arm, reason = "few statements change rows")]
pub(crate) fn is_write(statement: &SqlStatement) -> bool {
    use SqlStatement::{Delete, Insert, Merge, Query, Update};
    match statement {
        Insert(_) | Update(_) | Delete(_) | Merge(_) => true,
        Query(query) => {
            let steps = query.with.iter().flat_map(|it| &it.cte_tables).map(|it| &it.query);
            steps.chain([query]).any(|it| alluvium_sql::write_in(it).is_some())
        }
        _ => false,
    }
}

/// Classifies a derived statement. Any call over a column may be an aggregate.
#[expect(clippy::wildcard_enum_match_arm, reason = "when in doubt, a query is not streaming")]
pub(super) fn of_tree(statement: &SqlStatement) -> Derived {
    let query = match statement {
        _ if is_write(statement) => return Derived::Change,
        SqlStatement::Query(query) => query,
        other if super::is_query(other) => return Derived::Query,
        _ => return Derived::Change,
    };
    match query.body.as_ref() {
        SetExpr::Select(select) if query.with.is_none() && query.order_by.is_none() && select.distinct.is_none() && select.qualify.is_none()
            && matches!(&select.from[..], [TableWithJoins { relation: TableFactor::Table { .. }, joins }] if joins.is_empty())
            && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
            && !super::has_subquery(select)
            && !select.projection.any_expr(|it| matches!(it, Expr::Function(call) if call.any_expr(|it| matches!(it, Expr::Identifier(_) | Expr::CompoundIdentifier(_))))) => Derived::StreamingQuery,
        _ => Derived::Query,
    }
}
