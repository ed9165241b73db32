//! An aggregate function in two stages, between which its states are a column of structs.
//!
//! Both stages run the function's own accumulator, so its types, rounding and errors are unchanged.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray as _, BooleanArray, StructArray, new_null_array};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use datafusion::common::{DFSchema, internal_err};
use datafusion::error::Result as PlanResult;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::format_state_name;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, EmitTo, Expr, ExprSchemable as _,
    GroupsAccumulator, Signature, Volatility, ident,
};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::Column;

use alluvium_scan::memory::long_values::may_be_long;

/// The functions whose states are about as large as their result, and can be merged in any order.
const MERGEABLE: [&str; 8] =
    ["avg", "bool_and", "bool_or", "count", "max", "min", "sum", "wide_avg"];

/// Returns the two stages of a call with `GROUP BY`, if it has them. The first makes the column
/// `states`, and the second reads it.
pub(super) fn split(call: &Expr, states: &str, input: &DFSchema) -> Option<[Expr; 2]> {
    let (table, result) = call.to_field(input).ok()?;
    let Expr::AggregateFunction(AggregateFunction { func, params }) = call.clone().unalias() else {
        return None;
    };
    let ([argument], false, []) = (&params.args[..], params.distinct, &params.order_by[..]) else {
        return None;
    };
    let argument = argument.to_field(input).ok()?.1;
    if !MERGEABLE.contains(&func.name()) || may_be_long(result.data_type()) {
        return None;
    }
    let whole = bind(&func, &argument).ok().filter(|it| it.groups_accumulator_supported())?;
    let fields = whole.state_fields().ok()?.into_iter().enumerate();
    let first = Stage {
        name: format!("{}_state", func.name()),
        function: func,
        argument,
        states: fields
            .map(|(nth, it)| Field::new(nth.to_string(), it.data_type().clone(), true))
            .collect(),
        result: None,
        signature: Signature::any(1, Volatility::Immutable),
    };
    let name = format!("{}_merge", first.function.name());
    let second =
        AggregateUDF::from(Stage { name, result: Some(Arc::clone(&result)), ..first.clone() });
    Some([
        Expr::AggregateFunction(AggregateFunction { func: Arc::new(first.into()), params })
            .alias(states),
        second.call(vec![ident(states)]).alias_qualified(table, result.name()),
    ])
}

fn bind(function: &Arc<AggregateUDF>, argument: &FieldRef) -> PlanResult<AggregateFunctionExpr> {
    let schema = Schema::new([Arc::clone(argument)]);
    AggregateExprBuilder::new(Arc::clone(function), vec![Arc::new(Column::new(argument.name(), 0))])
        .schema(Arc::new(schema))
        .alias(function.name())
        .build()
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Stage {
    name: String,
    function: Arc<AggregateUDF>,
    argument: FieldRef,
    states: Fields,
    /// Only the second stage has one.
    result: Option<FieldRef>,
    signature: Signature,
}

impl AggregateUDFImpl for Stage {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _types: &[DataType]) -> PlanResult<DataType> {
        Ok(self.return_field(&[])?.data_type().clone())
    }

    fn return_field(&self, _fields: &[FieldRef]) -> PlanResult<FieldRef> {
        let states = || Arc::new(Field::new_struct(&self.name, self.states.clone(), true));
        Ok(self.result.clone().unwrap_or_else(states))
    }

    fn is_nullable(&self) -> bool {
        self.result.as_ref().is_none_or(|it| it.is_nullable())
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        let named =
            |it: &FieldRef| Field::clone(it).with_name(format_state_name(args.name, it.name()));
        Ok(self.states.iter().map(named).map(Arc::new).collect())
    }

    fn accumulator(&self, _args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        internal_err!("{} needs GROUP BY", self.name)
    }

    fn groups_accumulator_supported(&self, _args: AccumulatorArgs<'_>) -> bool {
        true
    }

    fn create_groups_accumulator(
        &self,
        _args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn GroupsAccumulator>> {
        let inner = bind(&self.function, &self.argument)?.create_groups_accumulator()?;
        Ok(Box::new(Groups { stage: self.clone(), inner }))
    }
}

struct Groups {
    stage: Stage,
    inner: Box<dyn GroupsAccumulator>,
}

impl GroupsAccumulator for Groups {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        match (&self.stage.result, filter) {
            (None, _) => self.inner.update_batch(values, groups, filter, count),
            (Some(_), None) => {
                self.inner.merge_batch(values[0].as_struct().columns(), groups, None, count)
            }
            // DataFusion creates the empty grouping set of an empty input with a row that it
            // filters out. The second stage has no other filter, and a merge accepts none.
            (Some(_), Some(_)) => {
                let nulls = new_null_array(self.stage.argument.data_type(), groups.len());
                self.inner.update_batch(&[nulls], groups, filter, count)
            }
        }
    }

    fn merge_batch(
        &mut self,
        states: &[ArrayRef],
        groups: &[usize],
        filter: Option<&BooleanArray>,
        count: usize,
    ) -> PlanResult<()> {
        self.inner.merge_batch(states, groups, filter, count)
    }

    fn state(&mut self, emit_to: EmitTo) -> PlanResult<Vec<ArrayRef>> {
        self.inner.state(emit_to)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> PlanResult<ArrayRef> {
        match self.stage.result {
            Some(_) => self.inner.evaluate(emit_to),
            None => Ok(Arc::new(StructArray::try_new(
                self.stage.states.clone(),
                self.state(emit_to)?,
                None,
            )?)),
        }
    }

    fn supports_convert_to_state(&self) -> bool {
        self.inner.supports_convert_to_state()
    }

    fn convert_to_state(
        &self,
        values: &[ArrayRef],
        filter: Option<&BooleanArray>,
    ) -> PlanResult<Vec<ArrayRef>> {
        match self.stage.result {
            Some(_) => Ok(values[0].as_struct().columns().to_vec()),
            None => self.inner.convert_to_state(values, filter),
        }
    }

    fn size(&self) -> usize {
        self.inner.size()
    }
}
