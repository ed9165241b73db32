//! Window functions that evaluate each frame by itself, as `EXCLUDE` requires.
//!
//! Their time is the sum of the sizes of all frames.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array as _, ArrayRef, AsArray as _};
use datafusion::arrow::compute::{cast, filter, partition};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Int64Type};
use datafusion::common::{ScalarValue, exec_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    Expr, PartitionEvaluator, Signature, Volatility, WindowFunctionDefinition, WindowUDFImpl, lit,
};

use alluvium_sql::Exclusion;

use super::function::Function;
use super::windows::AggregateCall;

/// Carries `EXCLUDE` as a constant partition key, because DataFusion's frames lack it.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Marker;

impl Function for Marker {
    const NAME: &'static str = alluvium_sql::markers::EXCLUSION;

    fn result_type(&self, first: &DataType) -> DataType {
        first.clone()
    }

    fn evaluate(&self, args: &[ArrayRef]) -> PlanResult<ArrayRef> {
        Ok(Arc::clone(&args[0]))
    }
}

pub fn exclusion_marker(exclusion: Exclusion) -> Expr {
    Marker.call(vec![lit(format!("{exclusion:?}"))])
}

pub(super) fn take_exclusion(keys: &mut Vec<Expr>) -> Option<Exclusion> {
    let mut all = [Exclusion::CurrentRow, Exclusion::Group, Exclusion::Ties].into_iter();
    all.find(|it| keys.pop_if(|key| *key == exclusion_marker(*it)).is_some())
}

/// Replaces an aggregate, or a function that returns a value of another row.
pub(super) fn evaluate_each(call: &mut WindowFunction, exclusion: Option<Exclusion>) {
    let params = &mut call.params;
    match call.fun.name() {
        "first_value" => params.args.push(lit(1_i64)),
        "last_value" => params.args.push(lit(-1_i64)),
        _ => {}
    }
    params.args.push(params.filter.take().map_or(lit(true), |filter| *filter));
    let each = EachFrame {
        function: call.fun.clone(),
        exclusion,
        is_distinct: std::mem::take(&mut params.distinct),
        signature: Signature::variadic_any(Volatility::Immutable),
    };
    call.fun = WindowFunctionDefinition::WindowUDF(Arc::new(each.into()));
}

/// The last argument is the aggregate's `FILTER`.
#[derive(Debug, PartialEq, Eq, Hash)]
struct EachFrame {
    function: WindowFunctionDefinition,
    exclusion: Option<Exclusion>,
    is_distinct: bool,
    signature: Signature,
}

impl WindowUDFImpl for EachFrame {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> PlanResult<FieldRef> {
        let fields = args.input_fields();
        let result = self.function.return_field(&fields[..fields.len() - 1], args.name())?;
        Ok(Arc::new(Field::clone(&result).with_name(args.name())))
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs<'_>,
    ) -> PlanResult<Box<dyn PartitionEvaluator>> {
        let count = args.input_fields().len() - 1;
        let aggregate = match &self.function {
            WindowFunctionDefinition::AggregateUDF(it) => {
                Some(AggregateCall::new(it, &args, count, self.is_distinct)?)
            }
            WindowFunctionDefinition::WindowUDF(_) => None,
        };
        let direction = match self.name() {
            "lag" => Some(-1),
            "lead" => Some(1),
            _ => None,
        };
        Ok(Box::new(Frames {
            direction,
            aggregate,
            count,
            ignores_nulls: args.ignore_nulls(),
            exclusion: self.exclusion,
            row: 0,
            groups: Vec::new(),
        }))
    }
}

/// The frames of one partition. Its columns are the arguments, the filter and the sort keys.
#[derive(Debug)]
struct Frames {
    /// Without one, the second argument is the position of the result in the frame.
    aggregate: Option<AggregateCall>,
    /// For `lag` and `lead`, whose position is relative to the current row.
    direction: Option<i64>,
    /// The number of arguments.
    count: usize,
    ignores_nulls: bool,
    exclusion: Option<Exclusion>,
    /// The current row. Each is evaluated once, in order.
    row: usize,
    groups: Vec<Range<usize>>,
}

impl Frames {
    fn peers(&mut self, columns: &[ArrayRef]) -> PlanResult<Range<usize>> {
        if self.row == 0 && self.count + 1 < columns.len() {
            self.groups = partition(&columns[self.count + 1..])?.ranges();
        }
        let group = self.groups.get(self.groups.partition_point(|it| it.end <= self.row));
        Ok(group.cloned().unwrap_or(0..columns[0].len()))
    }

    /// Returns the parts of the current frame that are not excluded.
    fn parts(
        &mut self,
        columns: &[ArrayRef],
        frame: &Range<usize>,
    ) -> PlanResult<Vec<Range<usize>>> {
        let current = self.row..self.row + 1;
        let (excluded, kept) = match self.exclusion {
            None => (0..0, 0..0),
            Some(Exclusion::CurrentRow) => (current, 0..0),
            Some(Exclusion::Group) => (self.peers(columns)?, 0..0),
            Some(Exclusion::Ties) => (self.peers(columns)?, current),
        };
        let parts = [0..excluded.start, kept, excluded.end..frame.end].into_iter();
        Ok(parts
            .map(|it| it.start.max(frame.start)..it.end.min(frame.end))
            .filter(|it| !it.is_empty())
            .collect())
    }

    fn shifted(&self, columns: &[ArrayRef], offset: i64) -> PlanResult<ScalarValue> {
        let row = isize::try_from(offset).ok().and_then(|it| self.row.checked_add_signed(it));
        match (row.filter(|it| *it < columns[0].len()), columns[..self.count].get(2)) {
            _ if self.ignores_nulls => exec_err!("IGNORE NULLS needs a constant offset"),
            (Some(row), _) => ScalarValue::try_from_array(&columns[0], row),
            (None, Some(default)) => {
                ScalarValue::try_from_array(default, self.row)?.cast_to(columns[0].data_type())
            }
            (None, None) => columns[0].data_type().try_into(),
        }
    }

    /// A negative position counts from the end.
    fn pick(&self, columns: &[ArrayRef], parts: Vec<Range<usize>>) -> PlanResult<ScalarValue> {
        let (values, position) =
            (&columns[0], cast(&columns[1].slice(self.row, 1), &DataType::Int64)?);
        let mut rows =
            parts.into_iter().flatten().filter(|it| !self.ignores_nulls || values.is_valid(*it));
        let skipped = |nth: i64| usize::try_from(nth.unsigned_abs() - 1).unwrap_or(usize::MAX);
        let found = match position.as_primitive::<Int64Type>().iter().flatten().next() {
            None => None,
            Some(offset) if let Some(sign) = self.direction => {
                return self.shifted(columns, offset.saturating_mul(sign));
            }
            Some(0) => return exec_err!("the position of nth_value cannot be zero"),
            Some(nth @ 1..) => rows.nth(skipped(nth)),
            Some(nth) => rows.nth_back(skipped(nth)),
        };
        found.map_or_else(
            || values.data_type().try_into(),
            |row| ScalarValue::try_from_array(values, row),
        )
    }
}

impl PartitionEvaluator for Frames {
    fn uses_window_frame(&self) -> bool {
        true
    }

    fn evaluate(&mut self, columns: &[ArrayRef], frame: &Range<usize>) -> PlanResult<ScalarValue> {
        let parts = self.parts(columns, frame)?;
        let result = match &self.aggregate {
            None => self.pick(columns, parts),
            Some(aggregate) => {
                let mut total = aggregate.accumulator()?;
                for part in parts {
                    let within = |nth: usize| columns[nth].slice(part.start, part.len());
                    let wanted = cast(&within(self.count), &DataType::Boolean)?;
                    let rows = (0..self.count).map(|nth| filter(&within(nth), wanted.as_boolean()));
                    total.update_batch(&rows.collect::<Result<Vec<_>, _>>()?)?;
                }
                total.evaluate()
            }
        };
        self.row += 1;
        result
    }
}
