//! Row comparisons, written out by field.
//!
//! DataFusion compares rows as structs, in which NULL is a value that sorts first.

use datafusion::logical_expr::{Expr, Operator, binary_expr};

/// Expands a comparison, an `IN` list or a NULL test of row constructors.
pub(super) fn expand(expr: &mut Expr) -> bool {
    let expanded = match &*expr {
        Expr::BinaryExpr(binary) => compare(&binary.left, binary.op, &binary.right),
        Expr::InList(list) => {
            let each = list.list.iter().map(|row| compare(&list.expr, Operator::Eq, row));
            let any = each.collect::<Option<Vec<_>>>().and_then(any_of);
            any.map(|any| if list.negated { !any } else { any })
        }
        Expr::IsNull(row) => all_fields(row, Expr::is_null),
        Expr::IsNotNull(row) => all_fields(row, Expr::is_not_null),
        _ => None,
    };
    expanded.map(|expanded| *expr = expanded).is_some()
}

fn fields(row: &Expr) -> Option<&[Expr]> {
    let Expr::ScalarFunction(call) = row else { return None };
    (call.name() == "struct").then_some(&call.args)
}

fn all_fields(row: &Expr, test: fn(Expr) -> Expr) -> Option<Expr> {
    balanced(fields(row)?.iter().cloned().map(test).collect(), Expr::and)
}

fn compare(left: &Expr, op: Operator, right: &Expr) -> Option<Expr> {
    let (left, right) = (fields(left)?, fields(right)?);
    if left.len() != right.len() {
        return None;
    }
    let each = |op| -> Vec<Expr> {
        let pairs = left.iter().zip(right);
        pairs.map(|(left, right)| binary_expr(left.clone(), op, right.clone())).collect()
    };
    let strict = match op {
        Operator::Eq | Operator::IsNotDistinctFrom => return balanced(each(op), Expr::and),
        Operator::NotEq | Operator::IsDistinctFrom => return any_of(each(op)),
        Operator::Lt | Operator::LtEq => Operator::Lt,
        Operator::Gt | Operator::GtEq => Operator::Gt,
        _ => return None,
    };
    // The first pair that is not equal decides.
    let earlier = each(strict).into_iter().zip(each(Operator::Eq)).rev().skip(1);
    Some(earlier.fold(each(op).pop()?, |rest, (decides, ties)| decides.or(ties.and(rest))))
}

fn any_of(conditions: Vec<Expr>) -> Option<Expr> {
    balanced(conditions, Expr::or)
}

/// Joins conditions in a tree of logarithmic depth: a list may have thousands.
fn balanced(mut conditions: Vec<Expr>, join: fn(Expr, Expr) -> Expr) -> Option<Expr> {
    if conditions.len() <= 1 {
        return conditions.pop();
    }
    let second = conditions.split_off(conditions.len() / 2);
    Some(join(balanced(conditions, join)?, balanced(second, join)?))
}
