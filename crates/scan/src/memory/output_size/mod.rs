//! Size limits for functions whose result can be far larger than their arguments.
//!
//! `repeat('x', 1000000000000)` allocates its result at once, outside the memory pool, and a failed
//! allocation aborts the process. Here the result for one batch may exceed its longest input column
//! by at most [`growth_limit`].

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature,
};

mod concat_operator;
pub mod estimates;
mod implicit_calls;
mod ranges;
mod row_copies;
mod string_agg;

use alluvium_stdx::memory::scaled;
pub use concat_operator::BoundConcat;
use estimates::Call;
pub(crate) use estimates::{extent, values_in};
pub use implicit_calls::BoundFunctions;
pub use row_copies::{rows_beside_constants, to_unnest};
pub use string_agg::bounded_string_agg;

/// Bytes of a result beyond the longest column that it is made of.
fn growth_limit() -> u128 {
    scaled(256 * 1024 * 1024) as u128
}

/// The functions, and what makes a result long. Of the others, a result is as long as a number or a part of an argument, or at most a
/// few times as long, however often they are called (`upper`).
pub const FUNCTIONS: [(&str, Growth); 33] = [
    ("repeat", Growth::Copies),
    ("array_repeat", Growth::Copies),
    ("lpad", Growth::Parts),
    ("rpad", Growth::Parts),
    ("array_resize", Growth::Filled),
    ("range", Growth::Steps),
    ("generate_series", Growth::Steps),
    ("concat", Growth::Joined),
    ("concat_ws", Growth::Separated),
    ("overlay", Growth::Joined),
    ("array_append", Growth::Joined),
    ("array_prepend", Growth::Joined),
    ("array_concat", Growth::Joined),
    ("array_replace", Growth::Joined),
    // These give each row a part of a text that may be the same for all.
    ("left", Growth::Joined),
    ("right", Growth::Joined),
    ("substr", Growth::Joined),
    ("substr_index", Growth::Joined),
    ("split_part", Growth::Joined),
    ("btrim", Growth::Joined),
    ("ltrim", Growth::Joined),
    ("rtrim", Growth::Joined),
    ("translate", Growth::Joined),
    ("encode", Growth::Doubled),
    ("to_char", Growth::Formatted),
    ("replace", Growth::Replaced),
    ("string_to_array", Growth::Split),
    ("regexp_replace", Growth::Rewritten),
    ("regexp_match", Growth::Captured),
    ("array_to_string", Growth::Delimited),
    ("array_replace_n", Growth::Exchanged),
    ("array_replace_all", Growth::Exchanged),
    ("arrays_zip", Growth::Zipped),
];

/// What makes a result long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Growth {
    /// Copies of the first argument; the second is their number.
    Copies,
    /// Characters; the second argument is their number.
    Parts,
    /// Copies of the third argument; the second is their number.
    Filled,
    /// Steps from the first argument to the second; the third is the length of one.
    Steps,
    /// The arguments, one behind the other.
    Joined,
    /// The same, with the first between the others.
    Separated,
    /// The first argument, with two signs for each byte.
    Doubled,
    /// The second argument, whose signs stand for parts of a time.
    Formatted,
    /// The third argument, wherever the second is in the first.
    Replaced,
    /// Parts of the first argument, between those that are the second.
    Split,
    /// The third argument, wherever the pattern is in the first: it may have what was found there.
    Rewritten,
    /// What the groups of a pattern have of the first argument: one may be within another.
    Captured,
    /// The second argument, or the third, for each value of a list.
    Delimited,
    /// The third argument, for each value of a list.
    Exchanged,
    /// As many values of each list as the longest has.
    Zipped,
}

/// A function that is asked only for what there is room for.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Bounded {
    function: Arc<ScalarUDF>,
    length: Growth,
}

/// Returns the functions, to take the places of those that are known.
pub fn bounded(known: &dyn FunctionRegistry) -> PlanResult<Vec<Arc<ScalarUDF>>> {
    FUNCTIONS.into_iter().map(|(name, length)| bounded_by(known, name, length)).collect()
}

fn bounded_by(
    known: &dyn FunctionRegistry,
    name: &str,
    length: Growth,
) -> PlanResult<Arc<ScalarUDF>> {
    Ok(Arc::new(ScalarUDF::from(Bounded { function: known.udf(name)?, length })))
}

// What a function does to be planned better is left out: it would put the function without a bound in its place.
impl ScalarUDFImpl for Bounded {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn aliases(&self) -> &[String] {
        self.function.aliases()
    }

    fn signature(&self) -> &Signature {
        self.function.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        self.function.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        self.function.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        self.function.return_field_from_args(args)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.function.documentation()
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        check(self.name(), self.length, &args)?;
        self.function.invoke_with_args(args)
    }
}

/// Refuses a call whose result would be too long.
fn check(name: &str, length: Growth, args: &ScalarFunctionArgs) -> PlanResult<()> {
    match length.is_too_long(&Call::of(args)?)? {
        // Without the number, which a view may hide.
        true => Err(too_long(&format!("the result of {name}"), growth_limit())),
        false => Ok(()),
    }
}

fn too_long(what: &str, limit: u128) -> DataFusionError {
    DataFusionError::ResourcesExhausted(format!("{what} exceeds the limit of {limit} bytes"))
}

impl Growth {
    /// Returns whether the result would exceed a limit.
    pub fn is_too_long(self, call: &Call) -> PlanResult<bool> {
        let bytes = self.bytes(call)?;
        // Nested calls that each grow by a large step could reach any size.
        let is_step = growth_limit() / 16 < bytes;
        Ok(growth_limit() < bytes
            || (is_step && 4 * growth_limit() < bytes.saturating_add(call.longest())))
    }

    /// Returns about how many bytes a result takes beyond the longest column that it is made of.
    pub fn bytes(self, call: &Call) -> PlanResult<u128> {
        Ok(match self {
            Self::Copies => call.copies(Some(0)),
            Self::Parts => call.characters(),
            // Without a value to fill with, there are as many nulls.
            Self::Filled => call.copies(Some(2)).max(call.copies(None)),
            Self::Steps => call.steps()?,
            Self::Joined => call.joined(),
            Self::Separated => call.separated(),
            Self::Doubled => call.extent(0),
            Self::Formatted => call.formatted(),
            Self::Replaced => call.replaced(),
            Self::Split => call.split(),
            Self::Rewritten => call.rewritten(),
            Self::Captured => call.captured(),
            Self::Delimited => call.delimited(),
            Self::Exchanged => call.exchanged(),
            Self::Zipped => call.zipped(),
        })
    }
}
