//! The edit distance of two long texts, computed so that it can be cancelled.

use arrow::array::AsArray as _;
use arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};

use alluvium_semantics::cancellation::check_cancelled;

/// Returns the distance for a call with one row, whose arguments are not NULL.
pub(super) fn of_row(args: &ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
    let text =
        |nth: usize| PlanResult::<_>::Ok(cast(&args.args[nth].to_array(1)?, &DataType::Utf8)?);
    let texts = [text(0)?, text(1)?];
    let mut texts = texts.each_ref().map(|it| it.as_string::<i32>().value(0));
    texts.sort_by_key(|it| it.len());
    let [short, long] = texts;
    let mut row: Vec<(char, i32)> = short.chars().zip(1..).collect();
    let mut left = 0;
    for (character, done) in long.chars().zip(0..) {
        check_cancelled(&args.config_options)?;
        let mut diagonal = done;
        left = done + 1;
        for (other, above) in &mut row {
            left = (diagonal + i32::from(character != *other)).min(left.min(*above) + 1);
            diagonal = std::mem::replace(above, left);
        }
    }
    Ok(ColumnarValue::Scalar(ScalarValue::from(left).cast_to(args.return_type())?))
}
