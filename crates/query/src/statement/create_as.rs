//! The names and types of the columns that `CREATE TABLE AS` makes.

#![expect(clippy::wildcard_enum_match_arm, reason = "few types and expressions have a size")]

use alluvium_rows::cast::with_zone;
use arrow::datatypes::{DataType, Schema, TimeUnit};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::ColumnDef;

use super::describe::Planned;
use crate::error::{Error, invalid};
use crate::mode::SqlMode;

/// `names` are those of the first columns.
pub(super) fn columns(
    query: &Planned,
    names: &[ColumnDef],
    mode: &SqlMode,
) -> Result<Schema, Error> {
    if query.columns.fields().len() < names.len() {
        return Err(invalid("the table has more column names than its query has columns"));
    }
    let fields = query.columns.fields().iter().enumerate().map(|(nth, field)| {
        let data_type = match (field.data_type(), declared_type(&query.plan, nth)) {
            (own, _) if !mode.is_postgresql() && mode.zone.is_none() => own.clone(),
            (DataType::Decimal128(_, own), Some(DataType::Decimal128(precision, scale))) => {
                DataType::Decimal128(precision, scale.max(*own))
            }
            (own, Some(_)) => own.clone(),
            // The type of a computed value is as narrow as its literals, and PostgreSQL's has no size.
            (DataType::Decimal128(_, scale), None) if mode.is_postgresql() => {
                DataType::Decimal128(38, *scale)
            }
            (DataType::Decimal256(_, scale), None) if mode.is_postgresql() => {
                DataType::Decimal128(38, *scale.min(&16))
            }
            (DataType::Timestamp(_, zone), None) if mode.is_postgresql() => {
                DataType::Timestamp(TimeUnit::Microsecond, zone.as_ref().map(|_| "UTC".into()))
            }
            (own, None) => {
                mode.zone_for(own).map_or_else(|| own.clone(), |_| with_zone(own, &"UTC".into()))
            }
        };
        field
            .as_ref()
            .clone()
            .with_data_type(data_type)
            .with_name(names.get(nth).map_or(field.name(), |it| &it.name.value))
    });
    Ok(Schema::new(Vec::from_iter(fields)))
}

/// Returns the type of a result column that is a cast, or a column of a table.
fn declared_type(plan: &LogicalPlan, nth: usize) -> Option<DataType> {
    let of_input = |column: &Column| {
        plan.inputs()
            .into_iter()
            .find_map(|input| declared_type(input, input.schema().maybe_index_of_column(column)?))
    };
    match plan {
        LogicalPlan::TableScan(scan) if scan.table_name.table().contains('(') => None,
        LogicalPlan::TableScan(_) => Some(plan.schema().field(nth).data_type().clone()),
        LogicalPlan::Projection(list) => match list.expr[nth].clone().unalias() {
            Expr::Cast(cast) => Some(cast.field.data_type().clone()),
            other => of_input(other.try_as_col()?),
        },
        LogicalPlan::Union(_) => None,
        _ => of_input(&plan.schema().qualified_field(nth).into()),
    }
}
