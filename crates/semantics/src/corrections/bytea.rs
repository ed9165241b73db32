//! `bytea` literals such as `'\x01ff'` and `'a\001'`. DataFusion would take the bytes of the text.

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::{BinaryExpr, InList};
use datafusion::logical_expr::expr_rewriter::FunctionRewrite;
use datafusion::logical_expr::{Expr, ExprSchemable as _};

/// Puts bytes in the place of their text; DataFusion would take the bytes of the text.
#[derive(Debug)]
pub struct ByteaLiterals;

impl FunctionRewrite for ByteaLiterals {
    fn name(&self) -> &'static str {
        "written_bytes"
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else says what a text stands for")]
    fn rewrite(
        &self,
        mut part: Expr,
        schema: &DFSchema,
        _config: &ConfigOptions,
    ) -> PlanResult<Transformed<Expr>> {
        let has_bytes = |side: &Expr| side.get_type(schema).is_ok_and(|side| side.is_binary());
        let is_changed = match &mut part {
            Expr::Cast(cast) => {
                let is_binary = cast.field.data_type().is_binary();
                read(&mut cast.expr, || is_binary)
            }
            Expr::BinaryExpr(BinaryExpr { left, right, .. }) => {
                read(right, || has_bytes(left)) || read(left, || has_bytes(right))
            }
            Expr::InList(InList { expr, list, .. }) => {
                let mut is_changed = false;
                for value in list {
                    is_changed |= read(value, || has_bytes(expr));
                }
                is_changed
            }
            _ => false,
        };
        Ok(Transformed::new_transformed(part, is_changed))
    }
}

/// Makes bytes of a text that has them, if bytes are wanted; says whether it did.
fn read(text: &mut Expr, are_wanted: impl FnOnce() -> bool) -> bool {
    let Expr::Literal(
        ScalarValue::Utf8(Some(said))
        | ScalarValue::LargeUtf8(Some(said))
        | ScalarValue::Utf8View(Some(said)),
        _,
    ) = text
    else {
        return false;
    };
    // Types are looked up last: that takes as long as an expression is.
    let Some(bytes) = bytes(said).filter(|_| are_wanted()) else { return false };
    *text = Expr::Literal(ScalarValue::Binary(Some(bytes)), None);
    true
}

fn bytes(text: &str) -> Option<Vec<u8>> {
    text.contains('\\').then(|| alluvium_rows::cast::parse_bytes(text).ok())?
}
