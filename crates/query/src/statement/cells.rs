//! Columns from the literals of the statements that run without a query plan.

#![expect(clippy::wildcard_enum_match_arm, reason = "everything else is left to the planner")]

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Int64Array, NullArray, StringArray};
use datafusion::arrow::datatypes::DataType;

use alluvium_rows::cast::cast;
use alluvium_sql::parser::keyed::Cell;

use crate::mode::SqlMode;

/// Builds one column, if its cells are all of one kind.
pub(super) fn values(cells: &[&Cell], to: &DataType, mode: &SqlMode) -> Option<ArrayRef> {
    let Some(first) = cells.iter().find(|cell| ***cell != Cell::Null) else {
        return Some(Arc::new(NullArray::new(cells.len())));
    };
    Some(match first {
        Cell::Boolean(_) => Arc::new(collect::<_, BooleanArray>(cells, |cell| match cell {
            Cell::Boolean(value) => Some(*value),
            _ => None,
        })?),
        _ if to.is_integer() && first.integer().is_some() => {
            Arc::new(collect::<_, Int64Array>(cells, Cell::integer)?)
        }
        Cell::Number(_) if to.is_floating() || to.is_decimal() => {
            let texts: StringArray = collect(cells, |cell| match cell {
                Cell::Number(text) => Some(text.as_str()),
                _ => None,
            })?;
            is_exact(&texts, to).then(|| cast(&texts, to))?.ok()?
        }
        Cell::Text(_, from) => {
            let texts: StringArray = collect(cells, |cell| match cell {
                Cell::Text(text, own) if own == from => Some(text.as_str()),
                _ => None,
            })?;
            is_exact(&texts, to).then(|| mode.assign(&(Arc::new(texts) as ArrayRef), from))?.ok()?
        }
        Cell::Number(_) | Cell::Null => return None,
    })
}

/// Returns whether a column holds some numbers as they are. Otherwise, the write may need a warning.
fn is_exact(texts: &StringArray, to: &DataType) -> bool {
    use alluvium_rows::cast::{Loss, loss};
    !matches!(to, DataType::Decimal128(38, places) if loss(texts, *places) != Loss::Nothing)
}

/// Collects the values that `read` finds, unless it finds none in a cell that is not NULL.
fn collect<'a, T, A: FromIterator<Option<T>>>(
    cells: &[&'a Cell],
    read: impl Fn(&'a Cell) -> Option<T>,
) -> Option<A> {
    let value =
        |cell: &&'a Cell| if **cell == Cell::Null { Some(None) } else { read(cell).map(Some) };
    cells.iter().map(value).collect()
}
