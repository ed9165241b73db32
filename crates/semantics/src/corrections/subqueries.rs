//! The functions that the binder calls for decorrelated subqueries.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array as _, ArrayRef, AsArray as _, Int64Array, ListArray, Scalar, new_empty_array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{cast, is_null, min, take};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::{DFSchema, exec_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::{Expr, ExprSchemable as _};

use super::function::Function;

/// A scalar subquery without rows gives NULL, whatever its column allows.
pub fn nullable(subquery: Expr, schema: &DFSchema) -> PlanResult<Expr> {
    Ok(if subquery.nullable(schema)? { subquery } else { Nullable.call(vec![subquery]) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Nullable;

impl Function for Nullable {
    const NAME: &'static str = "nullable";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(Arc::clone(&args[0]))
    }

    fn is_always_nullable(&self) -> bool {
        true
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct OnlyRow;

impl Function for OnlyRow {
    const NAME: &'static str = "only_row";

    fn result_type(&self, first: &DataType) -> DataType {
        if let DataType::List(element) = first {
            element.data_type().clone()
        } else {
            DataType::Null
        }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let lists = args[0].as_list::<i32>();
        let position = |row| match if lists.is_null(row) { 0 } else { lists.value_length(row) } {
            0 => Ok(None),
            1 => Ok(Some(i64::from(lists.value_offsets()[row]))),
            _ => {
                let message =
                    "more than one row returned by a subquery used as an expression".to_owned();
                let error = alluvium_functions::Error::Argument { sqlstate: "21000", message };
                Err(ArrowError::ExternalError(error.into()).into())
            }
        };
        let positions = (0..lists.len()).map(position).collect::<PlanResult<Int64Array>>()?;
        Ok(take(lists.values(), &positions, None)?)
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct OrEmpty;

impl Function for OrEmpty {
    const NAME: &'static str = "or_empty";

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let empty: ArrayRef = match args[0].data_type() {
            DataType::List(element) => {
                let (offsets, none) =
                    (OffsetBuffer::new_zeroed(1), new_empty_array(element.data_type()));
                Arc::new(ListArray::try_new(Arc::clone(element), offsets, none, None)?)
            }
            count => cast(&Int64Array::from(vec![0]), count)?,
        };
        Ok(zip(&is_null(&args[0])?, &Scalar::new(empty), &args[0])?)
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct RowKey;

impl Function for RowKey {
    const NAME: &'static str = "row_key";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Binary
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let fields = args.iter().map(|arg| SortField::new(arg.data_type().clone()));
        Ok(Arc::new(RowConverter::new(fields.collect())?.convert_columns(args)?.try_into_binary()?))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Positions;

impl Function for Positions {
    const NAME: &'static str = "positions";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::new_list(DataType::Int64, true)
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let mut longest = vec![0; args[0].len()];
        for arrays in args {
            let lengths = cast(&length(arrays)?, &DataType::Int64)?;
            for (longest, length) in longest.iter_mut().zip(lengths.as_primitive::<Int64Type>()) {
                *longest = length.unwrap_or(0).max(*longest);
            }
        }
        let lists = longest.into_iter().map(|last| Some((1..=last).map(Some)));
        Ok(Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists)))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct RowCount;

impl Function for RowCount {
    const NAME: &'static str = "row_count";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::Int64
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        match min(args[0].as_primitive::<Int64Type>()) {
            Some(..0) => exec_err!("LIMIT and OFFSET must not be negative"),
            _ => Ok(Arc::clone(&args[0])),
        }
    }
}

/// Declares the boolean columns of a recursive term nullable. The simplifier turns a `CASE` into a
/// condition that seems so, which the recursion would refuse.
pub fn with_nullable_conditions(term: LogicalPlan) -> PlanResult<LogicalPlan> {
    let schema = Arc::clone(term.schema());
    let list = schema.iter().map(|column| match column.1.data_type() {
        DataType::Boolean => Nullable.call(vec![column.into()]).alias(column.1.name()),
        _ => column.into(),
    });
    datafusion::logical_expr::builder::project(term, list)
}
