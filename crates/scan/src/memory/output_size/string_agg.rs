//! `string_agg` with a limit on its delimiter, for which DataFusion reserves no memory.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::functions_aggregate::string_agg::StringAgg;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature,
};
use datafusion::physical_expr::expressions::Literal;

/// Bytes of a delimiter.
const DELIMITER_BYTES_MAX: usize = 1024;

/// Returns the function that takes the place of DataFusion's.
pub fn bounded_string_agg() -> AggregateUDF {
    AggregateUDF::from(BoundedStringAgg { any: StringAgg::new() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct BoundedStringAgg {
    any: StringAgg,
}

impl AggregateUDFImpl for BoundedStringAgg {
    fn name(&self) -> &'static str {
        "string_agg"
    }

    fn signature(&self) -> &Signature {
        self.any.signature()
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        self.any.return_type(types)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> PlanResult<Vec<FieldRef>> {
        self.any.state_fields(args)
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> PlanResult<Box<dyn Accumulator>> {
        check_delimiter(&args)?;
        self.any.accumulator(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        self.any.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> PlanResult<Box<dyn GroupsAccumulator>> {
        check_delimiter(&args)?;
        self.any.create_groups_accumulator(args)
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Reversed(Arc::new(bounded_string_agg()))
    }
}

fn check_delimiter(args: &AccumulatorArgs<'_>) -> PlanResult<()> {
    let literal = args.exprs.get(1).and_then(|delimiter| delimiter.downcast_ref::<Literal>());
    let text = literal.and_then(|literal| literal.value().try_as_str().flatten());
    match text.is_none_or(|text| text.len() <= DELIMITER_BYTES_MAX) {
        true => Ok(()),
        false => {
            let reason = format!("the delimiter of string_agg exceeds {DELIMITER_BYTES_MAX} bytes");
            Err(DataFusionError::Plan(reason))
        }
    }
}
