//! The functions that write values as text, or convert them for a column.

use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _, ListArray, StructArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use datafusion::error::Result as PlanResult;

use alluvium_rows::cast::unpadded;
use alluvium_sql::with_floats_as_text;

use super::function::Function;
use crate::mode::{SqlMode, TextStyle};

impl TextStyle {
    /// Replaces floats, also in lists and structs, by their rounded text, if the style rounds them.
    #[must_use]
    pub fn with_rounded_floats(self, values: &ArrayRef) -> ArrayRef {
        match with_floats_as_text(values.data_type()) {
            to if self.extra_float_digits.is_none() || to == *values.data_type() => {
                Arc::clone(values)
            }
            DataType::List(field) => {
                let (_, offsets, elements, nulls) = values.as_list::<i32>().clone().into_parts();
                Arc::new(ListArray::new(field, offsets, self.with_rounded_floats(&elements), nulls))
            }
            DataType::Struct(fields) => {
                let rows = values.as_struct();
                let columns = rows.columns().iter().map(|it| self.with_rounded_floats(it));
                Arc::new(StructArray::new(fields, columns.collect(), rows.nulls().cloned()))
            }
            _ => self.rounded(values).unwrap_or_else(|| Arc::clone(values)),
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct RoundedFloats {
    pub(super) style: TextStyle,
    /// Whether the result is a float again, as JSON needs it.
    pub(super) keeps_type: bool,
}

impl Function for RoundedFloats {
    const NAME: &'static str = "rounded_floats";

    fn result_type(&self, first: &DataType) -> DataType {
        if self.keeps_type { first.clone() } else { with_floats_as_text(first) }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let texts = self.style.with_rounded_floats(&args[0]);
        Ok(if self.keeps_type { cast(&texts, args[0].data_type())? } else { texts })
    }
}

/// PostgreSQL's text for each element of an array, in a zone.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct PrintedElements(pub(super) Option<Arc<str>>);

impl Function for PrintedElements {
    const NAME: &'static str = "printed_elements";

    fn result_type(&self, _first: &DataType) -> DataType {
        DataType::new_list(DataType::Utf8, true)
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        let (dialect, zone) = (alluvium_types::Dialect::Postgresql, self.0.clone());
        let mode = SqlMode { dialect, zone, ..SqlMode::default() };
        Ok(mode.printed(&args[0]).map_err(ArrowError::CastError)?)
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Trimmed;

impl Function for Trimmed {
    const NAME: &'static str = "trimmed";

    fn result_type(&self, first: &DataType) -> DataType {
        match first {
            DataType::List(of) => DataType::new_list(self.result_type(of.data_type()), true),
            _ => DataType::Utf8,
        }
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(unpadded(&args[0])?)
    }
}

/// Converts a value at once, so that the rows of a `VALUES` list need no common type of their own.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct Assigned {
    pub(super) column: String,
    pub(super) to: DataType,
    pub(super) mode: SqlMode,
}

impl Function for Assigned {
    const NAME: &'static str = "assigned";

    fn result_type(&self, _first: &DataType) -> DataType {
        self.to.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        self.mode.assign(&args[0], &self.to).map_err(|reason| {
            let message = format!("invalid value for column {:?}: {reason}", self.column);
            ArrowError::CastError(message).into()
        })
    }
}
