//! The names and types of the columns that `CREATE TABLE AS` makes.

#![expect(clippy::wildcard_enum_match_arm, reason = "few types and expressions have a size")]

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType, Schema, TimeUnit};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::ColumnDef;

use alluvium_relations::lower::result::type_modifier;
use alluvium_rows::cast::with_zone;
use alluvium_semantics::error::{Error, invalid};
use alluvium_semantics::mode::SqlMode;
use alluvium_sql::{DECLARED_TYPE, NUMERIC_SCALE, UNSIZED_NUMERIC};

use super::describe::Planned;

/// The most places that are stored of a decimal of 256 bits.
const WIDE_SCALE: i8 = 16;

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
        let name = names.get(nth).map_or(field.name(), |it| &it.name.value);
        let mut field = field.as_ref().clone().with_name(name);
        let is_unsized = mode.is_postgresql() && type_modifier(&field).is_none();
        let data_type = match field.data_type().clone() {
            own if !mode.is_postgresql() && mode.zone.is_none() => own,
            DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale)
                if is_unsized =>
            {
                field.metadata_mut().insert(DECLARED_TYPE.to_owned(), UNSIZED_NUMERIC.to_owned());
                unsized_numeric(precision, scale)
            }
            own if is_declared(&query.plan, nth) => own,
            DataType::Timestamp(_, zone) if mode.is_postgresql() => {
                DataType::Timestamp(TimeUnit::Microsecond, zone.map(|_| "UTC".into()))
            }
            own => {
                mode.zone_for(&own).map_or_else(|| own.clone(), |_| with_zone(&own, &"UTC".into()))
            }
        };
        field.with_data_type(data_type)
    });
    Ok(Schema::new(Vec::from_iter(fields)))
}

/// Returns the type that stores a computed decimal: with the places of a `numeric` column, as far as
/// its integer digits leave room for them.
pub(super) fn unsized_numeric(precision: u8, scale: i8) -> DataType {
    let free = i16::from(DECIMAL128_MAX_PRECISION) - i16::from(precision) + i16::from(scale);
    let own = if DECIMAL128_MAX_PRECISION < precision { scale.min(WIDE_SCALE) } else { scale };
    let places = i8::try_from(free).map_or(NUMERIC_SCALE, |free| free.min(NUMERIC_SCALE));
    DataType::Decimal128(DECIMAL128_MAX_PRECISION, own.max(places))
}

/// Returns whether a result column is a cast, or a column of a table.
fn is_declared(plan: &LogicalPlan, nth: usize) -> bool {
    let of_input = |column: &Column| {
        let mut inputs = plan.inputs().into_iter();
        inputs.any(|it| {
            it.schema().maybe_index_of_column(column).is_some_and(|nth| is_declared(it, nth))
        })
    };
    match plan {
        LogicalPlan::TableScan(scan) => !scan.table_name.table().contains('('),
        LogicalPlan::Projection(list) => match list.expr[nth].clone().unalias() {
            Expr::Cast(_) => true,
            other => other.try_as_col().is_some_and(of_input),
        },
        LogicalPlan::Union(_) => false,
        _ => of_input(&plan.schema().qualified_field(nth).into()),
    }
}
