//! Columns from the constants of an `INSERT`.

#![expect(clippy::wildcard_enum_match_arm, reason = "everything else is left to the planner")]

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Int64Array, NullArray, StringArray};
use datafusion::arrow::datatypes::DataType;

use alluvium_rows::cast::{Loss, cast, loss};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::parser::Constant;

/// Builds one column, if its constants are all of one kind. `DEFAULT` is NULL.
pub(super) fn values(constants: &[&Constant], to: &DataType, mode: &SqlMode) -> Option<ArrayRef> {
    let Some(first) = constants.iter().find(|constant| !is_null(constant)) else {
        return Some(Arc::new(NullArray::new(constants.len())));
    };
    Some(match first {
        Constant::Boolean(_) => {
            Arc::new(collect::<_, BooleanArray>(constants, |constant| match constant {
                Constant::Boolean(value) => Some(*value),
                _ => None,
            })?)
        }
        _ if to.is_integer() && first.integer().is_some() => {
            Arc::new(collect::<_, Int64Array>(constants, Constant::integer)?)
        }
        Constant::Number(_) if to.is_floating() || to.is_decimal() => {
            let texts: StringArray = collect(constants, |constant| match constant {
                Constant::Number(text) => Some(text.as_str()),
                _ => None,
            })?;
            is_exact(&texts, to).then(|| cast(&texts, to))?.ok()?
        }
        Constant::Text(_, from) => {
            let texts: StringArray = collect(constants, |constant| match constant {
                Constant::Text(text, own) if own == from => Some(text.as_str()),
                _ => None,
            })?;
            is_exact(&texts, to).then(|| mode.assign(&(Arc::new(texts) as ArrayRef), from))?.ok()?
        }
        Constant::Number(_) | Constant::Null | Constant::Default => return None,
    })
}

/// Returns whether a column holds some numbers as they are. Otherwise, the write may need a
/// warning.
fn is_exact(texts: &StringArray, to: &DataType) -> bool {
    !matches!(to, DataType::Decimal128(38, _) | DataType::List(_))
        || loss(texts, to) == Loss::Nothing
}

fn is_null(constant: &Constant) -> bool {
    matches!(constant, Constant::Null | Constant::Default)
}

/// Collects the values that `read` finds, unless it finds none in a constant that is not NULL.
fn collect<'a, T, A: FromIterator<Option<T>>>(
    constants: &[&'a Constant],
    read: impl Fn(&'a Constant) -> Option<T>,
) -> Option<A> {
    let value = |constant: &&'a Constant| {
        if is_null(constant) { Some(None) } else { read(constant).map(Some) }
    };
    constants.iter().map(value).collect()
}
