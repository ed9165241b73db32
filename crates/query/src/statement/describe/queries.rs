//! The queries of a change, with the types of the columns that get their values.

use datafusion::arrow::datatypes::DataType;

use alluvium_types::TextFormat;

use super::Described;
use crate::error::Error;
use crate::parse::statement::Statement;
use crate::scope::QueryScope;
use crate::snapshot::DatasetAt;
use crate::statement::Change;
use crate::statement::ddl::DdlAction;
use crate::statement::writes::{NewRows, Work};

/// A query, and for some of its columns the position and the type that each is assigned to.
type Assigning<'c> = (&'c Statement, Vec<(usize, DataType)>);

fn type_of(table: &DatasetAt, column: &str) -> Option<DataType> {
    let uuid = alluvium_types::DataType::Formatted(TextFormat::Uuid);
    match table.schema.field(column)?.data_type == uuid {
        true => Some(Described::UUID),
        false => Some(table.arrow.field_with_name(column).ok()?.data_type().clone()),
    }
}

fn types_from(
    first: usize,
    table: Option<&DatasetAt>,
    columns: &[String],
) -> Vec<(usize, DataType)> {
    (first..).zip(columns).filter_map(|(nth, it)| Some((nth, type_of(table?, it)?))).collect()
}

/// Returns the queries in the order in which they run.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other statements take no parameters")]
pub(super) fn of<'c>(change: &'c Change, scope: &QueryScope) -> Result<Vec<Assigning<'c>>, Error> {
    let find = |table: &str| scope.pending.find(&scope.sources.view, table, scope.at);
    let of_rows = |new: &'c NewRows| {
        Ok::<_, Error>((&new.rows, types_from(0, find(&new.name)?.as_ref(), &new.columns)))
    };
    let mut queries = Vec::new();
    match change {
        Change::Insert(new) => queries.push(of_rows(new)?),
        Change::Modify(change) => {
            queries.extend(change.proposed.as_ref().map(of_rows).transpose()?);
            let table = find(&change.name)?;
            let width = table.as_ref().map_or(0, |it| it.schema.fields.len());
            let actions = change.actions.iter().zip(change.value_columns(width));
            let types =
                actions.flat_map(|(it, at)| types_from(at.start, table.as_ref(), &it.columns));
            queries.extend(change.query.as_ref().map(|query| (query, types.collect())));
        }
        Change::With(steps) => {
            for step in steps {
                match &step.work {
                    Work::Query(query) => queries.push((query, Vec::new())),
                    Work::Write(change) => queries.extend(of(change, scope)?),
                }
            }
            return Ok(queries);
        }
        Change::Define(ddl) => {
            for action in &ddl.actions {
                let DdlAction::CreateTable(table) = action else { continue };
                queries.extend(table.rows.as_ref().map(|rows| (rows, Vec::new())));
            }
        }
        _ => {}
    }
    queries.extend(change.result().map(|query| (query, Vec::new())));
    Ok(queries)
}
