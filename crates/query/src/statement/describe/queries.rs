//! The queries of a change, in a form that can be planned without running any of them.

use crate::parse::MAIN;
use crate::parse::build::{self, Rows};
use crate::parse::statement::Statement;
use crate::statement::capture::CAPTURED;
use datafusion::arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::Query;

use alluvium_types::{Field, TextFormat};

use super::Described;
use crate::error::Error;
use crate::scope::QueryScope;
use crate::statement::ddl::DdlAction;
use crate::statement::modify::{SOURCE_TABLE, Source, TARGET_TABLE};
use crate::statement::{Change, NewRows};

fn is_uuid(column: &Field) -> bool {
    column.data_type == alluvium_types::DataType::Formatted(TextFormat::Uuid)
}

/// Returns each query with the types of the columns to which its last values are assigned.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other statements take no parameters")]
pub(super) fn of(
    change: Change,
    scope: &QueryScope,
) -> Result<Vec<(Statement, Vec<DataType>)>, Error> {
    let types = |table: &str, columns: &[String]| {
        let table = scope.pending.find(&scope.sources.view, table, scope.at)?;
        let type_of = |name: &String| match table.as_ref()? {
            table if is_uuid(table.schema.field(name)?) => Some(Described::UUID),
            table => Some(table.arrow.field_with_name(name).ok()?.data_type().clone()),
        };
        Ok::<_, Error>(columns.iter().filter_map(type_of).collect())
    };
    let of_rows = |new: NewRows| Ok::<_, Error>((new.rows, types(&new.name, &new.columns)?));
    let mut queries = Vec::new();
    match change {
        Change::Insert(new) => queries.push(of_rows(new)?),
        Change::Define(ddl) => {
            for action in ddl.actions {
                let DdlAction::CreateTable(table) = action else { continue };
                queries.extend(table.rows.map(|rows| (rows, Vec::new())));
            }
        }
        Change::Modify(change) => {
            let table =
                Rows::of(build::table(vec![build::name(MAIN), build::name(&change.name)], None))
                    .all();
            let source = match change.source {
                Some(Source::Query(query)) => query.query()?,
                Some(Source::Proposed(new)) => {
                    queries.push(of_rows(new)?);
                    table.clone()
                }
                None => table.clone(),
            };
            let with = build::with([(SOURCE_TABLE, source), (TARGET_TABLE, table)]);
            let captured = change
                .returned
                .iter()
                .flat_map(|it| &it.schema.fields)
                .filter(|it| it.name.starts_with(CAPTURED));
            for action in change.actions {
                let query = Query {
                    with: Some(with.clone()),
                    ..Rows::of(build::subquery(action.query.query()?, "action")).all()
                };
                let types = types(&change.name, &action.columns)?
                    .into_iter()
                    .chain(captured.clone().map(|_| DataType::Null));
                queries.push((scope.derive(query), types.collect()));
            }
        }
        _ => {}
    }
    Ok(queries)
}
