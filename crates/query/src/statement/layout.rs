//! The `CLUSTER BY` and `TTL` clauses of `CREATE TABLE` and `ALTER TABLE`.

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, Ident};
use datafusion::sql::sqlparser::tokenizer::Token;

use alluvium_types::{Property, Ttl};

use super::maintenance::duration_ms;
use super::spelled;
use crate::error::{Error, unsupported};
use crate::parse::cursor::Cursor;
use crate::parse::walk::Walk as _;

/// A clause, before its columns are looked up.
pub(crate) enum LayoutClause {
    ClusterBy(Vec<Ident>),
    /// The column and the age in milliseconds.
    Ttl(Option<(Ident, u64)>),
}

impl LayoutClause {
    /// Reads a clause of `CREATE TABLE`, if one is next.
    pub(super) fn read(words: &mut Cursor<'_>) -> Result<Option<Self>, Error> {
        if words.take_all(&["CLUSTER", "BY"]) {
            if words.take("NONE") {
                return Ok(Some(Self::ClusterBy(Vec::new())));
            }
            words.expect_sign(&Token::LParen, "column names in parentheses, or NONE")?;
            return Ok(Some(Self::ClusterBy(words.list(sort_column)?)));
        }
        if !words.take("TTL") {
            return Ok(None);
        }
        words.take("INTERVAL");
        let units = ["second", "minute", "hour", "day", "month", "year"];
        let unit = units.into_iter().find(|unit| words.is(words.at + 1, unit));
        let age_ms = match words.next() {
            Some(Token::SingleQuotedString(text)) => {
                duration_ms(format!("{} {}", text.to_lowercase(), unit.unwrap_or_default()).trim())
            }
            _ => None,
        };
        let age_ms =
            age_ms.ok_or_else(|| words.expected("an interval from '1 second' to '250 years'"))?;
        words.at += 1 + usize::from(unit.is_some());
        words.expect("ON")?;
        Ok(Some(Self::Ttl(Some((words.ident()?, age_ms)))))
    }

    /// Reads an action of `ALTER TABLE`, if one is next.
    pub(super) fn read_action(words: &mut Cursor<'_>) -> Result<Option<Self>, Error> {
        let combined =
            || unsupported("combining CLUSTER BY or a TTL with another ALTER TABLE action");
        let is_later =
            |at: usize| words.tokens[at].token == Token::Comma && is_action(words, at + 1);
        if (words.at..words.tokens.len()).any(is_later) {
            return Err(combined());
        }
        if !is_action(words, words.at) {
            return Ok(None);
        }
        words.take("SET");
        let action = if words.take_all(&["RESET", "TTL"]) {
            Some(Self::Ttl(None))
        } else {
            Self::read(words)?
        };
        if words.sign(&Token::Comma) { Err(combined()) } else { Ok(action) }
    }

    pub(super) fn resolve(self, columns: &Schema) -> Result<Property, Error> {
        Ok(match self {
            Self::ClusterBy(names) => Property::ClusterBy(
                names.iter().map(|it| spelled(columns, it)).collect::<Result<_, _>>()?,
            ),
            Self::Ttl(None) => Property::Ttl(None),
            Self::Ttl(Some((name, age_ms))) => {
                Property::Ttl(Some(Ttl { column: spelled(columns, &name)?, age_ms }))
            }
        })
    }
}

fn is_action(words: &Cursor<'_>, at: usize) -> bool {
    [["CLUSTER", "BY"], ["SET", "TTL"], ["RESET", "TTL"]]
        .iter()
        .any(|[first, second]| words.is(at, first) && words.is(at + 1, second))
}

fn sort_column(words: &mut Cursor<'_>) -> Result<Ident, Error> {
    let column = words.ident()?;
    words.take("ASC");
    if words.take("DESC") { Err(unsupported("clustering in descending order")) } else { Ok(column) }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no columns")]
fn column_of(expr: &Expr) -> Option<&Ident> {
    match expr {
        Expr::Identifier(name) => Some(name),
        Expr::CompoundIdentifier(parts) => parts.last(),
        _ => None,
    }
}

/// Returns whether a condition selects one range of a column. No result depends on it.
#[expect(clippy::wildcard_enum_match_arm, reason = "few conditions are ranges")]
pub(super) fn is_range_of(column: &str, condition: &Expr) -> bool {
    use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq};
    let bounds = |own: &Expr, value: &Expr| {
        column_of(own).is_some_and(|it| it.value.eq_ignore_ascii_case(column))
            && !value.any_expr(|it| column_of(it).is_some())
    };
    match condition {
        Expr::Nested(inner) => is_range_of(column, inner),
        Expr::BinaryOp { left, op: And, right } => {
            is_range_of(column, left) && is_range_of(column, right)
        }
        Expr::BinaryOp { left, op: Eq | Gt | GtEq | Lt | LtEq, right } => {
            bounds(left, right) || bounds(right, left)
        }
        Expr::Between { expr, low, high, .. } => bounds(expr, low) && bounds(expr, high),
        _ => false,
    }
}
