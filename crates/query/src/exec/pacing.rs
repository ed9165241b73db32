//! Functions and operators whose time grows with the product of the lengths of two arguments.
//!
//! A library's kernel cannot be interrupted. So these run on a few rows at a time, with a check for
//! cancellation in between, and a single row that could take minutes is refused.

mod levenshtein;
pub(crate) mod patterns;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{Array, AsArray as _};
use arrow::compute::{cast, concat};
use arrow::datatypes::{DataType, FieldRef, UInt64Type};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature,
};

use alluvium_semantics::cancellation::check_cancelled;

const FUNCTIONS: [&str; 11] = [
    "array_has_all",
    "btrim",
    "levenshtein",
    "ltrim",
    "regexp_count",
    "regexp_instr",
    "regexp_like",
    "regexp_match",
    "regexp_replace",
    "rtrim",
    "strpos",
];
/// The largest product of lengths in one row.
const ROW_STEPS_MAX: u64 = 1 << 34;
/// The steps between two checks for cancellation.
const SLICE_STEPS: u64 = 1 << 26;
/// The steps of a single row that are not worth a check.
const UNCHECKED_STEPS: u64 = 1 << 16;
/// What it may cost to compile a row's own pattern.
const COMPILE_STEPS: u64 = SLICE_STEPS / 32;

/// Returns the paced functions, to replace those that are known.
pub(crate) fn paced(known: &dyn FunctionRegistry) -> PlanResult<Vec<Arc<ScalarUDF>>> {
    FUNCTIONS.into_iter().map(|name| Ok(Arc::new(Paced(known.udf(name)?).into()))).collect()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Paced(Arc<ScalarUDF>);

impl ScalarUDFImpl for Paced {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn aliases(&self) -> &[String] {
        self.0.aliases()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> PlanResult<Vec<DataType>> {
        self.0.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> PlanResult<DataType> {
        self.0.return_type(types)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> PlanResult<FieldRef> {
        self.0.return_field_from_args(args)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.0.documentation()
    }

    /// The simpler form may be an operator, which is not paced.
    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> PlanResult<ExprSimplifyResult> {
        match args.get(1).is_some_and(patterns::is_short_literal) {
            true => self.0.simplify(args, info),
            false => Ok(ExprSimplifyResult::Original(args)),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> PlanResult<ColumnarValue> {
        let steps = self.steps(&args)?;

        let total = steps.iter().fold(0_u64, |sum, it| sum.saturating_add(*it));
        if args.number_rows == 1 && total <= UNCHECKED_STEPS {
            return self.0.invoke_with_args(args);
        }
        if steps.len() <= 1 || total <= SLICE_STEPS {
            return self.invoke(args, steps.first().copied().unwrap_or(0));
        }
        let (mut parts, mut start) = (Vec::new(), 0);
        while start < steps.len() {
            let mut sum = 0_u64;
            let fits = |row: &&u64| {
                sum = sum.saturating_add(**row);
                sum <= SLICE_STEPS
            };
            let rows = steps[start..].iter().take_while(fits).count().max(1);
            let mut slice = ScalarFunctionArgs { number_rows: rows, ..args.clone() };
            for argument in &mut slice.args {
                if let ColumnarValue::Array(values) = argument {
                    *values = values.slice(start, rows);
                }
            }
            parts.push(self.invoke(slice, steps[start])?.into_array(rows)?);
            start += rows;
        }
        Ok(ColumnarValue::Array(concat(
            &parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>(),
        )?))
    }
}

impl Paced {
    /// Returns the steps that each row takes at most.
    fn steps(&self, args: &ScalarFunctionArgs) -> PlanResult<Vec<u64>> {
        let [first, second, ..] = args.args.as_slice() else { return Ok(Vec::new()) };
        let has_columns = args.args.iter().any(|it| matches!(it, ColumnarValue::Array(_)));
        let mut is_new = self.new_patterns(second)?.into_iter();
        let (first, second) = (lengths(first)?, lengths(second)?);
        let pairs = first.iter().cycle().zip(second.iter().cycle()).take(if has_columns {
            args.number_rows
        } else {
            1
        });
        Ok(pairs
            .map(|(first, second)| {
                first.saturating_mul(*second).max(if is_new.next() == Some(true) {
                    COMPILE_STEPS
                } else {
                    0
                })
            })
            .collect())
    }

    /// Returns for each row whether it is the first with its regular expression.
    fn new_patterns(&self, patterns: &ColumnarValue) -> PlanResult<Vec<bool>> {
        let (ColumnarValue::Array(patterns), true) = (patterns, self.name().starts_with("regexp"))
        else {
            return Ok(Vec::new());
        };
        let (patterns, mut seen) = (cast(patterns, &DataType::Utf8View)?, BTreeSet::new());
        Ok(patterns.as_string_view().iter().map(|it| seen.insert(it)).collect())
    }

    /// Computes a slice whose first row takes `steps`. A row beyond [`SLICE_STEPS`] is alone in it.
    fn invoke(&self, args: ScalarFunctionArgs, steps: u64) -> PlanResult<ColumnarValue> {
        check_cancelled(&args.config_options)?;
        if SLICE_STEPS < steps && self.name() == "levenshtein" {
            return levenshtein::of_row(&args);
        }
        if ROW_STEPS_MAX < steps {
            let name = self.name();
            return Err(DataFusionError::Execution(format!(
                "the arguments of {name} are too long: the product of their lengths exceeds {ROW_STEPS_MAX}"
            )));
        }
        self.0.invoke_with_args(args)
    }
}

/// Returns the bytes of each text or the elements of each array; nothing for other types.
fn lengths(argument: &ColumnarValue) -> PlanResult<Vec<u64>> {
    let Ok(lengths) = arrow::compute::kernels::length::length(&argument.to_array(1)?) else {
        return Ok(Vec::new());
    };
    Ok(cast(&lengths, &DataType::UInt64)?
        .as_primitive::<UInt64Type>()
        .iter()
        .map(Option::unwrap_or_default)
        .collect())
}
