//! Binary operators, `ANY` and `ALL`.

use datafusion::common::plan_err;
use datafusion::error::Result as PlanResult;
use datafusion::execution::FunctionRegistry as _;
use datafusion::logical_expr::planner::{PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, Like, Operator, binary_expr};
use datafusion::sql::sqlparser::ast::BinaryOperator as Written;

use alluvium_semantics::corrections::power_and_age::POWER;

use super::expressions::Exprs;

/// The operators that DataFusion evaluates, and prints as SQL writes them.
#[rustfmt::skip]
const PLAIN: [Operator; 25] = {
    use Operator::*;
    [
        Eq, And, Or, Lt, LtEq, Gt, GtEq, Plus, Minus, Multiply, Divide, Modulo, StringConcat,
        RegexMatch, RegexIMatch, RegexNotMatch, RegexNotIMatch,
        LikeMatch, ILikeMatch, NotLikeMatch, NotILikeMatch,
        BitwiseAnd, BitwiseOr, BitwiseShiftLeft, BitwiseShiftRight,
    ]
};

pub(super) fn plain(op: &Written) -> PlanResult<Operator> {
    let text = match op {
        Written::NotEq => return Ok(Operator::NotEq),
        Written::Spaceship => return Ok(Operator::IsNotDistinctFrom),
        Written::PGBitwiseXor | Written::BitwiseXor | Written::Xor => {
            return Ok(Operator::BitwiseXor);
        }
        other => other.to_string(),
    };
    let found = PLAIN.into_iter().find(|it| it.to_string() == text);
    found.map_or_else(|| plan_err!("operator {text} does not exist for these types"), Ok)
}

/// Returns the name that released versions give to a comparison with `ANY` or `ALL` elements.
pub(super) fn quantified_name(
    value: &Expr,
    (op, is_all): (&Written, bool),
    array: &Expr,
) -> PlanResult<String> {
    let (op, value, array) = (plain(op)?, value.schema_name(), array.schema_name());
    let (has, least, greatest) = (
        format!("array_has({array},{value})"),
        format!("array_min({array})"),
        format!("array_max({array})"),
    );
    let extreme =
        if matches!(op, Operator::Gt | Operator::GtEq) == is_all { &greatest } else { &least };
    let test = match (op, is_all) {
        (Operator::Eq, false) => return Ok(has),
        (Operator::NotEq, true) => has,
        (Operator::NotEq, false) => format!("{least} != {value} OR {greatest} != {value}"),
        (Operator::Eq, true) => format!("NOT {least} = {value} AND {greatest} = {value}"),
        (_, false) => format!("{extreme} {} {value}", op.swap().unwrap_or(op)),
        (_, true) => format!("NOT {value} {op} {extreme}"),
    };
    Ok(match is_all {
        false => format!(
            "CASE WHEN {extreme} IS NOT NULL THEN {test} \
             WHEN {array} IS NOT NULL THEN Boolean(false) ELSE Boolean(NULL) END"
        ),
        true => format!(
            "CASE WHEN {array} IS NULL THEN Boolean(NULL) \
             WHEN cardinality({array}) = UInt64(0) THEN Boolean(true) \
             WHEN {value} IS NULL THEN Boolean(NULL) WHEN {test} THEN Boolean(false) \
             WHEN array_position({array},NULL,Int64(1)) IS NOT NULL THEN Boolean(NULL) \
             ELSE Boolean(true) END"
        ),
    })
}

impl Exprs<'_> {
    pub(super) fn binary(&self, left: Expr, op: &Written, right: Expr) -> PlanResult<Expr> {
        let function = match op {
            Written::Divide | Written::Modulo if !self.is_naming() => {
                return Ok(binary_expr(left, plain(op)?, right));
            }
            Written::PGExp => POWER,
            Written::PGStartsWith => "starts_with",
            _ => return self.overloaded(RawBinaryExpr { op: op.clone(), left, right }),
        };
        Ok(self.state.udf(function)?.call(vec![left, right]))
    }

    /// The operators of vectors and arrays are calls. In a name, so are those of JSON and intervals.
    fn overloaded(&self, mut expr: RawBinaryExpr) -> PlanResult<Expr> {
        for planner in self.state.expr_planners() {
            expr = match planner.plan_binary_op(expr, self.schema)? {
                PlannerResult::Original(other) => other,
                PlannerResult::Planned(call) => return Ok(call),
            };
        }
        let (is_negated, ignores_case) = match (plain(&expr.op)?, self.is_naming()) {
            (Operator::LikeMatch, false) => (false, false),
            (Operator::ILikeMatch, false) => (false, true),
            (Operator::NotLikeMatch, false) => (true, false),
            (Operator::NotILikeMatch, false) => (true, true),
            (op, _) => return Ok(binary_expr(expr.left, op, expr.right)),
        };
        Ok(Expr::Like(Like::new(
            is_negated,
            expr.left.into(),
            expr.right.into(),
            None,
            ignores_case,
        )))
    }
}
