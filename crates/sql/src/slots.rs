//! The slots of a bound plan: the literals that a statement of the same shape may replace (ADR 0100).
//!
//! A statement is bound a second time, with a [substitute](SlotValue::substitute) in each slot. The
//! substitutes are then [`mark`]ed, and the plan is [`fill`]ed with the first values. If that gives
//! the first plan, the binder has passed the values on without depending on them.
//!
//! That proves little for a string, which the binder may read as a number, an array or a document.
//! So a string is marked only where it is [known not to](strings).

use sqlparser::ast::BinaryOperator;

mod strings;

use crate::columns::Columns;
use crate::expr::{Expr, Internal, Kind, Literal, Unary};
use crate::parser::SlotValue;
use crate::rel::{Op, Rel};
use strings::Place;

/// The functions whose binding depends on no constant argument.
const FUNCTIONS: [&str; 9] =
    ["abs", "coalesce", "concat", "greatest", "least", "lower", "md5", "nullif", "upper"];

/// Marks the literals of a plan that are among some values, each with the number of its slot.
pub fn mark(rel: &mut Rel, columns: &Columns, values: &[(usize, SlotValue)]) {
    let has_branches = rel.any(&mut |it| strings::has_branches(&it.op));
    let place = if has_branches { Place::Other } else { Place::Result };
    rel.each_mut(&mut |rel| {
        if !matches!(rel.op, Op::Limit { .. }) {
            let marker = Marker { columns, values };
            rel.op.exprs_mut().into_iter().for_each(|it| marker.mark(it, true, place));
        }
    });
}

struct Marker<'a> {
    columns: &'a Columns,
    values: &'a [(usize, SlotValue)],
}

impl Marker<'_> {
    fn mark(&self, expr: &mut Expr, is_allowed: bool, place: Place) {
        let own = match &expr.kind {
            Kind::Literal(Literal::Int(number)) => SlotValue::Integer((*number).into()),
            Kind::Literal(Literal::Integer(number)) => SlotValue::Integer(*number),
            Kind::Literal(Literal::Text(text)) if place.takes(text) => {
                SlotValue::Text(text.clone())
            }
            // The second operand only names a column of the result.
            Kind::Coerced | Kind::Named(_) => {
                let places = [place, Place::Text];
                return expr
                    .args
                    .iter_mut()
                    .zip(places)
                    .for_each(|(it, place)| self.mark(it, is_allowed, place));
            }
            _ => {
                let (is_allowed, place) = (takes_any_value(expr), place.within(expr, self.columns));
                return expr.args.iter_mut().for_each(|it| self.mark(it, is_allowed, place));
            }
        };
        if let Some((slot, _)) = self.values.iter().find(|it| is_allowed && it.1 == own) {
            *expr = Kind::Internal(Internal::Slot(*slot)).of([expr.take()]);
        }
    }
}

/// Returns whether the binder treats no operand of an expression in a special way, except for
/// those that the plan would fail on. So `'today'::date` is bound again after such an error.
fn takes_any_value(expr: &Expr) -> bool {
    use BinaryOperator as Op;
    match &expr.kind {
        // `20200101::date` is refused.
        Kind::Cast { to, is_try } => {
            !is_try && (!to.data_type().is_temporal() || expr.args[0].as_text().is_some())
        }
        Kind::Binary(op) => {
            matches!(
                op,
                Op::Eq | Op::NotEq | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq | Op::StringConcat
            ) || matches!(op, Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::Modulo)
        }
        Kind::Call(call) => FUNCTIONS.contains(&call.name.as_str()),
        Kind::Between { .. }
        | Kind::Case { .. }
        | Kind::Format { .. }
        | Kind::InList { .. }
        | Kind::IsDistinct { .. }
        | Kind::Unary(Unary::Minus)
        | Kind::Internal(
            Internal::AsDouble(_)
            | Internal::Assigned(_)
            | Internal::FloatArithmetic(_)
            | Internal::Nonzero(..),
        ) => true,
        _ => false,
    }
}

/// Replaces each marked literal by the value of its slot, which has the same class.
pub fn fill(rel: &mut Rel, values: &[SlotValue]) {
    let mut filled = |part: &Expr| {
        let Kind::Internal(Internal::Slot(slot)) = part.kind else { return None };
        Some(Expr::from(match (&values[slot], &part.args[0].kind) {
            (SlotValue::Integer(number), Kind::Literal(Literal::Int(_))) => {
                Literal::Int(i32::try_from(*number).expect("its class fits"))
            }
            (SlotValue::Integer(number), _) => Literal::Integer(*number),
            (SlotValue::Text(text), _) => Literal::Text(text.clone()),
        }))
    };
    rel.each_mut(&mut |rel| rel.op.exprs_mut().into_iter().for_each(|it| it.replace(&mut filled)));
}

/// Returns whether a plan has a slot.
#[must_use]
pub fn has(rel: &Rel, slot: usize) -> bool {
    let mut is_it = |part: &Expr| part.kind == Kind::Internal(Internal::Slot(slot));
    rel.any(&mut |rel| rel.op.exprs().into_iter().any(|it| it.any(&mut is_it)))
}
