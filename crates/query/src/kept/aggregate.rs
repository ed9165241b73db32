//! The aggregation of a kept plan, with an accumulator for each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, UInt32Array, new_empty_array};
use datafusion::arrow::compute::{take, take_record_batch};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as PlanResult;
use datafusion::execution::context::SessionState;
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::aggregate::{AggregateFunctionExpr, LoweredAggregateBuilder};

use alluvium_scan::key_lookup::Miss;

use super::join::encoded;
use super::plan::{Run, batch};
use super::value::{Value, Widened};

/// The aggregates whose results are small, and depend on no order of rows.
const FUNCTIONS: [&str; 7] = ["avg", "bool_and", "bool_or", "count", "max", "min", "sum"];
const GROUPS_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct Aggregation {
    pub(super) keys: Vec<Value>,
    pub(super) calls: Vec<Call>,
    pub(super) schema: SchemaRef,
}

#[derive(Debug)]
pub(super) struct Call {
    function: Arc<AggregateFunctionExpr>,
    arguments: Vec<Value>,
    filter: Option<Value>,
}

impl Call {
    /// Returns `None` for a function that needs a whole plan.
    pub(super) fn of(
        call: Expr,
        input: &DFSchema,
        state: &SessionState,
    ) -> PlanResult<Option<Self>> {
        let widened = Widened::of(call.unalias_nested().data, input)?;
        let Widened { expr, schema, .. } = &widened;
        if !matches!(expr, Expr::AggregateFunction(it)
            if FUNCTIONS.contains(&it.func.name()) && it.params.order_by.is_empty())
        {
            return Ok(None);
        }
        let props = state.execution_props();
        let lowered =
            LoweredAggregateBuilder::new(expr, schema, schema.as_arrow(), props).build()?;
        let arguments = lowered.aggregate.expressions().into_iter().map(|it| widened.value(it));
        let (arguments, filter) = (arguments.collect(), lowered.filter.map(|it| widened.value(it)));
        Ok(Some(Self { function: lowered.aggregate, arguments, filter }))
    }

    fn total(&self, run: &Run<'_>, rows: &RecordBatch) -> Result<ScalarValue, Miss> {
        let mut accumulator = self.function.create_accumulator()?;
        let filter = self.filter.as_ref().filter(|_| 0 < rows.num_rows());
        let filtered = filter.map(|it| run.filter(it, rows)).transpose()?;
        let rows = filtered.as_ref().unwrap_or(rows);
        if 0 < rows.num_rows() {
            accumulator.update_batch(&run.arrays(&self.arguments, rows)?)?;
        }
        Ok(accumulator.evaluate()?)
    }
}

impl Aggregation {
    pub(super) fn run(&self, run: &Run<'_>, rows: &RecordBatch) -> Result<RecordBatch, Miss> {
        let (mut columns, groups) = match self.keys.is_empty() {
            true => (Vec::new(), vec![rows.clone()]),
            false => self.groups(run, rows)?,
        };
        for call in &self.calls {
            let totals =
                groups.iter().map(|it| call.total(run, it)).collect::<Result<Vec<_>, _>>()?;
            columns.push(match &totals[..] {
                [] => new_empty_array(self.schema.field(columns.len()).data_type()),
                [only] => only.to_array()?,
                _ => ScalarValue::iter_to_array(totals)?,
            });
        }
        batch(&self.schema, columns, groups.len())
    }

    /// Returns the keys of the groups, and the rows of each.
    fn groups(
        &self,
        run: &Run<'_>,
        rows: &RecordBatch,
    ) -> Result<(Vec<ArrayRef>, Vec<RecordBatch>), Miss> {
        let keys = run.arrays(&self.keys, rows)?;
        let (encoded, mut groups) = (encoded([&keys])?.remove(0), BTreeMap::<_, Vec<u32>>::new());
        for (row, key) in (0..).zip(&encoded) {
            groups.entry(key).or_default().push(row);
        }
        if GROUPS_MAX < groups.len() {
            return Err(Miss::NeedsScan);
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort();
        let firsts = UInt32Array::from_iter_values(groups.iter().map(|it| it[0]));
        let keys = keys.iter().map(|it| take(it, &firsts, None)).collect::<Result<_, _>>()?;
        let groups = groups.into_iter().map(|it| take_record_batch(rows, &UInt32Array::from(it)));
        Ok((keys, groups.collect::<Result<_, _>>()?))
    }
}
