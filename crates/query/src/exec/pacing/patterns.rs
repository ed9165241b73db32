//! `LIKE` and the regular expression operators as paced functions, unless their pattern is a short
//! constant. The optimizer prunes files by such a pattern, and matching it takes linear time.

use std::sync::Arc;

use arrow::array::RecordBatchOptions;
use arrow::datatypes::{DataType, Field, Schema};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNode as _};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::Like;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, LogicalPlan, Operator, ReturnFieldArgs, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions as physical;

use alluvium_semantics::functions::patterns::SHORT_BYTES_MAX;

use super::Paced;

pub(super) fn is_short_literal(pattern: &Expr) -> bool {
    pattern
        .as_literal()
        .is_some_and(|it| it.try_as_str().flatten().is_none_or(|it| it.len() <= SHORT_BYTES_MAX))
}

/// Replaces the operators before constants are folded.
#[derive(Debug)]
pub(crate) struct PacePatterns;

impl AnalyzerRule for PacePatterns {
    fn name(&self) -> &'static str {
        "pace_patterns"
    }

    fn analyze(&self, plan: LogicalPlan, _options: &ConfigOptions) -> PlanResult<LogicalPlan> {
        let paced = plan.transform_up_with_subqueries(|node| {
            let names = NamePreserver::new(&node);
            node.map_expressions(|expr| {
                if !expr.exists(|it| Ok(unpaced(it).is_some()))? {
                    return Ok(Transformed::no(expr));
                }
                let name = names.save(&expr);
                Ok(expr.transform_up(|it| Ok(pace(it)))?.update_data(|it| name.restore(it)))
            })
        });
        Ok(paced?.data)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Like { negated: bool, ignores_case: bool },
    Regex(Operator),
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other expressions have no pattern")]
fn unpaced(expr: &Expr) -> Option<(Kind, &Expr, &Expr)> {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    let (kind, text, pattern) = match expr {
        Expr::Like(Like {
            negated,
            expr,
            pattern,
            escape_char: None | Some('\\'),
            case_insensitive,
        }) => (Kind::Like { negated: *negated, ignores_case: *case_insensitive }, expr, pattern),
        Expr::BinaryExpr(BinaryExpr { left, op, right })
            if [RegexMatch, RegexIMatch, RegexNotMatch, RegexNotIMatch].contains(op) =>
        {
            (Kind::Regex(*op), left, right)
        }
        _ => return None,
    };
    (!is_short_literal(pattern)).then_some((kind, text, pattern))
}

fn pace(expr: Expr) -> Transformed<Expr> {
    let Some((kind, text, pattern)) = unpaced(&expr) else { return Transformed::no(expr) };
    let function = Match { kind, signature: Signature::any(2, Volatility::Immutable) };
    Transformed::yes(
        ScalarUDF::from(Paced(Arc::new(function.into()))).call(vec![text.clone(), pattern.clone()]),
    )
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Match {
    kind: Kind,
    signature: Signature,
}

impl ScalarUDFImpl for Match {
    fn name(&self) -> &str {
        match self.kind {
            Kind::Like { .. } => "like",
            Kind::Regex(_) => "regexp_operator",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _types: &[DataType]) -> PlanResult<DataType> {
        Ok(DataType::Boolean)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        Ok(Arc::new(Field::new(
            self.name(),
            DataType::Boolean,
            args.arg_fields.iter().any(|it| it.is_nullable()),
        )))
    }

    /// Becomes the operator again, once the pattern has been folded to a short constant.
    fn simplify(
        &self,
        mut args: Vec<Expr>,
        _info: &SimplifyContext,
    ) -> PlanResult<ExprSimplifyResult> {
        let (text, pattern) = (Box::new(args.remove(0)), Box::new(args.remove(0)));
        Ok(ExprSimplifyResult::Simplified(match self.kind {
            Kind::Like { negated, ignores_case } => {
                Expr::Like(Like::new(negated, text, pattern, None, ignores_case))
            }
            Kind::Regex(op) => Expr::BinaryExpr(BinaryExpr::new(text, op, pattern)),
        }))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        let [text, pattern] = [0, 1].map(|nth| -> Arc<dyn PhysicalExpr> {
            match &args.args[nth] {
                ColumnarValue::Scalar(value) => Arc::new(physical::Literal::new(value.clone())),
                ColumnarValue::Array(values) => {
                    fields.push(Field::new("", values.data_type().clone(), true));
                    columns.push(Arc::clone(values));
                    Arc::new(physical::Column::new("", columns.len() - 1))
                }
            }
        });
        let rows = RecordBatchOptions::new().with_row_count(Some(args.number_rows));
        let batch =
            RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), columns, &rows)?;
        match self.kind {
            Kind::Like { negated, ignores_case } => {
                physical::LikeExpr::new(negated, ignores_case, text, pattern).evaluate(&batch)
            }
            Kind::Regex(op) => physical::BinaryExpr::new(text, op, pattern).evaluate(&batch),
        }
    }
}
