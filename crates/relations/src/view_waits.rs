//! `wait_for_view(view, index)`. It only records its call: the node waits before it returns the
//! result, so that a waiting client takes no query slot.

use std::sync::Arc;

use arrow::array::{AsArray as _, BooleanArray};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::logical_expr::ScalarUDF;

use alluvium_rows::cast::cast;
use alluvium_scan::scope::QueryScope;
use alluvium_scan::sql::WAIT_FOR_VIEW;
use alluvium_semantics::error::{Error, invalid, unsupported};
use alluvium_semantics::functions::Plain;
use alluvium_state_machine::catalog;
use alluvium_types::{Incarnation, LogIndex, Object};

use crate::name_lookup::object;

/// Returns the function.
pub fn wait_for_view(scope: &Arc<QueryScope>) -> ScalarUDF {
    let scope = Arc::clone(scope);
    let call = Plain::new((WAIT_FOR_VIEW, 2..=2), DataType::Boolean, move |arguments, _| {
        let names = cast(&arguments[0], &DataType::Utf8)?;
        let indexes = cast(&arguments[1], &DataType::Int64)?;
        let calls = names.as_string::<i32>().iter().zip(indexes.as_primitive::<Int64Type>());
        let one = |(name, index): (Option<&str>, Option<i64>)| {
            name.zip(index)
                .map(|(name, index)| record(name, index, &scope).map(|()| true))
                .transpose()
        };
        Ok(Arc::new(calls.map(one).collect::<Result<BooleanArray, Error>>()?))
    });
    call.volatile().into()
}

fn record(name: &str, index: i64, scope: &QueryScope) -> Result<(), Error> {
    let index =
        u64::try_from(index).map_err(|_negative| invalid(format!("{index} is not a log index")))?;
    let misplaced = || unsupported("wait_for_view() in a statement that reads or writes a table");
    let waits = scope.pending.view_waits.as_ref().filter(|_| scope.within.is_none());
    // The statement would read the rows from before the wait.
    let waits = waits.filter(|_| scope.stats.datasets().is_empty()).ok_or_else(misplaced)?;
    let view = scope.sources.view.as_ref();
    let table = match object(&alluvium_sql::parser::table_name(name)?, scope)? {
        (_, Object::Dataset(table)) if table.incarnation == Incarnation::UNMADE => {
            return Err(unsupported("waiting for a view that is not committed"));
        }
        (_, Object::Dataset(table)) if catalog::materialized_definition(view, table)?.is_some() => {
            table
        }
        // There it is evaluated as a plain view.
        (_, Object::View(_)) if view.branch().is_some() => return Ok(()),
        (name, _) => {
            return Err(Error::refused("42809", format!("{name:?} is not a materialized view")));
        }
    };
    match waits.add(table, LogIndex(index)) {
        true => Ok(()),
        false => Err(unsupported("wait_for_view() after the first rows of a result")),
    }
}
