//! `sum` and `avg` of intervals, which keep no rows.

use datafusion::arrow::array::{ArrayRef, AsArray as _};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::Accumulator;

use alluvium_functions::IntervalTotal;

use super::failure;

const COUNTER: DataType = DataType::Decimal128(38, 0);

#[derive(Debug)]
pub(super) struct Total {
    function: &'static str,
    total: IntervalTotal,
}

impl Total {
    /// Returns `None` for another function.
    pub(super) fn of(function: &'static str) -> Option<Self> {
        matches!(function, "interval_avg" | "interval_sum")
            .then(|| Self { function, total: IntervalTotal::default() })
    }

    pub(super) fn state_fields(&self, name: &str) -> Vec<FieldRef> {
        let field = |nth| Field::new(format!("{name}[{nth}]"), COUNTER, true).into();
        (0..self.total.0.len()).map(field).collect()
    }

    fn add(&mut self, values: &ArrayRef, sign: i128) -> PlanResult<()> {
        self.total.add_all(values, sign).map_err(|error| failure(self.function, error))
    }
}

impl Accumulator for Total {
    fn update_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.add(&values[0], 1)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> PlanResult<()> {
        self.add(&values[0], -1)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn state(&mut self) -> PlanResult<Vec<ScalarValue>> {
        let value = |it| ScalarValue::new_primitive::<Decimal128Type>(Some(it), &COUNTER);
        self.total.0.into_iter().map(value).collect()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> PlanResult<()> {
        for (sum, parts) in self.total.0.iter_mut().zip(states) {
            *sum += parts.as_primitive::<Decimal128Type>().iter().flatten().sum::<i128>();
        }
        Ok(())
    }

    fn evaluate(&mut self) -> PlanResult<ScalarValue> {
        let result = self.total.result(self.function == "interval_avg");
        Ok(ScalarValue::IntervalMonthDayNano(result.map_err(|it| failure(self.function, it))?))
    }

    fn size(&self) -> usize {
        size_of_val(self)
    }
}
