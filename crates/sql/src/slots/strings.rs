//! Where a string of a bound plan can be a slot.
//!
//! It must be plain text among plain text, or have a conversion that is the same for each value. In
//! arithmetic or among alternatives, its digits or its form can decide a type.

use alluvium_rows::formatted::canonical_text;
use alluvium_types::TextFormat;
use arrow::datatypes::DataType;
use sqlparser::ast::BinaryOperator;

use crate::columns::Columns;
use crate::expr::{Expr, Internal, Kind, Literal};
use crate::rel::Op;
use crate::sql_type::SqlType;

/// What the expression around an operand does with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// It is returned or assigned.
    Result,
    /// It is read as it is, whatever it has.
    Text,
    /// It is compared with values that are not text.
    Compared,
    /// It is compared with a UUID, which is text in its stored form.
    Uuid,
    Other,
}

/// Returns whether an operator gives values of different forms one type.
pub(super) fn has_branches(op: &Op) -> bool {
    let is_alike = |one: &Expr, other: &Expr| {
        let has_text = |it: &Expr| it.any(&mut |part| part.as_text().is_some());
        one == &Expr::NULL || other == &Expr::NULL || has_text(one) == has_text(other)
    };
    match op {
        Op::Values { rows, .. } => rows.iter().enumerate().any(|(nth, row)| {
            rows[..nth]
                .iter()
                .any(|it| !it.iter().zip(row).all(|(one, other)| is_alike(one, other)))
        }),
        other => matches!(
            other,
            Op::UnionAll | Op::Intersect { .. } | Op::Except { .. } | Op::Recursive { .. }
        ),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others are not known to be text")]
fn is_plain_text(expr: &Expr, columns: &Columns) -> bool {
    let are_all = || expr.args.iter().all(|it| is_plain_text(it, columns));
    match &expr.kind {
        Kind::Literal(Literal::Text(_) | Literal::Null) => true,
        Kind::Column(id) => matches!(
            columns[*id].sql_type,
            SqlType::Plain(DataType::Utf8) | SqlType::Character { is_fixed: false, .. }
        ),
        Kind::Cast { to, .. } => *to.data_type() == DataType::Utf8,
        Kind::Call(call) => match call.name.as_str() {
            "concat" | "md5" => true,
            name => super::FUNCTIONS.contains(&name) && are_all(),
        },
        Kind::Binary(BinaryOperator::StringConcat) | Kind::Coerced | Kind::Named(_) => are_all(),
        _ => false,
    }
}

fn is_comparison(kind: &Kind) -> bool {
    use BinaryOperator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    matches!(
        kind,
        Kind::Binary(Eq | NotEq | Lt | LtEq | Gt | GtEq)
            | Kind::Between { .. }
            | Kind::InList { .. }
            | Kind::IsDistinct { .. }
    )
}

impl Place {
    /// Returns whether a string can be a slot here. It has the class of the slot's values.
    pub(super) fn takes(self, text: &str) -> bool {
        match self {
            Self::Result | Self::Text => true,
            Self::Uuid => canonical_text(text, TextFormat::Uuid).is_ok_and(|it| it == text),
            Self::Compared | Self::Other => false,
        }
    }

    /// Returns the place of the operands of an expression that is in this one.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are operators and functions")]
    pub(super) fn within(self, expr: &Expr, columns: &Columns) -> Self {
        let converted = if self == Self::Other { Self::Other } else { Self::Text };
        let is_uuid = |it: &Expr| {
            it.as_column()
                .is_some_and(|id| columns[id].sql_type == SqlType::Formatted(TextFormat::Uuid))
        };
        match &expr.kind {
            // The escapes of a `bytea` are read only in a literal.
            Kind::Cast { to, .. } if to.data_type().is_binary() || to.data_type().is_nested() => {
                Self::Other
            }
            Kind::Cast { .. } | Kind::Format { is_array: false, .. } => converted,
            Kind::Internal(Internal::Assigned(_)) => Self::Result,
            Kind::Internal(Internal::Instant | Internal::Nonzero(..)) => self,
            Kind::Call(call) if call.name == "md5" => Self::Text,
            kind if is_comparison(kind) => match &expr.args {
                all if all.iter().all(|it| is_plain_text(it, columns)) => Self::Text,
                all if all.iter().any(is_uuid) => Self::Uuid,
                _ => Self::Compared,
            },
            _ if expr.args.iter().all(|it| is_plain_text(it, columns))
                && is_plain_text(expr, columns) =>
            {
                Self::Text
            }
            _ => Self::Other,
        }
    }
}
