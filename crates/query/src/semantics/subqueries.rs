//! The functions that the binder calls, mostly for decorrelated subqueries: see [`Internal`].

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
use datafusion::logical_expr::{Expr, ExprSchemable as _, lit};

use alluvium_sql::Internal;

use super::function::Function;
use super::rewrite::{replace, type_of};

pub(crate) fn internal_call(function: Internal, mut args: Vec<Expr>, schema: &DFSchema) -> Expr {
    match function {
        Internal::OnlyRow => OnlyRow.call(args),
        Internal::OrEmpty => OrEmpty.call(args),
        Internal::Positions => Positions.call(args),
        Internal::RowCount => RowCount.call(args),
        Internal::DocumentKey { is_by_value } => super::document_key(args.remove(0), is_by_value),
        Internal::Known(format) => match type_of(&args[0], schema) {
            DataType::Null => args.remove(0),
            data_type => crate::functions::json::mark(data_type, format).call(args),
        },
        // An argument without a type would make the key NULL.
        Internal::RowKey => {
            let typed = |arg: Expr| if type_of(&arg, schema).is_null() { lit(true) } else { arg };
            RowKey.call(args.into_iter().map(typed).collect())
        }
    }
}

/// A scalar subquery without rows gives NULL, whatever its column allows.
pub(super) fn make_nullable(subquery: &mut Expr, schema: &DFSchema) -> PlanResult<bool> {
    let is_needed = !subquery.nullable(schema)?;
    if is_needed {
        replace(subquery, |value| Nullable.call(vec![value]));
    }
    Ok(is_needed)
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
struct OnlyRow;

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
struct OrEmpty;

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
struct RowKey;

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
struct Positions;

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
struct RowCount;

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
pub(crate) fn with_nullable_conditions(term: LogicalPlan) -> PlanResult<LogicalPlan> {
    let schema = Arc::clone(term.schema());
    let list = schema.iter().map(|column| match column.1.data_type() {
        DataType::Boolean => Nullable.call(vec![column.into()]).alias(column.1.name()),
        _ => column.into(),
    });
    datafusion::logical_expr::builder::project(term, list)
}
